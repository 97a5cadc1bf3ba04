import JobsCore
import Testing
import WorkerService

@testable import JobExecution

struct StageMeterTests {
    @Test func `a stage is as busy as its subtasks were in the last period`() {
        var meter = StageMeter()
        var metrics = WorkMetrics.sum(of: [])
        metrics.inputRecords = 7
        metrics.mapNanoseconds = 2_000_000_000
        meter.take(metrics, at: 1_000)
        metrics.mapNanoseconds += 1_500_000_000
        metrics.reduceNanoseconds = 250_000_000
        meter.take(metrics, at: 2_000)
        // Too early to be a period of its own.
        meter.take(WorkMetrics.sum(of: []), at: 2_500)

        let operators = meter.operators(metrics, of: [3, 1])

        #expect(operators.map(\.name) == ["map", "reduce"])
        #expect(operators.map(\.busyPercent) == [50, 25])
        #expect(operators.map(\.records) == [7, 0])
    }

    @Test func `a rate is that of five seconds, as slow maps count a block now and then`() {
        var meter = StageMeter()
        for second in 1...Int64(10) {
            var metrics = WorkMetrics.sum(of: [])
            metrics.inputRecords = 400 * (second / 4)
            meter.take(metrics, at: 1_000 * second)
        }

        #expect(meter.perSecond(\.inputRecords) == 80)
        #expect(meter.perSecond(\.outputRecords) == 0)
    }

    @Test func `nothing is known of a job that has just begun, and a job without a reduce has only a map`() {
        let operators = StageMeter().operators(WorkMetrics.sum(of: []), of: [2])

        #expect(operators.map(\.busyPercent) == [0])
    }
}
