import JobExecution
import JobPlan
import JobsCore
import Testing
import WireFormat

@testable import CommandLineTool

@Suite struct StreamViewTests {
    private static func view(_ change: (inout StreamMetrics) -> Void = { _ in }) -> StreamView {
        var metrics = StreamMetrics()
        metrics.status.state = "running"
        metrics.status.writtenAt = 1_700_000_002_000
        metrics.status.inputRecords = 1_250_000
        metrics.status.inputPerSecond = 412_000
        metrics.status.outputRecords = 120_000
        metrics.status.outputPerSecond = 1_200
        metrics.status.watermark = 1_700_000_000_000
        metrics.status.slowestSplit = "clicks/3"
        metrics.status.splitCount = 4
        metrics.status.lagRecords = 12_000
        metrics.status.sourcePressure = 12
        metrics.status.windowPressure = 0
        metrics.status.checkpointInterval = 10_000
        metrics.status.checkpoint = 12
        metrics.status.checkpointAge = 3_000
        metrics.status.checkpointBytes = 1_200_000
        metrics.status.checkpointMilliseconds = 40
        metrics.stateBytes = 5_000_000
        metrics.stateKeys = 40_000
        change(&metrics)
        let snapshot = JobSnapshot.make(name: "clickstream", elapsed: .seconds(12))
        return StreamView(snapshot, metrics, bytesPerSecond: 41_000_000)
    }

    @Test func `a stream shows its input, output, event time, backpressure and checkpoint`() {
        let lines = Self.view().lines.map(\.text)

        #expect(
            lines == [
                "clickstream  running  12 s",
                "  in          1.25 M records, 412 k per second, 41 MB/s",
                "  out         120 k records, 1.2 k per second",
                "  time        2023-11-14T22:13:20Z, 2 s behind the clock; the slowest split is clicks/3",
                "  splits      4, 12 k records to read",
                "  windows     40 k keys, 5 MB",
                "  blocked     reading [##........] 12 %  windows [..........] 0 %",
                "  checkpoint  12, 3 s ago, 1.2 MB, took 40 ms",
            ]
        )
    }

    @Test func `problems are shown last, as warnings`() {
        let lines = Self.view { metrics in
            metrics.status.lateRecords = 3
            metrics.status.rejectedRecords = 1
            metrics.status.warning = "b:9092: connection refused"
        }.lines

        let warnings = lines.filter(\.isWarning).map(\.text)
        #expect(warnings == ["  problems    3 late, 1 rejected", "  b:9092: connection refused"])
        #expect(lines.suffix(2).map(\.isWarning) == [true, true])
    }

    @Test(arguments: [1, 2, 20, 40, 80, 200])
    func `no line reaches the last column`(columnCount: Int) {
        let lines = Self.view { $0.status.warning = String(repeating: "long ", count: 100) }
            .lines(columnCount: columnCount, usesColor: false)

        #expect(lines.allSatisfy { $0.count <= max(1, columnCount - 1) })
    }

    @Test func `colour is used only if it is enabled`() {
        let view = Self.view { $0.status.warning = "slow" }

        #expect(view.lines(columnCount: 80, usesColor: true).last == "\u{1B}[33m  slow\u{1B}[0m")
        #expect(view.lines(columnCount: 80, usesColor: false).allSatisfy { !$0.contains("\u{1B}") })
    }

    @Test func `a stream shows a missing watermark, and omits checkpoints if it takes none`() {
        let lines = Self.view { metrics in
            metrics.status.watermark = nil
            metrics.status.slowestSplit = nil
            metrics.status.checkpointInterval = nil
        }.lines.map(\.text)

        #expect(lines.contains("  time        none yet"))
        #expect(!lines.contains { $0.contains("checkpoint") })
    }

    @Test func `the JSON status always has the same members`() {
        let full = StreamStatusReport(StreamStatus()).json.text

        #expect(full.hasPrefix(#"{"job":"","state":"","warning":null,"checkpointProblem":null,"slowestSplit":null,"#))
        #expect(full.contains(#""checkpointInterval":null,"delivering":null,"recoveryMilliseconds":null,"#))
        #expect(
            full.contains(#""retainedLogBytes":null,"operators":[],"graph":[],"counters":{},"health":{"#)
        )
    }
}

@Suite struct VerdictTextTests {
    @Test func `a diagnosis names the stream and shows each verdict on its own line`() {
        var status = StreamStatus()
        status.job = "clicks"
        status.state = "running"
        status.writtenAt = 1_000
        status.idleCount = 1
        status.splitCount = 4
        status.silence = 12_000

        let text = StreamStatusReport(status).text(now: 1_500)

        #expect(
            text == """
                clicks: running
                  1 of 4 splits are idle: they have no new records, and do not hold event time back
                  no records have arrived for 12 s: the source has no new data
                """
        )
    }

    @Test func `each operator has a line that shows its load and backpressure`() {
        var status = StreamStatus()
        status.job = "clicks"
        status.state = "running"
        status.writtenAt = 1_000
        status.operators = [
            .init(
                name: "read",
                records: 1_200_000,
                bytes: 98_000_000,
                busyPercent: 12,
                pressurePercent: 80,
                watermark: 500
            ),
            .init(name: "window", records: 340, bytes: 5_600, busyPercent: 99, pressurePercent: 0, watermark: nil),
        ]

        let lines = StreamStatusReport(status).text(now: 3_500).split(separator: "\n").suffix(3)

        #expect(
            lines == [
                "  OPERATOR  BUSY  BLOCKED  RECORDS  BYTES   BEHIND",
                "  read      12 %  80 %     1.2 M    98 MB   3 s",
                "  window    99 %  0 %      340      5.6 kB  ",
            ]
        )
    }

    @Test func `the subtask with the most records is shown with its share`() {
        var known = OperatorStatus(
            name: "window",
            records: 400,
            bytes: 5_600,
            busyPercent: 99,
            pressurePercent: 0,
            watermark: nil
        )
        known.record(
            [300, 100].enumerated().map { number, records in
                SubtaskStatus(number: Int64(number), records: Int64(records), bytes: 0, busyPercent: 0)
            }
        )

        #expect(
            OperatorTable(operators: [known], now: nil).lines == [
                "  OPERATOR  BUSY  BLOCKED  RECORDS  BYTES   SUBTASKS  LARGEST",
                "  window    99 %  0 %      400      5.6 kB  2         75 % in 0",
            ]
        )
    }

    @Test func `every verdict has a distinct message without a final full stop`() {
        let verdicts: [StreamDiagnosis.Verdict] = [
            .notRunning(age: 60_000), .ended(state: "failed"), .stopping, .sourceUnavailable(reason: "b"),
            .checkpointsFailing(reason: "disk full"), .checkpointOverdue(age: 1), .checkpointOverdue(age: nil),
            .slowSink(percent: 50), .slowDelivery(milliseconds: 20_000), .slowWindows(percent: 40),
            .slowSubtask(operator: "window", subtask: 1, count: 4, percent: 80),
            .driftLimit(held: 1, split: nil), .splitHoldsTime("a/1", milliseconds: 12_000), .idleSplits(1, of: 2),
            .noData(milliseconds: 1), .readingStalled(milliseconds: 1, lag: 2), .lag(records: 5, seconds: nil),
            .noProblems, .starting(reason: nil), .starting(reason: "b"),
            .windowsOpen(keys: 1, closingTime: 0, silentCount: 0, milliseconds: 0),
        ]

        let texts = verdicts.map { "\($0)" }

        #expect(Set(texts).count == verdicts.count)
        #expect(texts.allSatisfy { !$0.isEmpty && $0.last != "." })
    }
}
