import ClusterService
import CoreTypes
import JobsCore
import Testing

@testable import JobExecution
@testable import JobManagement

@Suite struct JobMetricsTests {
    @Test func `the map and the reduce of a batch job have separate metrics`() {
        var map = OperatorStatus(
            name: "map",
            records: 12,
            bytes: 34,
            busyPercent: 56,
            pressurePercent: 0,
            watermark: nil
        )
        map.record([SubtaskStatus(number: 0, records: 12, bytes: 34, busyPercent: 7)])
        var batch = BatchStatus(job: "word-count", state: "running")
        batch.operators = [map]
        let progress = JobProgressReport(situation: "", streams: [], batches: [batch])
        var metrics = NodeMetrics()

        metrics.add([], [(id: 12, progress: progress)])

        let labels = #"{job="job-12",mapreduce="word-count",operator="map"}"#
        let lines = metrics.text.split(separator: "\n").map { String($0) }
        #expect(lines.contains("weir_operator_records_total\(labels) 12"))
        #expect(lines.contains("weir_operator_busy_percent\(labels) 56"))
        #expect(lines.contains("weir_subtask_busy_percent\(labels.dropLast()),subtask=\"0\"} 7"))
        #expect(!metrics.text.contains("weir_operator_watermark_lag_seconds{"))
    }

    @Test func `restarts are counted for each job that has not ended`() {
        var catalog = JobCatalog()
        let restart = JobRestart(.failure, because: "it failed", on: ReplicaID(node: 1), at: 5)
        let commands: [JobCommand] = [
            .submit(JobSubmission(name: "a", source: [])), .begin(1), .restart(1, epoch: 2, restart),
            .restart(1, epoch: 2, restart), .submit(JobSubmission(name: "b", source: [])),
            .submit(JobSubmission(name: "c", source: [])), .cancel(6),
        ]
        for (index, command) in commands.enumerated() {
            _ = try? catalog.apply(command.encoded, at: LogIndex(rawValue: UInt64(index + 1)))
        }
        var metrics = NodeMetrics()

        metrics.add(catalog.jobs, [])

        let lines = metrics.text.split(separator: "\n").filter { $0.hasPrefix("weir_job_restarts_total") }
        #expect(lines == [#"weir_job_restarts_total{job="job-1"} 2"#, #"weir_job_restarts_total{job="job-5"} 0"#])
    }

    @Test func `a stream exports its known metrics, with times in seconds`() {
        var status = StreamStatus()
        status.job = #"a "quoted" name"#
        status.inputRecords = 12_345_678
        status.writtenAt = 10_000
        status.watermark = 7_500
        status.operators = [
            OperatorStatus(name: "read", records: 12, bytes: 34, busyPercent: 56, pressurePercent: 7, watermark: 8_000)
        ]
        let progress = JobProgressReport(situation: "runs on node 1", streams: [status.text, "garbage"])
        var metrics = NodeMetrics()

        metrics.add([], [(7, progress), (8, nil)])

        let lines = metrics.text.split(separator: "\n").filter { !$0.hasPrefix("#") }
        let labels = #"{job="job-7",stream="a \"quoted\" name"}"#
        let reading = labels.dropLast() + #",operator="read"}"#
        #expect(
            lines == [
                "weir_stream_input_records_total\(labels) 12345678", "weir_stream_watermark_lag_seconds\(labels) 2.5",
                "weir_operator_records_total\(reading) 12", "weir_operator_bytes_total\(reading) 34",
                "weir_operator_busy_percent\(reading) 56", "weir_operator_pressure_percent\(reading) 7",
                "weir_operator_watermark_lag_seconds\(reading) 2.0",
            ]
        )
    }
}
