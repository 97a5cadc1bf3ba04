import Testing

@testable import JobsCore

struct StageMeterTests {
    private static let stages = [
        StageShape(parallelism: 3, readsSplits: true, title: "map"),
        StageShape(parallelism: 1, readsSplits: false, inputs: [0], title: "reduce"),
    ]

    @Test func `the load of a stage is that of its subtasks in the last period`() {
        var meter = StageMeter()
        var metrics = Self.stages.map { _ in WorkMetrics.sum(of: []) }
        metrics[0].inputRecords = 7
        metrics[0].mapNanoseconds = 2_000_000_000
        meter.take(metrics, at: 1_000)
        metrics[0].mapNanoseconds += 1_500_000_000
        metrics[1].reduceNanoseconds = 250_000_000
        meter.take(metrics, at: 2_000)
        // This sample comes too early to end a period.
        meter.take([], at: 2_500)

        let operators = meter.operators(metrics, of: Self.stages)

        #expect(operators.map(\.name) == ["map", "reduce"])
        #expect(operators.map(\.busyPercent) == [50, 25])
        #expect(operators.map(\.records) == [7, 0])
    }

    @Test func `rates are averaged over five seconds, because slow maps report in bursts`() {
        var meter = StageMeter()
        for second in 1...Int64(10) {
            var metrics = WorkMetrics.sum(of: [])
            metrics.inputRecords = 400 * (second / 4)
            meter.take([metrics], at: 1_000 * second)
        }

        #expect(meter.perSecond(\.inputRecords) == 80)
        #expect(meter.perSecond(\.outputRecords) == 0)
    }

    @Test func `a job that has just started has no load, and a job without a reduce has only a map`() {
        let operators = StageMeter().operators([WorkMetrics.sum(of: [])], of: [Self.stages[0]])

        #expect(operators.map(\.busyPercent) == [0])
    }
}
