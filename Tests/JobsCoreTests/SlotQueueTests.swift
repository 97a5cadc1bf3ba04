import CoreTypes
import Testing

@testable import JobsCore

@Suite struct SlotQueueTests {
    private typealias Demand = SlotQueue.Demand

    private static func admitted(_ waiting: [Demand], running: [Demand] = [], total: Int = 8) -> [Int] {
        SlotQueue.admitted(waiting, running: running, total: total)
    }

    @Test func `jobs start in submission order while slots are available`() {
        #expect(Self.admitted([Demand(3), Demand(3), Demand(3)], running: [Demand(2)]) == [0, 1])
        #expect(Self.admitted([Demand(3), Demand(3, isStream: true)], running: [Demand(2)]) == [0, 1])
    }

    @Test func `a small job does not overtake a large one that is waiting`() {
        #expect(Self.admitted([Demand(7), Demand(1)], running: [Demand(2)]) == [])
        #expect(Self.admitted([Demand(7, isStream: true), Demand(1)], running: [Demand(2)]) == [])
    }

    @Test func `a batch job that needs more slots than streams leave starts when no other one runs`() {
        let stream = Demand(2, isStream: true)

        #expect(Self.admitted([Demand(9), Demand(1)], running: [stream, Demand(1)]) == [])
        #expect(Self.admitted([Demand(9), Demand(1)], running: [stream]) == [0])
    }

    @Test func `a stream that is blocked by other streams does not block later jobs`() {
        let streams = [Demand(6, isStream: true)]

        #expect(Self.admitted([Demand(3, isStream: true), Demand(2)], running: streams) == [1])
        #expect(Self.admitted([Demand(9, isStream: true)]) == [0])
        #expect(Self.admitted([Demand(9, isStream: true), Demand(2)], running: [Demand(1)]) == [])
    }

    @Test func `a job that had slots before, or needs none, does not wait`() {
        func demand(_ content: SlotQueue.Content, _ change: (inout JobCatalog.Job) -> Void = { _ in }) -> Demand {
            var catalog = JobCatalog()
            let submission = JobCommand.submit(JobSubmission(name: "a.fl", source: []))
            _ = try? catalog.apply(submission.encoded, at: LogIndex(rawValue: 7))
            var job = catalog.jobs[0]
            change(&job)
            return Demand(of: job, content, nodeCount: 3)
        }

        #expect(demand(.batchJobs) == Demand(3))
        #expect(demand(.batchJobs) { $0.program.settings.workerCount = 5 } == Demand(5))
        #expect(demand(.streams) == Demand(1, isStream: true))
        #expect(!demand(.forms).waits)
        #expect(!demand(.streams) { $0.state = .running }.waits)
        #expect(!demand(.streams) { $0.program.predecessor = 3 }.waits)
        #expect(!demand(.batchJobs) { $0.isCancelRequested = true }.waits)
        #expect(
            Self.admitted([Demand(1), Demand(8, waits: false), Demand(0, waits: false)], running: [Demand(8)]) == [
                1, 2,
            ]
        )
    }

    @Test func `until a node has reported its slots, only jobs that never wait are started`() {
        #expect(Self.admitted([Demand(1), Demand(1, waits: false)], total: 0) == [1])
    }

    @Test(arguments: 0..<UInt64(200))
    func `every job eventually starts unless streams occupy the slots`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let total = random.next(in: 1..<12)
        var waiting = (0..<20).map { _ in Demand(random.next(in: 1..<10), isStream: random.next(in: 0..<8) == 0) }
        var running: [Demand] = []
        for _ in 0..<waiting.count {
            let places = Self.admitted(waiting, running: running, total: total)
            running += places.map { waiting[$0] }
            for place in places.reversed() { waiting.remove(at: place) }
            // Batch jobs end eventually.
            running.removeAll { !$0.isStream }
        }

        let kept = running.reduce(0) { $0 + $1.slots }
        #expect(waiting.allSatisfy { $0.isStream && kept + $0.slots > total }, "seed \(seed): \(waiting) wait")
    }
}
