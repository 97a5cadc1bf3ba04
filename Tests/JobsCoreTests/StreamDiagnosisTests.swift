import JobsCore
import CoreTypes
import Testing

@Suite struct StreamDiagnosisTests {
    private static let now: Int64 = 1_700_000_000_000

    @Test func `a stream that reads, writes and takes checkpoints has no problems`() {
        #expect(StreamDiagnosis(.healthy(Self.now), now: Self.now + 900).verdicts == [.noProblems])
    }

    @Test func `a busy source that reports no lag gets advice about workers`() {
        var status = StreamStatus.healthy(Self.now)
        var source = OperatorStatus(
            name: "read",
            records: 9,
            bytes: 9,
            busyPercent: 99,
            pressurePercent: 0,
            watermark: nil
        )
        source.record([SubtaskStatus(number: 0, records: 9, bytes: 9, busyPercent: 99)])
        (status.operators, status.lagRecords) = ([source], nil)

        let verdicts = StreamDiagnosis(status, now: Self.now).verdicts

        #expect(verdicts.last?.description.hasSuffix("should help, up to 4 subtasks") == true)
    }

    @Test(arguments: StreamStatus.symptoms)
    func `each symptom has its verdict`(_ symptom: StreamStatus.Symptom) {
        var status = StreamStatus.healthy(Self.now)
        symptom.change(&status)

        #expect(StreamDiagnosis(status, now: Self.now + 100).verdicts == symptom.verdicts)
    }

    @Test(arguments: ["created", "running", "stopping", "finished", "cancelled"])
    func `a stream with an outage or a finding is unhealthy in every state`(state: String) {
        var changes: [(inout StreamStatus) -> Void] = [
            { $0.warning = "no route" }, { $0.restartProblem = "it failed" },
        ]
        if state != "created" { changes.append { $0.missingFields = "no record has x" } }

        let statuses = changes.map { change in
            var status = StreamStatus.healthy(Self.now)
            status.state = state
            change(&status)
            return JobHealth(streams: [.healthy(Self.now), status], now: Self.now).status
        }

        #expect(Set(statuses) == [.unhealthy])
    }

    @Test func `a batch job that skips records is healthy`() {
        var batch = BatchStatus(job: "count", state: "running")
        batch.rejectedRecords = 1

        #expect(JobHealth(batches: [batch], now: 0).status == .healthy)
    }

    @Test func `stale metrics produce only the verdict that the stream is not running`() {
        var status = StreamStatus.healthy(Self.now)
        status.warning = "broker away"

        let verdicts = StreamDiagnosis(status, now: Self.now + 60_000).verdicts

        #expect(verdicts == [.notRunning(age: 60_000)])
    }

    @Test func `a stream that has ended is diagnosed by its final state`() {
        var status = StreamStatus.healthy(Self.now)
        status.state = "failed"

        #expect(StreamDiagnosis(status, now: Self.now + 60_000).verdicts == [.ended(state: "failed")])
    }

    @Test func `a stream that waits for its broker reports that before it has read anything`() {
        var status = StreamStatus.healthy(Self.now)
        status.state = "created"
        status.checkpoint = nil
        status.warning = "no broker is responding"

        let verdicts = StreamDiagnosis(status, now: Self.now).verdicts

        #expect(verdicts == [.starting(reason: "no broker is responding")])
        #expect(verdicts.first?.description == "the stream has not started reading yet: no broker is responding")
    }

    @Test func `the diagnosis reports the event time that closes the windows, and the silent splits`() {
        var status = StreamStatus.healthy(Self.now)
        status.waitingKeys = 50
        status.closingTime = 1_700_000_717_000
        #expect(StreamDiagnosis(status, now: Self.now).verdicts.count == 1, "there is no output yet")
        status.outputRecords = 7
        #expect(StreamDiagnosis(status, now: Self.now).verdicts == [.noProblems])
        (status.silence, status.inputPerSecond, status.lagRecords) = (41_000, 0, 0)
        (status.silentCount, status.splitSilence) = (2, 40_000)

        let verdicts = StreamDiagnosis(status, now: Self.now).verdicts

        #expect(
            verdicts.map(\.description) == [
                "50 keys are waiting in open windows; the first window closes when a record with an event time of "
                    + "2023-11-14T22:25:17Z or later arrives; 2 splits have been silent for 40 s"
            ]
        )
    }

    @Test func `the most urgent verdict comes first`() {
        var status = StreamStatus.healthy(Self.now)
        status.lagRecords = 1_000_000
        status.warning = "cannot reach b:9092"
        status.windowPressure = 90

        #expect(
            StreamDiagnosis(status, now: Self.now).verdicts == [
                .sourceUnavailable(reason: "cannot reach b:9092"), .slowSink(percent: 90),
                .lag(records: 1_000_000, seconds: 1_000),
            ]
        )
    }
}

@Suite struct StreamStatusTests {
    @Test func `a status can be read from its text`() {
        var status = StreamStatus.healthy(5)
        status.warning = "two\nlines"
        status.watermark = -12
        status.graph = [[], [0], [0, 1]].map { StreamVertex(name: "top pages", inputs: $0, counts: RecordCounts()) }
        for (name, watermark) in [("read", nil), ("top pages", -3)] as [(String, Int64?)] {
            status.operators.append(
                OperatorStatus(
                    name: name,
                    records: 9,
                    bytes: 80,
                    busyPercent: 7,
                    pressurePercent: 60,
                    watermark: watermark
                )
            )
        }

        let read = StreamStatus(parsing: status.text)

        status.warning = "two lines"
        #expect(read == status)
    }

