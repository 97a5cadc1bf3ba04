import ClusterCore
import CoreTypes
import Testing

@testable import JobsCore

/// The decisions of a node to start and end runs.
@Suite struct JobSchedulerTests {
    private static let node = ReplicaID(node: 1)
    private static let nodes = [SlotQueue.Node(id: ReplicaID(node: 1), labels: NodeLabels(), slots: 2)]
    private static let run = JobScheduler.Run(epoch: nil, workerCount: nil)

    /// Returns the scheduler of a leader node that treats every submitted job as a batch job.
    private static func scheduler(_ commands: JobCommand..., isRead: Bool = true) -> JobScheduler {
        var catalog = JobCatalog()
        for (index, command) in commands.enumerated() {
            _ = try? catalog.apply(command.encoded, at: LogIndex(rawValue: UInt64(index + 1)))
        }
        var scheduler = JobScheduler()
        scheduler.follow(catalog, JobOwnership(of: Self.node, isLeader: true, managers: [Self.node]))
        for job in scheduler.unreadJobs where isRead { scheduler.note(.batchJobs, of: job.id) }
        return scheduler
    }

    private static var submission: JobCommand {
        var program = JobSubmission(name: "a.fl", source: [])
        program.settings.workerCount = 2
        return .submit(program)
    }

    @Test func `a job starts if there are enough slots, and the next one reports what it waits for`() {
        var scheduler = Self.scheduler(Self.submission, Self.submission)

        let first = scheduler.decide([:], nodes: Self.nodes, at: .zero)
        let second = scheduler.decide([1: Self.run], nodes: Self.nodes, at: .seconds(5))

        #expect(first.beginning.map(\.id) == [1])
        #expect(second == JobScheduler.Decision())
        #expect(scheduler.waiting[2]?.contains("it needs 2 slots, and 2 of the cluster's 2 are in use") == true)
    }

    @Test func `the retained jobs are sent again only after a change`() {
        var scheduler = Self.scheduler(Self.submission)

        let sent = [[Self.node], [Self.node], [ReplicaID(node: 2)]].map { scheduler.newRetention(on: $0)?.newest }

        #expect(sent == [1, nil, 1])
    }

    @Test func `a single batch job does not wait for memory`() {
        var scheduler = Self.scheduler(Self.submission)
        scheduler.note(.batchJobs, of: 1)

        scheduler.memory.note(spareWorkers: 0, of: Self.node)

        #expect(scheduler.decide([:], nodes: Self.nodes, at: .zero).beginning.map(\.id) == [1])
    }

    @Test func `a program that has not been read yet waits for memory`() {
        var scheduler = Self.scheduler(Self.submission, isRead: false)

        scheduler.memory.note(spareWorkers: 0, of: Self.node)

        #expect(scheduler.decide([:], nodes: Self.nodes, at: .zero).beginning.isEmpty)
    }

    @Test func `a stream waits until a node reports memory for its workers`() {
        var scheduler = Self.scheduler(Self.submission)
        scheduler.note(.streams, of: 1)
        scheduler.memory.note(spareWorkers: 0, of: Self.node)

        let refused = scheduler.decide([:], nodes: Self.nodes, at: .zero)
        let reason = scheduler.waiting[1]
        scheduler.memory.note(spareWorkers: 1, of: Self.node)

        #expect(refused.beginning.isEmpty && reason?.contains("memory") == true)
        #expect(scheduler.decide([:], nodes: Self.nodes, at: .zero).beginning.map(\.id) == [1])
    }

    @Test(arguments: [("node", 1, 0), ("job-1", 1, 1), ("node", 15, 1)])
    func `memory is reserved for a limited time until a report includes the job`(
        holder: String,
        seconds: Int,
        startedCount: Int
    ) {
        let program = JobSubmission(name: "a.fl", source: [])
        var scheduler = Self.scheduler(.submit(program), .submit(program))
        for job: UInt64 in [1, 2] { scheduler.note(.streams, of: job) }
        scheduler.memory.note(spareWorkers: 1, of: Self.node)
        _ = scheduler.decide([:], nodes: Self.nodes, at: .zero)

        scheduler.memory.note(spareWorkers: 1, holders: [holder], of: Self.node)
        let decision = scheduler.decide([1: Self.run], nodes: Self.nodes, at: .seconds(seconds))

        #expect(decision.beginning.count == startedCount)
    }

