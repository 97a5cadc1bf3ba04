import ClusterCore
import CoreTypes
import JobsCore
import Testing

@Suite struct JobCatalogTests {
    private static func catalog(_ commands: [JobCommand]) -> JobCatalog {
        var catalog = JobCatalog()
        for (index, command) in commands.enumerated() {
            _ = try? catalog.apply(command.encoded, at: LogIndex(rawValue: UInt64(index + 1)))
        }
        return catalog
    }

    private static func check(
        _ catalog: inout JobCatalog,
        _ command: JobCommand,
        at index: UInt64,
        gives expected: JobOutcome,
        location: SourceLocation = #_sourceLocation
    ) {
        let outcome = (try? catalog.apply(command.encoded, at: LogIndex(rawValue: index))).flatMap { JobOutcome($0) }
        #expect(outcome == expected, sourceLocation: location)
    }

    private static let submission = JobSubmission(name: "clicks.fl", source: Array("(+ 1 2)".utf8))

    private static func checkpoint(_ stream: String, _ number: Int64) -> StreamCheckpoint {
        StreamCheckpoint(job: 1, stream: stream, number: number, digest: 5, holders: [ReplicaID(node: 2)])
    }

    @Test func `only the newest run adds checkpoints, and only newer ones`() {
        var catalog = Self.catalog([.submit(Self.submission), .begin(1), .begin(1)])

        Self.check(&catalog, .checkpoint(1, epoch: 2, Self.checkpoint("a", 1)), at: 4, gives: .refused)
        Self.check(&catalog, .checkpoint(1, epoch: 3, Self.checkpoint("b", 2)), at: 5, gives: .done(1))
        Self.check(&catalog, .checkpoint(1, epoch: 3, Self.checkpoint("a", 7)), at: 6, gives: .done(1))
        Self.check(&catalog, .checkpoint(1, epoch: 3, Self.checkpoint("b", 1)), at: 7, gives: .refused)

        #expect(catalog[1]?.checkpoints == [Self.checkpoint("a", 7), Self.checkpoint("b", 2)])
    }

    @Test func `a checkpoint may be proposed again, because its run may have missed the acknowledgement`() {
        var catalog = Self.catalog([.submit(Self.submission), .begin(1)])
        let other = StreamCheckpoint(job: 1, stream: "a", number: 2, digest: 6, holders: [ReplicaID(node: 2)])

        Self.check(&catalog, .checkpoint(1, epoch: 2, Self.checkpoint("a", 2)), at: 3, gives: .done(1))
        Self.check(&catalog, .checkpoint(1, epoch: 2, Self.checkpoint("a", 2)), at: 4, gives: .done(1))
        Self.check(&catalog, .checkpoint(1, epoch: 2, other), at: 5, gives: .refused)
    }

    @Test func `a job resumes from the checkpoints of a stopped job`() {
        var successor = Self.submission
        successor.predecessor = 1
        var catalog = Self.catalog([
            .submit(Self.submission), .begin(1), .checkpoint(1, epoch: 2, Self.checkpoint("a", 7)),
        ])

        Self.check(&catalog, .submit(successor), at: 4, gives: .refused)
        Self.check(&catalog, .end(1, epoch: 2, .cancelled, detail: ""), at: 5, gives: .done(1))
        Self.check(&catalog, .submit(successor), at: 6, gives: .done(6))

        #expect(catalog[6]?.checkpoints == [Self.checkpoint("a", 7)])
        #expect(catalog.jobsWithState == [1, 6])
    }

    @Test func `a submission round-trips with a key, a trace, both or neither`() {
        let trace = TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00")
        for (key, trace) in [(nil, nil), ([1, 2], nil), (nil, trace), ([1, 2], trace)] as [([UInt8]?, TraceContext?)] {
            var submission = Self.submission
            submission.key = key.flatMap { IdempotencyKey(bytes: $0) }
            submission.trace = trace

            guard case .submit(let read) = JobCommand(JobCommand.submit(submission).encoded) else {
                Issue.record("cannot decode \(submission)")
                continue
            }

            #expect(read == submission)
            #expect(read.trace == trace)
        }
    }

