import CoreTypes
import Testing

@testable import JobsCore

@Suite struct JobRestartTests {
    private static func restart(
        _ reason: String,
        at time: Int64,
        cause: JobRestart.Cause = .failure,
        on node: UInt32 = 1
    ) -> JobRestart {
        JobRestart(cause, because: reason, on: ReplicaID(node: node), at: time)
    }

    /// Returns a catalog with one job that runs in epoch 2 and has these restarts.
    private static func catalog(_ restarts: [JobRestart], epoch: UInt64 = 2) -> JobCatalog {
        let submission = JobSubmission(name: "clicks.fl", source: [])
        let commands = [.submit(submission), .begin(1)] + restarts.map { JobCommand.restart(1, epoch: epoch, $0) }
        var catalog = JobCatalog()
        for (index, command) in commands.enumerated() {
            _ = try? catalog.apply(command.encoded, at: LogIndex(rawValue: UInt64(index + 1)))
        }
        return catalog
    }

    @Test func `a repeated reason is recorded once, with its count and its first and last times`() throws {
        let reason = "its program failed: cannot decode the record at clicks/0, offset 100\nhelp: look there"
        let restarts = [0, 500, 1_500].map { Self.restart(reason, at: $0) } + [Self.restart(reason, at: 3_500, on: 2)]

        let job = try #require(Self.catalog(restarts)[1])

        let known = try #require(job.restarts.reasons.first)
        #expect(job.restarts.count == 4 && job.restarts.reasons.count == 1)
        #expect(known.reason == reason)
        #expect((known.count, known.firstAt, known.lastAt, known.node.node) == (4, 0, 3_500, 2))
    }

    @Test func `the last reasons are kept, the newest last, and all are counted`() throws {
        let first = (0..<20).map { Self.restart("reason \($0)", at: Int64($0)) }
        let restarts = first + [Self.restart("reason 15", at: 30)]

        let known = try #require(Self.catalog(restarts)[1]).restarts

        #expect(known.count == 21)
        #expect(known.reasons.count == JobRestarts.reasonsLimit)
        #expect(known.reasons.first?.reason == "reason 12" && known.reasons.last?.reason == "reason 15")
    }

    @Test func `recent failures mark a job as troubled, but a move to another node does not`() throws {
        let restarts = [
            Self.restart("a", at: 0), Self.restart("b", at: 500_000),
            Self.restart("node 2 was lost", at: 900_000, cause: .move),
        ]

        let known = try #require(Self.catalog(restarts)[1]).restarts

        #expect(known.trouble(at: 600_000).map(\.reason) == ["a", "b"])
        #expect(known.trouble(at: 1_000_000).map(\.reason) == ["b"])
        #expect(known.trouble(at: 2_000_000).isEmpty)
    }

    @Test func `restarts of an older run are ignored, and a snapshot keeps all others`() throws {
        #expect(Self.catalog([Self.restart("a", at: 1)], epoch: 1)[1]?.restarts.count == 0)
        let catalog = Self.catalog([Self.restart("line\r\nline", at: 1), Self.restart("", at: 2)])
        var restored = JobCatalog()

        let part = try #require(catalog.part(0))
        let isRestored = restored.restore(part[...])

        #expect(isRestored)
        #expect(restored[1]?.restarts.reasons.map(\.reason) == ["line\nline", ""])
    }

    @Test func `a job that resumes from another inherits its parameters but not its restarts`() throws {
        var first = JobSubmission(name: "a.fl", source: [], parameters: ["kafka.brokers": "b:9092", "limit": "5"])
        first.submittedAt = 7
        var job = JobCatalog.Job(id: 9, program: first)
        job.add(Self.restart("a", at: 1))

        var second = JobSubmission(name: "b.fl", source: [], parameters: ["limit": "6"])
        second.takeParameters(of: job.program)
        let rescaled = JobCatalog.Job(id: 10, program: job.program)

        #expect(second.parameters.map { "\($0.name)=\($0.value)" } == ["kafka.brokers=b:9092", "limit=6"])
        #expect(job.restarts.count == 1 && rescaled.restarts.count == 0)
        #expect(job.withoutNodes.restarts.count == 0)
    }

    @Test(arguments: [1_999, 2_000, 2_001, 5_000])
    func `a long reason is truncated and can still be decoded`(length: Int) throws {
        let restart = Self.restart(String(repeating: "ü", count: length), at: 1)

        let known = try #require(Self.catalog([restart])[1]).restarts.reasons.first

        #expect(known?.reason == restart.reason)
        #expect(restart.reason.utf8.count <= JobRestart.reasonBytesLimit)
    }
}
