import JobsCore
import Testing
import WorkerService

@testable import JobExecution

struct StageMeterTests {
    @Test func `the load of a stage is that of its subtasks in the last period`() {
        var meter = StageMeter()
        var metrics = WorkMetrics.sum(of: [])
        metrics.inputRecords = 7
        metrics.mapNanoseconds = 2_000_000_000
        meter.take(metrics, at: 1_000)
        metrics.mapNanoseconds += 1_500_000_000
        metrics.reduceNanoseconds = 250_000_000
        meter.take(metrics, at: 2_000)
        // This sample comes too early to end a period.
        meter.take(WorkMetrics.sum(of: []), at: 2_500)

        let operators = meter.operators(metrics, of: [3, 1])

        #expect(operators.map(\.name) == ["map", "reduce"])
        #expect(operators.map(\.busyPercent) == [50, 25])
        #expect(operators.map(\.records) == [7, 0])
    }

    @Test func `rates are averaged over five seconds, because slow maps report in bursts`() {
        var meter = StageMeter()
        for second in 1...Int64(10) {
            var metrics = WorkMetrics.sum(of: [])
            metrics.inputRecords = 400 * (second / 4)
            meter.take(metrics, at: 1_000 * second)
        }

        #expect(meter.perSecond(\.inputRecords) == 80)
        #expect(meter.perSecond(\.outputRecords) == 0)
    }

    @Test func `a job that has just started has no load, and a job without a reduce has only a map`() {
        let operators = StageMeter().operators(WorkMetrics.sum(of: []), of: [2])

        #expect(operators.map(\.busyPercent) == [0])
    }
}