    @Test func `the restart policy of a submission round-trips`() {
        let policies = [
            RestartPolicy(), RestartPolicy(limit: 0), RestartPolicy(delay: 5),
            RestartPolicy(limit: 7, delay: 5, longestDelay: 9),
        ]
        for policy in policies {
            var submission = Self.submission
            submission.restart = policy

            guard case .submit(let read) = JobCommand(JobCommand.submit(submission).encoded) else {
                Issue.record("cannot decode \(submission)")
                continue
            }
            #expect(read.restart == policy)
        }
    }

    private static let workers = [ReplicaID(node: 2), ReplicaID(node: 9, incarnation: 4), ReplicaID(node: 2)]

    @Test func `the locations of workers and files are kept until a later run replaces them`() {
        let sites = [Self.workers, [ReplicaID(node: 7)]]
        let place = JobCommand.place(1, epoch: 2, Self.workers, sites: sites)
        let submitted: [JobCommand] = [.submit(Self.submission), .begin(1), place]

        #expect(Self.catalog(submitted)[1]?.workers == Self.workers)
        #expect(Self.catalog(submitted)[1]?.sites == sites)
        // A run that is lost before it has workers must not erase what the previous run found.
        let begunAgain = submitted + [.begin(1), .begin(1)]
        #expect(Self.catalog(begunAgain)[1]?.sites == sites)
        #expect(Self.catalog(begunAgain)[1]?.workers == Self.workers)
        #expect(Self.catalog(begunAgain + [.place(1, epoch: 2, [])])[1]?.workers == Self.workers)
        #expect(Self.catalog(begunAgain + [.place(1, epoch: 5, [])])[1]?.workers == [])
    }

    @Test func `the outputs of earlier runs are recorded for later runs, but not in the submission`() throws {
        var catalog = Self.catalog([
            .submit(Self.submission), .begin(1), .commit(1, epoch: 2, outputs: ["a", "b"]),
            .commit(1, epoch: 2, outputs: ["a"]), .commit(1, epoch: 2, outputs: []),
        ])

        Self.check(&catalog, .begin(1), at: 6, gives: .done(6))
        Self.check(&catalog, .commit(1, epoch: 2, outputs: ["late"]), at: 7, gives: .refused)

        let job = try #require(catalog[1])
        #expect(job.outputs == ["a", "b"])
        #expect(job.withoutNodes.program == Self.submission)
    }

    @Test func `sites are truncated if they do not fit in a snapshot`() throws {
        let sites = (0..<64).map { site in (0..<300).map { ReplicaID(node: UInt32(100_000 + site + $0)) } }
        let catalog = Self.catalog([
            .submit(Self.submission), .begin(1), .place(1, epoch: 2, Self.workers, sites: sites),
        ])

        var restored = JobCatalog()
        let part = try #require(catalog.part(0))
        let isRestored = restored.restore(part[...])

        #expect(isRestored)
        let kept = try #require(restored[1]?.sites)
        #expect(kept.count > 10 && kept == Array(sites.prefix(kept.count)))
    }

    @Test func `a program without its node assignments equals the submission`() throws {
        let job = try #require(
            Self.catalog([
                .submit(Self.submission), .begin(1), .manage(1, epoch: 2, ReplicaID(node: 3)),
                .place(1, epoch: 2, Self.workers, sites: [Self.workers]),
            ])[1]
        )
        #expect(job.manager == ReplicaID(node: 3))
        #expect(job.workers == Self.workers)
        #expect(job.program != Self.submission)

        #expect(job.withoutNodes.program == Self.submission)
    }

    @Test func `a snapshot restores the catalog`() throws {
        let catalog = Self.catalog([
            .submit(Self.submission), .submit(Self.submission), .begin(2),
            .manage(2, epoch: 3, ReplicaID(node: 7, incarnation: 1)), .checkpoint(2, epoch: 3, Self.checkpoint("a", 7)),
            .end(2, epoch: 3, .failed, detail: "why"),
        ])

        var copy = JobCatalog()
        var number = 0
        while let part = catalog.part(number) {
            let isRead = copy.restore(part[...])
            #expect(isRead)
            number += 1
        }

        #expect(number == 2)
        #expect(copy.jobs == catalog.jobs)
    }
}
