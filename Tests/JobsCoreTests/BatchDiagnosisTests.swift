import JobsCore
import Testing

@Suite struct BatchDiagnosisTests {
    @Test func `a job whose subtasks are busy and evenly loaded has no problems, and could use more workers`() {
        #expect(BatchDiagnosis(.healthy).verdicts == [.noProblems, .saturated(operator: "map", count: 2)])
    }

    @Test func `more workers do not help a stage whose last split keeps one subtask busy`() {
        var status = BatchStatus.healthy
        status.finishedSplitCount = status.splitCount - 1
        (status.operators[0].busyPercent, status.operators[1].busyPercent) = (50, 0)
        status.operators[0].record([
            SubtaskStatus(number: 0, records: 9, bytes: 9, busyPercent: 99), .with(0, number: 1),
        ])

        #expect(BatchDiagnosis(status).verdicts.last == .fewSplits(operator: "map", count: 1))
    }

    @Test func `more workers do not help a stage that has one subtask`() {
        var status = BatchStatus.healthy
        status.operators[1].record([.with(50_000, number: 0)])
        status.operators[1].busyPercent = 99

        #expect(BatchDiagnosis(status).verdicts == [.serial(operator: "reduce")])
    }

    @Test func `a job that has read nothing is reported only as starting`() {
        var status = BatchStatus.healthy
        status.inputRecords = 0
        status.spilledBytes = 5

        #expect(BatchDiagnosis(status).verdicts == [.starting])
    }

    @Test func `a skewed reduce is reported with its busiest subtask`() {
        var status = BatchStatus.healthy
        status.operators[1].record([SubtaskStatus.with(90_000, number: 0), .with(5_000, number: 1)])

        let verdicts = BatchDiagnosis(status).verdicts

        #expect(verdicts == [.uneven(operator: "reduce", subtask: 0, count: 2, percent: 90)])
    }

    @Test func `a combiner is recommended only for a reduce`() {
        let texts = ["reduce", "inner join on a = b"].map {
            BatchDiagnosis.Verdict.uneven(operator: $0, subtask: 0, count: 2, percent: 90).description
        }

        #expect(texts.map { $0.contains(":combiner") } == [true, false])
    }

    @Test func `a map that is idle while splits wait has a slow input`() {
        var status = BatchStatus.healthy
        status.operators[0].busyPercent = 12
        #expect(BatchDiagnosis(status).verdicts == [.slowInput(busyPercent: 12)])

        status.finishedSplitCount = status.splitCount - 1
        #expect(BatchDiagnosis(status).verdicts.first == .noProblems, "some subtasks have nothing left to read")
    }

    @Test func `every verdict has a distinct description without a final full stop`() {
        let verdicts: [BatchDiagnosis.Verdict] = [
            .starting, .uneven(operator: "reduce", subtask: 3, count: 8, percent: 71), .slowInput(busyPercent: 3),
            .spilling(bytes: 1 << 30), .noProblems,
        ]

        #expect(Set(verdicts.map { "\($0)" }).count == verdicts.count)
        #expect(verdicts.allSatisfy { "\($0)".last != "." })
    }
}

@Suite struct SubtaskStatusTests {
    @Test func `only the subtasks with the most records are reported, ordered by number`() {
        var status = BatchStatus.healthy.operators[1]

        status.record((0..<100).map { .with($0 == 7 ? 1_000 : $0, number: $0) })

        #expect(status.subtaskCount == 100)
        #expect(status.subtasks?.map(\.number) == [7] + (85..<100).map { Int64($0) })
    }

    @Test func `a stream's status carries the subtasks of each operator`() {
        var status = StreamStatus()
        status.operators = BatchStatus.healthy.operators
        status.operators[1].record([.with(5, number: 0), .with(7, number: 1)])

        #expect(StreamStatus(parsing: status.text) == status)
    }
}

extension SubtaskStatus {
    static func with(_ records: Int64, number: Int64) -> SubtaskStatus {
        SubtaskStatus(number: number, records: records, bytes: 8 * records, busyPercent: 50)
    }
}

extension BatchStatus {
    /// The status of a job with two subtasks per operator, halfway through its input.
    fileprivate static var healthy: BatchStatus {
        var status = BatchStatus(job: "count", state: "running")
        status.elapsedMilliseconds = 60_000
        status.splitCount = 100
        status.finishedSplitCount = 50
        status.inputRecords = 1_000_000
        status.operators = ["map", "reduce"].map { name in
            var known = OperatorStatus(
                name: name,
                records: 100_000,
                bytes: 800_000,
                busyPercent: 90,
                pressurePercent: 0,
                watermark: nil
            )
            known.record([.with(50_000, number: 0), .with(50_000, number: 1)])
            return known
        }
        return status
    }
}
