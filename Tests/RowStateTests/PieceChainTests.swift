import Pieces
import Testing

@testable import RowState

@Suite struct PieceChainTests {
    /// A state of a fixed size, of which each checkpoint changes a part.
    private struct Run {
        let liveBytes: Int
        var chain = PieceChain()
        var checkpoint: Int64 = 0
        var sweptBytes = 0

        var storedBytes: Int { self.chain.links.reduce(0) { $0 + $1.byteCount } }

        /// Returns the bytes that the checkpoint writes, including the copied ones.
        mutating func step(changing changedBytes: Int) -> Int {
            var (byteCount, sweep): (Int, PieceChain.Sweep?) = (changedBytes, nil)
            switch self.chain.plan(changedBytes: changedBytes, liveBytes: self.liveBytes) {
            case .nothing: return 0
            case .changes: break
            case .whole: (self.chain, byteCount) = (PieceChain(), self.liveBytes)
            case .sweep(let cursor, let stretch):
                self.sweptBytes = (cursor.isEmpty ? 0 : self.sweptBytes) + stretch
                byteCount += stretch
                sweep = self.sweptBytes < self.liveBytes ? .continues(at: [1]) : .ended
            }
            self.checkpoint += 1
            let link = PieceChain.Link(checkpoint: self.checkpoint, index: 0, keyCount: 1, byteCount: byteCount)
            return self.chain.append(link, sweep: sweep, liveBytes: self.liveBytes).reduce(byteCount) {
                $0 + $1.byteCount
            }
        }
    }

    @Test(arguments: [64 << 20, 1 << 30])
    func `the writes, the pieces and the stored bytes stay bounded under small changes`(liveBytes: Int) {
        var run = Run(liveBytes: liveBytes)
        let changedBytes = liveBytes / 2_000
        _ = run.step(changing: 0)
        var (worst, longest, largest) = (0, 0, 0)

        for _ in 0..<5_000 {
            worst = max(worst, run.step(changing: changedBytes))
            (longest, largest) = (max(longest, run.chain.links.count), max(largest, run.storedBytes))
        }

        #expect(worst <= liveBytes / 32 + 4 * changedBytes)
        #expect(longest <= 160)
        #expect(largest <= 3 * liveBytes)
    }

    @Test(arguments: [(140, nil), (160, 1), (200, 3)] as [(Int, Int?)])
    func `a sweep becomes faster as obsolete entries accumulate`(storedPercent: Int, ratio: Int?) {
        let link = PieceChain.Link(checkpoint: 1, index: 0, keyCount: 1)
        let chain = PieceChain(restoring: [link], byteCount: storedPercent * 1_000)

        let plan = chain.plan(changedBytes: 10, liveBytes: 100_000)

        #expect(plan == ratio.map { .sweep(from: [], byteCount: 10 * $0) } ?? .changes)
    }

    @Test func `an unchanged state writes nothing`() {
        var run = Run(liveBytes: 1 << 20)

        #expect([run.step(changing: 0), run.step(changing: 0)] == [1 << 20, 0])
    }

    @Test func `a state that has shrunk to a quarter is written in full`() {
        var run = Run(liveBytes: 1 << 20)
        _ = run.step(changing: 0)

        #expect(run.chain.plan(changedBytes: 100, liveBytes: 1 << 18) == .whole)
    }

    @Test func `every fourth attempt after an abort is a full checkpoint`() {
        var run = Run(liveBytes: 1 << 20)
        _ = run.step(changing: 0)

        let plans = (0..<5).map { _ in
            run.chain.noteAborted()
            return run.chain.plan(changedBytes: 100, liveBytes: 1 << 20)
        }

        #expect(plans == [.changes, .changes, .whole, .changes, .changes])
    }

    @Test func `an unchanged state is rewritten only after three aborts in a row`() {
        var run = Run(liveBytes: 1 << 20)
        _ = run.step(changing: 0)
        run.chain.noteAborted()
        run.chain.noteStored()

        let plans = (0..<3).map { _ in
            run.chain.noteAborted()
            return run.chain.plan(changedBytes: 0, liveBytes: 1 << 20)
        }

        #expect(plans == [.nothing, .nothing, .whole])
    }
}