    @Test func `an invalid status is refused, and unknown fields are ignored`() {
        #expect(StreamStatus(parsing: "") == nil)
        #expect(StreamStatus(parsing: "job a\n") == nil)
        #expect(StreamStatus(parsing: "weir-stream-status 1\njob a\nnew thing\nsilence x\noperator 1 2\n")?.job == "a")
    }

    @Test(arguments: 0..<UInt64(50))
    func `any bytes are read or refused`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        var bytes = Array(StreamStatus.healthy(7).text.utf8)
        for _ in 0..<5 { bytes[random.next(in: 0..<bytes.count)] = UInt8(random.next(in: 0..<256)) }

        let status = StreamStatus(parsing: String(decoding: bytes, as: UTF8.self))

        #expect(
            status == nil || StreamDiagnosis(status ?? StreamStatus(), now: 0).verdicts.isEmpty == false,
            "seed \(seed)"
        )
    }
}

extension StreamStatus {
    struct Symptom: Sendable {
        let verdicts: [StreamDiagnosis.Verdict]
        let change: @Sendable (inout StreamStatus) -> Void

        init(_ verdicts: StreamDiagnosis.Verdict..., change: @escaping @Sendable (inout StreamStatus) -> Void) {
            self.verdicts = verdicts
            self.change = change
        }
    }

    fileprivate static func healthy(_ now: Int64) -> StreamStatus {
        var status = StreamStatus()
        status.job = "clicks"
        status.state = "running"
        status.writtenAt = now
        status.inputRecords = 10_000
        status.inputPerSecond = 1_000
        status.silence = 20
        status.watermark = now - 2_000
        status.watermarkStill = 100
        status.slowestSplit = "clicks/3"
        status.splitCount = 4
        status.idleCount = 0
        status.heldCount = 0
        status.lagRecords = 12
        status.checkpoint = 7
        status.checkpointAge = 4_000
        status.checkpointMilliseconds = 50
        status.checkpointInterval = 10_000
        return status
    }

    fileprivate static let symptoms: [Symptom] = [
        Symptom(.stopping) { $0.state = "stopping" },
        Symptom(.sourceUnavailable(reason: "no route")) { $0.warning = "no route" },
        Symptom(.sourceUnavailable(reason: "refused")) {
            ($0.warning, $0.silence, $0.lagRecords) = ("refused", 15_000, nil)
        },
        Symptom(.sinkUnavailable(reason: "no key")) { ($0.warning, $0.deliveryProblem) = ("no key", "no key") },
        Symptom(.restarting("it failed")) { $0.restartProblem = "it failed" },
        Symptom(.lateRecords(2, cause: nil), .rejectedRecords(3, by: ["daily"])) {
            var counts = RecordCounts()
            (counts.late, counts.rejected) = (2, 3)
            $0.graph = [StreamVertex(name: "daily", inputs: [], counts: counts)]
        },
        Symptom(.checkpointsFailing(reason: "disk full")) { $0.checkpointProblem = "disk full" },
        Symptom(.checkpointOverdue(age: 40_000)) { $0.checkpointAge = 40_000 },
        Symptom(.checkpointOverdue(age: nil)) {
            $0.checkpoint = nil
            $0.checkpointAge = 40_000
        },
        Symptom(.slowSink(percent: 60)) {
            $0.windowPressure = 60
            $0.sourcePressure = 95
        },
        Symptom(.slowDelivery(milliseconds: 20_000)) { $0.delivering = 20_000 },
        Symptom(.slowWindows(percent: 45)) { $0.sourcePressure = 45 },
        Symptom(.slowSubtask(operator: "window", subtask: 1, count: 4, percent: 80)) {
            $0.sourcePressure = 45
            $0.operators = ["read", "window"].map { name in
                var known = OperatorStatus(
                    name: name,
                    records: 100_000,
                    bytes: 0,
                    busyPercent: 90,
                    pressurePercent: 0,
                    watermark: nil
                )
                known.record([5_000, 80_000, 5_000, 10_000].enumerated().map { .with($1, number: Int64($0)) })
                return known
            }
        },
        Symptom(.slowSubtask(operator: "window", subtask: 0, count: 2, percent: 85)) {
            var known = OperatorStatus(
                name: "window",
                records: 200,
                bytes: 0,
                busyPercent: 90,
                pressurePercent: 0,
                watermark: nil
            )
            known.record([170, 30].enumerated().map { .with($1, number: Int64($0)) })
            ($0.sourcePressure, $0.operators) = (45, [known, known])
        },
        Symptom(.driftLimit(held: 3, split: "clicks/3")) { $0.heldCount = 3 },
        Symptom(.splitHoldsTime("clicks/3", milliseconds: 30_000)) { $0.watermarkStill = 30_000 },
        Symptom(.splitHoldsTime("clicks/3", milliseconds: 40_000)) {
            ($0.watermark, $0.watermarkStill) = (nil, 40_000)
            ($0.inputRecords, $0.inputPerSecond, $0.silence, $0.lagRecords) = (20, 0, 2_000, 0)
        },
        Symptom(.idleSplits(2, of: 4)) { $0.idleCount = 2 },
        Symptom(.noData(milliseconds: 15_000)) {
            $0.silence = 15_000
            $0.inputPerSecond = 0
            $0.lagRecords = 0
        },
        Symptom(.readingStalled(milliseconds: 15_000, lag: 40)) {
            $0.silence = 15_000
            $0.inputPerSecond = 0
            $0.lagRecords = 40
        },
        Symptom(.lag(records: 60_000, seconds: 60)) { $0.lagRecords = 60_000 },
    ]
}
