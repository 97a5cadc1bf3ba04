import CoreTypes
import Testing

@testable import Engine

@Suite struct SplitAlignerTests {
    @Test func `a split that is too far ahead pauses, and resumes at half the limit`() {
        var clock = WatermarkTracker(outOfOrdernessBound: 0)
        let (slow, fast) = (clock.addSplit(), clock.addSplit())
        var aligner = SplitAligner(limit: 100)
        clock.observe(0, in: slow)
        clock.observe(100, in: fast)
        let within = aligner.update(clock, least: .max)
        clock.observe(101, in: fast)
        let beyond = aligner.update(clock, least: .max)
        clock.observe(40, in: slow)
        let between = aligner.update(clock, least: .max)
        clock.observe(51, in: slow)
        let near = aligner.update(clock, least: .max)

        #expect(within == [])
        #expect(beyond == [SplitAligner.Change(split: fast, waits: true)])
        #expect(between == [])
        #expect(near == [SplitAligner.Change(split: fast, waits: false)])
    }

    @Test func `a split waits for the splits of other subtasks`() {
        var clock = WatermarkTracker(outOfOrdernessBound: 0)
        let split = clock.addSplit()
        var aligner = SplitAligner(limit: 10)
        clock.observe(100, in: split)

        let behind = aligner.update(clock, least: 50)
        let gone = aligner.update(clock, least: WatermarkTracker.end)

        #expect(behind == [SplitAligner.Change(split: split, waits: true)])
        #expect(gone == [SplitAligner.Change(split: split, waits: false)])
    }

    @Test func `no split waits for splits that are idle, finished or have no event time yet`() {
        var clock = WatermarkTracker(outOfOrdernessBound: 0)
        let splits = (0..<4).map { _ in clock.addSplit() }
        clock.observe(0, in: splits[0])
        clock.observe(1, in: splits[1])
        clock.observe(1_000, in: splits[3])
        clock.setIdle(splits[0])
        clock.finish(splits[1])
        var aligner = SplitAligner(limit: 10)

        let changes = aligner.update(clock, least: .max)

        #expect(changes == [])
    }

    @Test func `a paused split that becomes idle is resumed, so that it can become active again`() {
        var clock = WatermarkTracker(outOfOrdernessBound: 0)
        let (slow, fast) = (clock.addSplit(), clock.addSplit())
        clock.observe(0, in: slow)
        clock.observe(1_000, in: fast)
        var aligner = SplitAligner(limit: 10)
        _ = aligner.update(clock, least: .max)
        clock.setIdle(fast)

        let changes = aligner.update(clock, least: .max)

        #expect(changes == [SplitAligner.Change(split: fast, waits: false)])
    }

    /// Simulates subtasks that learn each other's minimum time late, and splits of any pace that end or become idle at
    /// any time.
    @Test(arguments: 0..<UInt64(200))
    func `every record is read, and no split gets further ahead than the limit plus one block`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let limit = Int64(random.next(in: 0..<60))
        let blockLimit = 20
        var subtasks = (0..<random.next(in: 1..<4)).map { _ in PacedSubtask(limit: limit, &random) }
        var board = subtasks.map { $0.clock.leastActive ?? .max }
        var rounds = 0

        while subtasks.contains(where: { !$0.isDone }) {
            rounds += 1
            #expect(rounds < 20_000, "seed \(seed)")
            guard rounds < 20_000 else { return }
            let index = random.next(in: 0..<subtasks.count)
            board[index] = subtasks[index].clock.leastActive ?? .max
            subtasks[index].align(least: board.min() ?? .max)
            let before = board.min() ?? .max
            guard let time = subtasks[index].read(atMost: blockLimit, &random), before != .max else { continue }
            // Time advances by at most 5 per record, and a split is paused after the block in which it exceeded the
            // limit.
            #expect(time - before <= limit + Int64(blockLimit) * 5, "seed \(seed)")
        }
    }
}

/// A subtask with splits that each have a random number of records.
private struct PacedSubtask {
    var clock = WatermarkTracker(outOfOrdernessBound: 0)
    private var aligner: SplitAligner
    private var left: [Int] = []
    private var isPaused: [Bool] = []

    init(limit: Int64, _ random: inout SplitMix64) {
        self.aligner = SplitAligner(limit: limit)
        for _ in 0..<random.next(in: 1..<5) {
            _ = self.clock.addSplit(latest: 0)
            self.left.append(random.next(in: 0..<150))
            self.isPaused.append(false)
        }
    }

    var isDone: Bool { self.left.allSatisfy { $0 == 0 } }

    mutating func align(least: Int64) {
        // A split without records is eventually marked idle.
        for split in self.left.indices where self.left[split] == 0 { self.clock.setIdle(split) }
        for change in self.aligner.update(self.clock, least: least) { self.isPaused[change.split] = change.waits }
    }

    /// Reads some records from a split that is not paused, and returns that split's time.
    mutating func read(atMost limit: Int, _ random: inout SplitMix64) -> Int64? {
        let open = self.left.indices.filter { self.left[$0] > 0 && !self.isPaused[$0] }
        guard !open.isEmpty else { return nil }
        let split = open[random.next(in: 0..<open.count)]
        for _ in 0..<min(self.left[split], random.next(in: 1..<limit)) {
            self.left[split] -= 1
            self.clock.observe(self.clock.latest(of: split) + Int64(random.next(in: 0..<6)), in: split)
        }
        return self.clock.latest(of: split)
    }
}
