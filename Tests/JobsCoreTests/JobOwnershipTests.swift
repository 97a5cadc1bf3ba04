import CoreTypes
import Testing

@testable import JobsCore

/// The choice of the node that manages a job, and of the run that is current.
@Suite struct JobOwnershipTests {
    private static let nodes = [1, 2, 3].map { ReplicaID(node: $0) }

    /// Returns a job that was submitted by entry 1, and started by entry 2 if it has a manager.
    private static func job(managedBy node: UInt32? = nil, _ others: JobCommand...) throws -> JobCatalog.Job {
        var catalog = JobCatalog()
        var commands: [JobCommand] = [.submit(JobSubmission(name: "a.fl", source: []))]
        if let node { commands += [.begin(1), .manage(1, epoch: 2, ReplicaID(node: node))] }
        for (place, command) in (commands + others).enumerated() {
            _ = try? catalog.apply(command.encoded, at: LogIndex(rawValue: UInt64(place + 1)))
        }
        return try #require(catalog[1])
    }

    /// Returns the nodes that would start a run of a job.
    ///
    /// They have known the job since 0 s, and last had contact with its manager at `lastContactAt`.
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

    @Test func `the leader takes over a job that has no manager`() throws {
        #expect(Self.owners(of: try Self.job(), leader: 2) == [2])
    }

    @Test func `a job stays with its manager when another node leads`() throws {
        #expect(Self.owners(of: try Self.job(managedBy: 1), leader: 2) == [1])
    }

    @Test func `the leader takes over the jobs of a manager that is down`() throws {
        #expect(Self.owners(of: try Self.job(managedBy: 1), leader: 2, up: [2, 3]) == [2])
    }

    @Test func `the leader takes over a job whose manager is up but does not report it`() throws {
        let job = try Self.job(managedBy: 1)

        #expect(Self.owners(of: job, leader: 2, lastContactAt: 20, now: 29) == [1])
        #expect(Self.owners(of: job, leader: 2, lastContactAt: 20, now: 30) == [1, 2])
        #expect(Self.owners(of: job, leader: 1, lastContactAt: 20, now: 30) == [1])
    }

    @Test func `a node that has started a run gets time to register as its manager`() throws {
        let job = try Self.job(managedBy: 1, .begin(1))

        #expect(Self.owners(of: job, leader: 2, now: 0).isEmpty)
        #expect(Self.owners(of: job, leader: 2, now: 1) == [2])
    }

    @Test func `the leader immediately takes over a job that its manager has released`() throws {
        let job = try Self.job(managedBy: 1, .manage(1, epoch: 2, JobCatalog.noManager))

        #expect(Self.owners(of: job, leader: 2) == [2])
    }

    @Test func `only the leader polls, and only other managers that are up`() throws {
        let jobs = try [Self.job(managedBy: 1), Self.job(managedBy: 2), Self.job(managedBy: 3), Self.job()]
        let others = { (node: UInt32, isLeader: Bool) in
            JobOwnership(of: ReplicaID(node: node), isLeader: isLeader, managers: [Self.nodes[0], Self.nodes[1]])
                .others(managing: jobs)
        }

        #expect(others(2, true) == [Self.nodes[0]])
        #expect(others(2, false).isEmpty)
    }

    @Test func `no node starts a job that has ended`() throws {
        let job = try Self.job(managedBy: 1, .end(1, epoch: 2, .finished, detail: ""))

        #expect(Self.owners(of: job, leader: 1).isEmpty)
    }

    @Test func `the manager of an older run does not manage the newest run`() throws {
        #expect(try Self.job(managedBy: 1, .begin(1)).manager == nil)
        #expect(try Self.job(managedBy: 1, .begin(1), .manage(1, epoch: 2, ReplicaID(node: 3))).manager == nil)
    }

    @Test func `a run is current until another one starts or the job ends`() throws {
        let job = try Self.job(managedBy: 1)
        let ended = try Self.job(managedBy: 1, .end(1, epoch: 2, .failed, detail: ""))

        #expect(JobOwnership.counts(run: nil, of: job))
        #expect(JobOwnership.counts(run: 2, of: job))
        // The entry of this run has not reached this node yet.
        #expect(JobOwnership.counts(run: 4, of: job))
        #expect(!JobOwnership.counts(run: 1, of: job))
        #expect(!JobOwnership.counts(run: 2, of: ended))
        #expect(!JobOwnership.counts(run: 2, of: nil))
    }
}
