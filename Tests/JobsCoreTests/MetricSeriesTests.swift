import JobsCore
import Testing

@Suite struct MetricSeriesTests {
    private static func status(at seconds: Int64, rate: Int64) -> StreamStatus {
        var status = StreamStatus()
        status.job = "clicks"
        status.writtenAt = 1_000 * seconds
        status.inputPerSecond = rate
        status.watermark = 1_000 * seconds - 300
        return status
    }

    @Test func `a point is the mean of ten seconds`() {
        var series = MetricSeries(job: "clicks")

        for second in 0...10 { series.note(Self.status(at: Int64(second), rate: second < 5 ? 0 : 110)) }

        #expect(series.points.map(\.at) == [10_000])
        #expect(series.points.map(\.inputPerSecond) == [60])
        #expect(series.points.map(\.timeLag) == [300])
    }

    @Test func `a point has the totals at the end of its period`() {
        var series = MetricSeries(job: "clicks")

        for second in 0...Int64(10) {
            var status = Self.status(at: second, rate: 0)
            var counts = RecordCounts()
            (status.outputRecords, counts.received) = (second / 4, second)
            status.graph = [StreamVertex(name: "read", inputs: [], counts: counts)]
            series.note(status)
        }

        #expect(series.points.map(\.outputRecords) == [2])
        #expect(series.points.map(\.received) == [[10]])
    }

    @Test func `the last hour is kept, and metrics that were not updated are recorded once`() {
        var series = MetricSeries(job: "clicks")

        for second in 0..<Int64(7_200) {
            series.note(Self.status(at: second, rate: 5))
            series.note(Self.status(at: second, rate: 5_000))
        }

        #expect(series.points.count == 360)
        #expect(series.points.allSatisfy { $0.inputPerSecond == 5 })
        #expect(series.points.last.map { $0.at > 7_180_000 } == true)
    }

    @Test func `the newest checkpoints are kept with their times`() {
        var series = MetricSeries(job: "clicks")

        for number in 1...Int64(30) {
            var status = Self.status(at: 10 * number, rate: 5)
            status.checkpoint = number
            status.checkpointAge = 2_000
            status.checkpointBytes = 100 * number
            series.note(status)
            status.writtenAt = 10_000 * number + 1
            series.note(status)
        }

        #expect(series.checkpoints.map(\.number) == Array(11...30))
        #expect(series.checkpoints.last?.at == 298_000)
        #expect(series.checkpoints.last?.bytes == 3_000)
    }
}
