import CoreTypes
import EngineTestKit
import JobPlan
import SeedKit
import Testing

@testable import Engine

/// The chunks of one subtask's checkpoint, as recorded by a test.
struct RecordedChunks: LazilyRestoredState {
    private var rest: ArraySlice<(piece: StatePiece, chunk: [UInt8])>
    private let failsAtSlices: Bool

    init(_ snapshot: StreamRun.Snapshot, subtask: Int, failsAtSlices: Bool = false) {
        self.rest =
            snapshot.pieces[subtask].flatMap { piece in
                (snapshot.storedPieces[subtask][piece.id] ?? []).map { (piece, $0) }
            }[...]
        self.failsAtSlices = failsAtSlices
    }

    mutating func next(
        _ isNeeded: (_ name: String) -> Bool
    ) throws(EngineError) -> (chunk: [UInt8], piece: PieceID)? {
        while let next = self.rest.popFirst() {
            guard isNeeded(next.piece.name) else { continue }
            guard !self.failsAtSlices || next.piece.name == WindowStage.restName else { throw .corrupt("a bad byte") }
            return (next.chunk, next.piece.id)
        }
        return nil
    }
}

/// Tests stages that process records while their state is still being restored.
@Suite struct LazyRestoringTests {
    private static let long = StreamShape(window: .tumbling(size: 1_000_000, offset: 0))

    @Test(arguments: Seeds.first(30))
    func `a lazily restored stage gives the same results as one that never stopped`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let shape = StreamShape.random(&random)
        let parallelism = random.next(in: 1..<4)
        var run = try StreamRun(shape, parallelism: parallelism)
        var model = WindowModel(shape)
        var time = Int64(random.next(in: -100..<100))

        for _ in 0..<random.next(in: 3..<8) {
            for _ in 0..<random.next(in: 0..<5) {
                let disorder = shape.bound + Int64(random.next(in: 0..<40))
                let block = StreamEvent.random(random.next(in: 1..<15), from: &time, disorder: disorder, &random)
                try run.read(block)
                try run.deliverAll()
                #expect(run.takeResults() == model.read(block), "seed \(seed)")
                try run.tidySome(&random)
            }
            let snapshot = try run.snapshot()
            if random.chance(percent: 70) {
                let restoring: StreamRun.Restoring = random.chance(percent: 30) ? .lazilyOnce : .lazily
                run = try StreamRun(shape, parallelism: parallelism, from: snapshot, restoring: restoring)
            }
        }
        try run.end(0)
        try run.deliverAll()
        #expect(run.takeResults() == model.end(), "seed \(seed)")
    }

    @Test func `a checkpoint during a restore references the unread pieces and is complete`() throws {
        let before = try StreamRun(Self.long, parallelism: 2)
        try before.read(Self.events(0..<400))
        let first = try before.snapshot()
        let restoring = try StreamRun(Self.long, parallelism: 2, from: first, restoring: .lazily)
        for keeper in restoring.keepers { _ = try keeper.stage.restoreSome(30) }
        try restoring.read(Self.events(390..<410))

        let second = try restoring.snapshot()
        let isRestoring = restoring.keepers.map { $0.stage.isRestoring }
        let after = try StreamRun(Self.long, parallelism: 2, from: second, restoring: .lazily)
        try after.end(0)
        try after.deliverAll()
        let results = after.takeResults()

        #expect(isRestoring == [true, true])
        #expect(second.writtenKeyCount == 20)
        #expect(results.count == 410)
        #expect(results.filter { $0.numbers[0] == 2 }.count == 10)
    }

    @Test func `a checkpoint after a savepoint references none of its pieces and is complete`() throws {
        let before = try StreamRun(Self.long, parallelism: 2)
        try before.read(Self.events(0..<400))
        let savepoint = try before.snapshot()
        let restoring = try StreamRun(Self.long, parallelism: 2, from: savepoint, restoring: .lazilyOnce)
        let wasRestoring = restoring.keepers.map { $0.stage.isRestoring }
        for keeper in restoring.keepers { _ = try keeper.stage.restoreSome(30) }
        try restoring.read(Self.events(390..<410))

        let next = try restoring.snapshot()
        let after = try StreamRun(Self.long, parallelism: 2, from: next, restoring: .lazily)
        try after.end(0)
        try after.deliverAll()

        #expect(wasRestoring == [true, true])
        #expect(restoring.keepers.allSatisfy { !$0.stage.isRestoring })
        #expect(next.pieces.joined().allSatisfy { $0.content != nil })
        #expect(after.takeResults().count == 410)
    }

    @Test func `an unreadable state fails the stream before any window gives a partial result`() throws {
        let before = try StreamRun(Self.long, parallelism: 1)
        try before.read(Self.events(0..<10))
        let snapshot = try before.snapshot()
        let after = try StreamRun(Self.long, parallelism: 1)
        let chunks = RecordedChunks(snapshot, subtask: 0, failsAtSlices: true)
        let isLazy = try after.keepers[0].stage.restore(snapshot.pieces[0], lazilyFrom: chunks, isShared: true)

        let error = #expect(throws: EngineError.self) {
            try after.end(0)
            try after.deliverAll()
        }
        #expect(isLazy)
        guard case .corrupt("a bad byte") = error else {
            Issue.record("\(String(describing: error))")
            return
        }
        #expect(after.takeResults().isEmpty)
    }

    /// The whole state takes about 2 MB in memory.
    @Test func `spilled state is restored to disk piece by piece`() throws {
        var small = Self.long
        small.tableBytes = 400_000
        let before = try StreamRun(small, parallelism: 1)
        for first in stride(from: 0, to: 10_000, by: 100) {
            try before.read(Self.events(first..<first + 100))
            before.ship()
            try before.deliverAll()
        }
        let snapshot = try before.snapshot()
        let after = try StreamRun(small, parallelism: 1, from: snapshot, restoring: .lazily)
        let isLazy = after.keepers[0].stage.isRestoring
        var mostBytes = 0
        while try after.keepers[0].stage.tidy() { mostBytes = max(mostBytes, after.keepers[0].stage.stateBytes) }
        let written = try after.snapshot().writtenKeyCount
        try after.end(0)
        try after.deliverAll()

        #expect(isLazy)
        #expect(mostBytes < 800_000)
        #expect(written == 0)
        #expect(after.takeResults().count == 10_000)
    }

    @Test func `state that does not fit in memory is not restored lazily`() throws {
        var small = Self.long
        small.tableBytes = 1_000
        let before = try StreamRun(small, parallelism: 1)
        for first in stride(from: 0, to: 3_000, by: 100) { try before.read(Self.events(first..<first + 100)) }
        let snapshot = try before.snapshot()
        let after = try StreamRun(small, parallelism: 1)

        let chunks = RecordedChunks(snapshot, subtask: 0)
        let isLazy = try after.keepers[0].stage.restore(snapshot.pieces[0], lazilyFrom: chunks, isShared: true)
        let isRestoring = after.keepers[0].stage.isRestoring

        #expect(!isLazy)
        #expect(!isRestoring)
    }

    private static func events(_ keys: Range<Int>) -> [StreamEvent] {
        keys.map { StreamEvent(key: "key \($0)", value: 1, time: 5) }
    }
}
