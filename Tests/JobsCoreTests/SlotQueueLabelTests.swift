import ClusterCore
import CoreTypes
import Testing

@testable import JobsCore

/// Jobs that may only run on some nodes.
@Suite struct SlotQueueLabelTests {
    private static func job(_ id: UInt64, on labels: [String] = [], workers: Int = 1) throws -> JobCatalog.Job {
        var program = JobSubmission(name: "a.fl", source: [])
        program.settings.workerCount = workers
        program.labels = try NodeLabels(labels)
        var catalog = JobCatalog()
        _ = try? catalog.apply(JobCommand.submit(program).encoded, at: LogIndex(rawValue: id))
        return try #require(catalog.jobs.first)
    }

    private static func node(_ labels: [String] = [], slots: Int? = 2) throws -> SlotQueue.Node {
        SlotQueue.Node(id: ReplicaID(node: 1), labels: try NodeLabels(labels), slots: slots)
    }

    private static func admitted(
        _ jobs: [JobCatalog.Job],
        running: [JobCatalog.Job] = [],
        on nodes: [SlotQueue.Node]
    ) -> SlotQueue.Verdict {
        SlotQueue.admitted(jobs, running: running, contents: [:], nodes: nodes)
    }

    @Test func `a job waits for a node with its labels and does not block other jobs`() throws {
        let jobs = try [Self.job(1, on: ["gpu=yes"]), Self.job(2)]

        let verdict = Self.admitted(jobs, on: [try Self.node()])

        #expect(verdict.beginning.map(\.id) == [2])
        #expect(verdict.waiting == [1: "is waiting for a node with gpu=yes"])
    }

    @Test func `a job that is being cancelled does not wait`() throws {
        var job = try Self.job(1, on: ["gpu=yes"])
        job.isCancelRequested = true

        #expect(Self.admitted([job], on: [try Self.node()]).beginning.map(\.id) == [1])
    }

    @Test func `only slots on nodes with the job's labels are considered, whichever job uses them`() throws {
        let nodes = try [Self.node(["gpu=yes", "zone=a"]), Self.node(slots: 16)]
        let running = try [Self.job(1, on: ["gpu=yes", "zone=a"], workers: 2)]

        let verdict = Self.admitted([try Self.job(2, on: ["gpu=yes"])], running: running, on: nodes)

        #expect(verdict.beginning.isEmpty)
        #expect(
            verdict.waiting[2]
                == "is waiting for other jobs to end: it needs 1 slot, and 2 of the 2 on nodes with gpu=yes are in use"
        )
    }

    @Test func `a job gets no more workers than it has eligible slots, and occupies only those`() throws {
        let nodes = try [Self.node(["gpu=yes"], slots: 2), Self.node(slots: 4)]
        let greedy = try Self.job(1, on: ["gpu=yes"], workers: 1_000)

        let count = SlotQueue.workerCount(wanted: 1_000, labels: greedy.program.labels, nodes: nodes)

        #expect(count == 2)
        #expect(Self.admitted([try Self.job(2, workers: 4)], running: [greedy], on: nodes).beginning.map(\.id) == [2])
    }

    @Test func `slots that are added later are not occupied by a job that runs with fewer workers`() throws {
        let verdict = SlotQueue.admitted(
            [try Self.job(2, workers: 4)],
            running: [try Self.job(1, workers: 1_000)],
            workerCounts: [1: 2],
            contents: [:],
            nodes: [try Self.node(slots: 6)]
        )

        #expect(verdict.beginning.map(\.id) == [2])
    }

    @Test func `a job is not starved by later jobs that require more labels`() throws {
        let nodes = try [Self.node(["a=1", "b=1"], slots: 1), Self.node(["a=1", "b=1"], slots: 1)]
        let running = try [Self.job(1, on: ["a=1", "b=1"])]
        let jobs = try [Self.job(2, on: ["a=1"], workers: 2), Self.job(3, on: ["a=1", "b=1"])]

        #expect(Self.admitted(jobs, running: running, on: nodes).beginning.isEmpty)
    }
}
