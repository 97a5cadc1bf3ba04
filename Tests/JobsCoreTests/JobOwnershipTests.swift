import CoreTypes
import Testing

@testable import JobsCore

/// Who drives a job, and which run of it counts.
@Suite struct JobOwnershipTests {
    private static let nodes = [1, 2, 3].map { ReplicaID(node: $0) }

    /// A job that was submitted by entry 1, and begun by entry 2 if somebody manages it.
    private static func job(managedBy node: UInt32? = nil, _ others: JobCommand...) throws -> JobCatalog.Job {
        var catalog = JobCatalog()
        var commands: [JobCommand] = [.submit(JobSubmission(name: "a.fl", source: []))]
        if let node { commands += [.begin(1), .manage(1, epoch: 2, ReplicaID(node: node))] }
        for (place, command) in (commands + others).enumerated() {
            _ = try? catalog.apply(command.encoded, at: LogIndex(rawValue: UInt64(place + 1)))
        }
        return try #require(catalog[1])
    }

    /// The nodes that would begin a run of a job.
    ///
    /// They have known it since 0 s, and heard last of its manager at `lastContactAt`.
    private static func owners(
        of job: JobCatalog.Job,
        leader: UInt32,
        up: [UInt32] = [1, 2, 3],
        lastContactAt: Int = 0,
        now: Int = 0
    ) -> [UInt32] {
        var watch = ManagerWatch()
        watch.note([job], at: .zero)
        watch.heard(of: [job.id], at: .seconds(lastContactAt))
        watch.note([job], at: .seconds(now))
        return Self.nodes.filter { node in
            let managers = up.map { ReplicaID(node: $0) }
            let ownership = JobOwnership(of: node, isLeader: node.node == leader, managers: managers)
            return ownership.includes(job, watch, at: .seconds(now))
        }
        .map(\.node)
    }

    @Test func `the leader takes on a job that nobody manages`() throws {
        #expect(Self.owners(of: try Self.job(), leader: 2) == [2])
    }

    @Test func `a job stays with its manager when another node leads`() throws {
        #expect(Self.owners(of: try Self.job(managedBy: 1), leader: 2) == [1])
    }

    @Test func `the leader takes on the jobs of a manager that is gone`() throws {
        #expect(Self.owners(of: try Self.job(managedBy: 1), leader: 2, up: [2, 3]) == [2])
    }

    @Test func `the leader takes on a job whose manager is up and doesn't say that it drives it`() throws {
        let job = try Self.job(managedBy: 1)

        #expect(Self.owners(of: job, leader: 2, lastContactAt: 20, now: 29) == [1])
        #expect(Self.owners(of: job, leader: 2, lastContactAt: 20, now: 30) == [1, 2])
        #expect(Self.owners(of: job, leader: 1, lastContactAt: 20, now: 30) == [1])
    }

    @Test func `whoever has begun a run is given time to say so`() throws {
        let job = try Self.job(managedBy: 1, .begin(1))

        #expect(Self.owners(of: job, leader: 2, now: 0).isEmpty)
        #expect(Self.owners(of: job, leader: 2, now: 1) == [2])
    }

    @Test func `the leader takes on at once what its manager has given up`() throws {
        let job = try Self.job(managedBy: 1, .manage(1, epoch: 2, JobCatalog.noManager))

        #expect(Self.owners(of: job, leader: 2) == [2])
    }

    @Test func `only the leader asks, and only other managers that are up`() throws {
        let jobs = try [Self.job(managedBy: 1), Self.job(managedBy: 2), Self.job(managedBy: 3), Self.job()]
        let others = { (node: UInt32, isLeader: Bool) in
            JobOwnership(of: ReplicaID(node: node), isLeader: isLeader, managers: [Self.nodes[0], Self.nodes[1]])
                .others(managing: jobs)
        }

        #expect(others(2, true) == [Self.nodes[0]])
        #expect(others(2, false).isEmpty)
    }

    @Test func `nobody begins a job that has ended`() throws {
        let job = try Self.job(managedBy: 1, .end(1, epoch: 2, .finished, detail: ""))

        #expect(Self.owners(of: job, leader: 1).isEmpty)
    }

    @Test func `whoever managed an older run doesn't manage the newest`() throws {
        #expect(try Self.job(managedBy: 1, .begin(1)).manager == nil)
        #expect(try Self.job(managedBy: 1, .begin(1), .manage(1, epoch: 2, ReplicaID(node: 3))).manager == nil)
    }

    @Test func `a run counts until another one is begun, or the job has ended`() throws {
        let job = try Self.job(managedBy: 1)
        let ended = try Self.job(managedBy: 1, .end(1, epoch: 2, .failed, detail: ""))

        #expect(JobOwnership.counts(run: nil, of: job))
        #expect(JobOwnership.counts(run: 2, of: job))
        // Its entry hasn't come to this node yet.
        #expect(JobOwnership.counts(run: 4, of: job))
        #expect(!JobOwnership.counts(run: 1, of: job))
        #expect(!JobOwnership.counts(run: 2, of: ended))
        #expect(!JobOwnership.counts(run: 2, of: nil))
    }
}
