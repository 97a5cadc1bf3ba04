import CoreTypes
import EngineTestKit
import JobPlan
import SeedKit
import Testing

@testable import Engine

/// Tests the global window, which is stored by key if it has an early trigger.
@Suite struct AllTimeWindowTests {
    private static let shape = StreamShape(window: .global)
    private static let triggered = {
        var shape = AllTimeWindowTests.shape
        shape.trigger.earlyMilliseconds = 1_000_000
        return shape
    }()

    private static func events(_ random: inout SplitMix64) -> [StreamEvent] {
        (0..<random.next(in: 1..<60)).map { _ in
            let time = Int64(random.next(in: -1_000_000..<1_000_000))
            return StreamEvent(key: "key \(random.next(in: 0..<9))", value: Int64(random.next(in: 0..<100)), time: time)
        }
    }

    /// Returns the expected results: all values of each key, in a window that ends just after the last one.
    private static func results(_ events: [StreamEvent]) -> [FiredResult] {
        Dictionary(grouping: events, by: \.key).map { key, events in
            let end = (events.map(\.time).max() ?? 0) + 1
            return FiredResult(end: end, key: key, values: events.map(\.value), isGeneral: false)
        }.sorted()
    }

    @Test(arguments: Seeds.first(15), [shape, triggered])
    func `every key has a window from its first record to its last`(seed: UInt64, shape: StreamShape) throws {
        var random = SplitMix64(seed: seed)
        let run = try StreamRun(shape, readerCount: 2, parallelism: random.next(in: 1..<4))
        let (first, second) = (Self.events(&random), Self.events(&random))

        try run.read(first)
        try run.read(second, reader: 1)
        for reader in 0..<2 { try run.end(reader) }
        try run.deliverAll()

        #expect(run.takeResults() == Self.results(first + second), "seed \(seed)")
        #expect(run.lateCount == 0, "seed \(seed)")
    }

    @Test(arguments: Seeds.first(10), [true, false])
    func `a stream resumes from a checkpoint after a trigger is added or removed`(
        seed: UInt64,
        isTriggered: Bool
    ) throws {
        var random = SplitMix64(seed: seed)
        let (first, second) = (Self.events(&random), Self.events(&random))
        let parallelism = random.next(in: 1..<4)
        let before = try StreamRun(isTriggered ? Self.triggered : Self.shape, parallelism: parallelism)
        try before.read(first)
        let snapshot = try before.snapshot()

        let after = try StreamRun(
            isTriggered ? Self.shape : Self.triggered,
            parallelism: random.chance(percent: 50) ? parallelism : 2,
            from: snapshot
        )
        try after.read(second)
        try after.end(0)
        try after.deliverAll()

        #expect(after.takeResults() == Self.results(first + second), "seed \(seed)")
    }
}
