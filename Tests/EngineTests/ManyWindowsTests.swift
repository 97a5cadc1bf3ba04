import CoreTypes
import ConnectorKit
import EngineTestKit
import JobPlan
import Testing

@testable import Engine

/// Tests many open windows that have few keys each.
@Suite struct ManyWindowsTests {
    private static let count = 20_000
    private static let shape = StreamShape(window: .tumbling(size: 10, offset: 0), bound: 1_000_000)
    private static let events = (0..<Int64(count)).map { StreamEvent(key: "k", value: $0, time: $0 * 10) }
    private static let results = events.map {
        FiredResult(end: $0.time + 10, key: "k", values: [$0.value], isGeneral: false)
    }

    @Test func `an open window uses little more memory than its keys`() throws {
        let run = try StreamRun(Self.shape, parallelism: 1)

        for start in stride(from: 0, to: Self.count, by: 1_000) {
            try run.read(Array(Self.events[start..<start + 1_000]))
        }
        // A row has 24 bytes for the key and, here, 8, 17 and 18 bytes for the aggregates.
        try run.pass(clock: 0)
        let bytes = run.keepers[0].stage.stateBytes
        let keys = run.keepers[0].stage.keyCount
        try run.end(0)
        try run.deliverAll()

        #expect(keys == Self.count)
        #expect(bytes < (72 + 200) * Self.count)
        #expect(run.takeResults() == Self.results)
        #expect(run.keepers[0].stage.stateBytes < 10_000)
        #expect(run.keepers[0].stage.keyCount == 0)
    }

    @Test func `a window is released as soon as it fires, even if many fire together`() throws {
        let run = try StreamRun(Self.shape, parallelism: 1)
        try run.read(Self.events)
        try run.pass(clock: 0)

        run.keepers[0].stage.advance(to: WatermarkTracker.end)
        for _ in 0..<Self.count / 2 { _ = try run.keepers[0].stage.step() }

        #expect(run.keepers[0].stage.keyCount == Self.count / 2)
    }

    @Test func `a reader ships a slice once, when its first window ends`() throws {
        let stream = try StreamShape(window: .tumbling(size: 10, offset: 0)).compiled(parallelism: 1)
        var stage = stream.makeMapStage()
        _ = stage.addSplit(named: "split", latest: WatermarkTracker.none)
        var position: Int64 = 0

        // Each block ends in the middle of a window.
        for time in [4, 14, 24] as [Int64] {
            let lines = (time - 4...time).map { (#"{"k":"k","v":1}"#, $0) }
            try MessageBlock.withMessages(lines, from: &position) { block in
                stage.begin(block, of: SilentReader(), numbers: [0])
                while try stage.step() {}
            }
            stage.advance(isComplete: false, isForced: true)
        }

        #expect(stage.metrics.shippedRows == 2)
    }

    @Test(arguments: [StreamRun.Restoring.restarted, .keepingPieces, .lazily])
    func `many windows resume from a checkpoint and accept more records`(restoring: StreamRun.Restoring) throws {
        let before = try StreamRun(Self.shape, parallelism: 1)
        try before.read(Self.events.filter { $0.value % 3 == 0 })
        try before.read(Self.events.filter { $0.value % 3 == 1 })
        let snapshot = try before.snapshot()

        let after = try StreamRun(Self.shape, parallelism: 1, from: snapshot, restoring: restoring)
        try after.read(Self.events.filter { $0.value % 3 == 2 })
        try after.end(0)
        try after.deliverAll()

        #expect(after.takeResults() == Self.results)
    }
}