    @Test(arguments: [(1, 0), (2, 1)])
    func `a stream beside others waits until all of its workers fit`(spareWorkers: Int, startedCount: Int) {
        let nodes = [SlotQueue.Node(id: Self.node, labels: NodeLabels(), slots: 8)]
        var scheduler = Self.scheduler(Self.submission, Self.submission, .begin(1))
        for job: UInt64 in [1, 2] { scheduler.note(.streams, of: job) }
        scheduler.memory.note(spareWorkers: spareWorkers, holders: ["job-1"], of: Self.node)

        #expect(scheduler.decide([1: Self.run], nodes: nodes, at: .zero).beginning.count == startedCount)
    }

    @Test(arguments: [("job-1", 0), ("node", 1)])
    func `a batch job on a full node waits only for one that has workers`(holder: String, startedCount: Int) {
        let nodes = [SlotQueue.Node(id: Self.node, labels: NodeLabels(), slots: 8)]
        var scheduler = Self.scheduler(Self.submission, Self.submission, .begin(1))
        scheduler.memory.note(spareWorkers: 0, holders: [holder], of: Self.node)

        let counts = [0, 15].map { scheduler.decide([1: Self.run], nodes: nodes, at: .seconds($0)).beginning.count }

        #expect(counts == [0, startedCount])
    }

    @Test(arguments: [0, 1, 2])
    func `a stream uses only the memory of the nodes with its labels`(spareWorkers: Int) throws {
        var program = JobSubmission(name: "a.fl", source: [])
        program.labels = try NodeLabels(["disk=ssd"])
        let labelled = SlotQueue.Node(id: ReplicaID(node: 2), labels: program.labels, slots: 2)
        var scheduler = Self.scheduler(.submit(program), .submit(program))
        for job: UInt64 in [1, 2] { scheduler.note(.streams, of: job) }
        scheduler.memory.note(spareWorkers: 10, of: Self.node)
        scheduler.memory.note(spareWorkers: spareWorkers, of: labelled.id)

        let decision = scheduler.decide([:], nodes: Self.nodes + [labelled], at: .zero)

        #expect(decision.beginning.count == spareWorkers)
    }

    @Test func `a run that ends immediately is not restarted within a second`() {
        var scheduler = Self.scheduler(Self.submission)

        let begun = [0, 999, 1_000].map { time in
            scheduler.decide([:], nodes: Self.nodes, at: .milliseconds(time)).beginning.count
        }

        #expect(begun == [1, 0, 1])
    }

    @Test func `a run is cancelled with its job, and abandoned when a newer run supersedes it`() {
        var scheduler = Self.scheduler(Self.submission, Self.submission, .begin(1), .begin(2), .begin(1), .cancel(2))
        let runs =
            [
                1: JobScheduler.Run(epoch: 3, workerCount: 2), 2: JobScheduler.Run(epoch: 4, workerCount: 2),
            ] as [UInt64: JobScheduler.Run]

        let decision = scheduler.decide(runs, nodes: Self.nodes, at: .zero)

        #expect(decision.cancelled == [2])
        #expect(decision.abandoned == [1])
    }

    @Test(arguments: [true, false])
    func `without a leader, or when the node stops, all runs are abandoned and none starts`(stops: Bool) {
        var scheduler = Self.scheduler(Self.submission, Self.submission)
        if stops { scheduler.stop() } else { scheduler.loseLeader() }

        let decision = scheduler.decide([1: Self.run], nodes: Self.nodes, at: .zero)

        #expect(decision.abandoned == [1])
        #expect(decision.beginning.isEmpty && decision.cancelled.isEmpty)
    }

    @Test func `a new leader takes over a job only after its manager has been silent for ten seconds`() throws {
        let manager = ReplicaID(node: 2)
        var scheduler = Self.scheduler(Self.submission, .begin(1), .manage(1, epoch: 2, manager))
        let catalog = try #require(scheduler.ledCatalog)

        let begun = [(0, false), (60, false), (61, true), (69, true), (70, true)].map { seconds, isLeader in
            scheduler.follow(catalog, JobOwnership(of: Self.node, isLeader: isLeader, managers: [Self.node, manager]))
            return scheduler.decide([:], nodes: Self.nodes, at: .seconds(seconds)).beginning.count
        }

        #expect(begun == [0, 0, 0, 0, 1])
    }

    @Test func `the content of a job is requested once and recorded`() {
        var scheduler = Self.scheduler(Self.submission, Self.submission, .cancel(2))

        _ = scheduler.decide([:], nodes: Self.nodes, at: .zero)

        #expect(scheduler.unreadJobs.isEmpty && scheduler.streams.isEmpty)
        scheduler.note(.streams, of: 1)
        #expect(scheduler.streams.map(\.id) == [1])
    }
}
