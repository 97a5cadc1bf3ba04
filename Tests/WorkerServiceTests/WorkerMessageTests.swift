import ConnectorKit
import JobsCore
import CoreTypes
import Testing
import WireFormat

@testable import WorkerService

@Suite struct WorkerMessageTests {
    private static let attempt = SubtaskAttempt.first(stage: 1, index: 3)

    private static let managerMessages: [ManagerMessage] =
        [
            .job(Self.description), .begin(RegionNumber(rawValue: 3)), .noMoreSplits(Self.attempt),
            .store(Self.attempt), .cancel([Self.attempt]), .removeOutputs,
            .open(
                ExchangePlan(
                    region: RegionNumber(rawValue: 2),
                    place: 1,
                    consumers: [0: 0, 1: 1, 5: 0],
                    producers: [0, 1],
                    outputs: [ShuffleOutput.ID(rawValue: .max)],
                    addresses: [0, 1].map { WorkerAddress(place: $0, host: "::1", port: 65_535) }
                ),
                [Self.attempt]
            ),
            .assign(
                [
                    Split(id: SplitID(rawValue: 1), resource: "in/ä", start: 5, end: nil, weightBytes: 7),
                    Split(id: SplitID(rawValue: 2), resource: "b", start: 0, end: 1 << 40, weightBytes: 1 << 40),
                ],
                to: Self.attempt,
                isWatched: true
            ),
        ] + StreamMessages.commands.map { .stream($0) } + Self.graphMessages

    private static var graphMessages: [ManagerMessage] {
        var description = Self.description
        description.plan = [9, 8]
        description.sinkTickets = [0: "a", 5: "f"]
        let plan = ExchangePlan(
            region: RegionNumber(rawValue: 2),
            place: 0,
            stage: 7,
            consumers: [0: 0],
            producers: [0],
            outputs: [1, 2].map { ShuffleOutput.ID(rawValue: $0) },
            outputStages: [6, 0],
            addresses: [WorkerAddress(place: 0, host: "::1", port: 1)]
        )
        return [.job(description), .open(plan, [Self.attempt])]
    }

    private static var graphReports: [WorkerMessage] {
        let output = ShuffleOutput(id: ShuffleOutput.ID(rawValue: 3), producer: Self.attempt.subtask)
        let pieces = [1, 4].map { sink in
            var piece = RelayedPiece(partition: 1, attempt: 2, content: .bytes, bytes: [7])
            piece.sink = sink
            return WorkerMessage.piece(piece)
        }
        return pieces + [.stored(StoredOutput(output, metrics: WorkMetrics()), by: Self.attempt)]
    }

    private static var description: JobDescription {
        var description = JobDescription()
        description.sourceName = "job.fl"
        description.source = Array("(define-mapreduce …)".utf8)
        description.jobName = "job"
        description.optionValues = [1, 2, 3]
        description.parameters = ["a": "1", "b": ""]
        description.timeZones = ["Europe/Berlin": [84, 90], "UTC": []]
        description.parallelism = 3
        description.memoryBytes = 1 << 33
        description.tableBytes = 64
        description.sinkTickets = [1: "d"]
        description.outputDirectory = "/o"
        description.outputKey = "k"
        description.spaceMilliseconds = 60_000
        return description
    }

    private static let workerMessages: [WorkerMessage] =
        [
            .join(
                token: JobToken(high: .max, low: 1),
                worker: WorkerID(place: 2, incarnation: 3),
                host: "10.0.0.1",
                port: 4_711
            ),
            .ready([Self.stored]), .stored(Self.stored, by: Self.attempt), .report(.inputEnded(Self.attempt)),
            .lost(Self.stored.output.id, JobFailure(.transient, message: "damaged")),
            .refused("no"), .opened(RegionNumber(rawValue: 1)), .note("ü"),
            .report(.subtaskStarted(Self.attempt)), .report(.splitsRequested(Self.attempt)),
            .report(.splitFinished(SplitID(rawValue: 9), by: Self.attempt)), .report(.subtaskFinished(Self.attempt)),
            .report(.subtaskFailed(Self.attempt, JobFailure(.transient, message: "broken"))),
            .report(.subtaskCancelled(Self.attempt)),
            .output(Self.attempt, Self.result), .reading(SplitID(rawValue: 5), from: 1 << 40),
            .piece(RelayedPiece(partition: 1, attempt: 2, content: .csv, bytes: [7, 8])),
            .metrics([SubtaskMetrics(attempt: Self.attempt, metrics: Self.metrics(inputBytes: 5))]),
        ] + StreamMessages.event.map { .stream($0) } + Self.graphReports

    private static let stored = StoredOutput(
        ShuffleOutput(id: ShuffleOutput.ID(rawValue: 1 << 63), splits: [SplitID(rawValue: 4)]),
        metrics: Self.metrics(inputBytes: 1 << 40)
    )

    private static func metrics(inputBytes: Int64) -> WorkMetrics {
        var metrics = WorkMetrics()
        (metrics.inputBytes, metrics.rejectedRecords) = (inputBytes, 6)
        return metrics
    }

    private static var result: SubtaskResult {
        var result = SubtaskResult()
        result.parts = [SinkPart(partition: 1, attempt: 2, bytes: 3, token: "part")]
        result.rejections = [SubtaskResult.Rejection(resource: "in", offset: 4, reason: "why")]
        return result
    }

    @Test func `messages round-trip`() throws {
        for message in Self.managerMessages { #expect(try ManagerMessage(message.bytes) == message) }
        for message in Self.workerMessages { #expect(try WorkerMessage(message.bytes) == message) }
    }

    @Test func `a message that is truncated anywhere is rejected`() {
        for bytes in Self.managerMessages.map(\.bytes) {
            for count in bytes.indices {
                #expect(throws: MessageError.self) { try ManagerMessage(Array(bytes[..<count])) }
            }
        }
        for bytes in Self.workerMessages.map(\.bytes) {
            for count in bytes.indices {
                // In earlier releases, the counters end before the findings.
                if case .stream(.metrics(let report))? = try? WorkerMessage(Array(bytes[..<count])),
                    report.findings.isEmpty
                {
                    continue
                }
                #expect(throws: MessageError.self) { try WorkerMessage(Array(bytes[..<count])) }
            }
        }
    }

    @Test(arguments: 0..<UInt64(20))
    func `a corrupt message decodes as another message or is rejected, without a trap`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let messages = (Self.managerMessages.map(\.bytes) + Self.workerMessages.map(\.bytes))

        for _ in 0..<500 {
            var bytes = messages[random.next(in: 0..<messages.count)]
            for _ in 0..<random.next(in: 1..<4) {
                bytes[random.next(in: 0..<bytes.count)] = UInt8(random.next(in: 0..<256))
            }
            // A message that decodes must also round-trip.
            if let message = try? ManagerMessage(bytes) { #expect((try? ManagerMessage(message.bytes)) == message) }
            if let message = try? WorkerMessage(bytes) { #expect((try? WorkerMessage(message.bytes)) == message) }
        }
    }

    @Test func `a token is written as 32 digits`() {
        let token = JobToken(high: 1, low: .max)

        #expect(token.text == "0000000000000001ffffffffffffffff")
        #expect(JobToken(token.text) == token)
        #expect(JobToken("+0000000000000001fffffffffffffff") == nil)
        #expect(JobToken("") == nil)
    }
}
