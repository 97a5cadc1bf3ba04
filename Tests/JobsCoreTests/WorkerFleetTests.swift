import CoreTypes
import Testing

@testable import JobsCore

struct WorkerFleetTests {
    private static let nodes = [2, 3, 5].map { ReplicaID(node: $0) }

    @Test func `workers are assigned to nodes in turn, and a successor stays on the same node once`() {
        let chosen = (0..<4).map { WorkerID(place: $0, incarnation: 1).node(among: Self.nodes, before: [])?.node }
        let successors = (1...4).map { WorkerID(place: 1, incarnation: $0).node(among: Self.nodes, before: [])?.node }

        #expect(chosen == [2, 3, 5, 2])
        #expect(successors == [3, 3, 5, 5])
        #expect(WorkerID(place: 0, incarnation: 1).node(among: [], before: Self.nodes) == nil)
    }

    @Test func `a restarted job keeps its workers on the same nodes, except for nodes that are gone`() {
        let before = [5, 4, 5].map { ReplicaID(node: $0) }

        let chosen = (0..<4).map { WorkerID(place: $0, incarnation: 1).node(among: Self.nodes, before: before)?.node }

        #expect(chosen == [5, 3, 5, 2])
    }

    private static let first = [WorkerID(place: 0, incarnation: 1), WorkerID(place: 1, incarnation: 1)]
    private static let region = RegionNumber(rawValue: 1)

    @Test func `subtasks are spread over all workers, stage by stage`() {
        let fleet = WorkerFleet(stages: [Self.shape(2), Self.consumer(4)], workerCount: 3)

        let places = [(0, 2), (1, 4)].map { stage, parallelism in
            (0..<parallelism).map { fleet.place(of: .make(stage, $0)) }
        }
        #expect(places == [[0, 1], [2, 0, 1, 2]])
    }

    @Test func `a run starts when all of its workers have opened their channels`() {
        var fleet = WorkerFleet(stages: [Self.shape(1), Self.consumer(1)], workerCount: 2)

        let started = fleet.step(.start([.make(1, 0), .make(0, 0)], senders: []))
        let halfReady = fleet.step(.ready(Self.first[0]))
        let ready = fleet.step(.ready(Self.first[1]))
        let halfOpen = fleet.step(.opened(Self.region, by: Self.first[1]))
        let open = fleet.step(.opened(Self.region, by: Self.first[0]))

        #expect(started == Self.first.map { .launch($0) })
        #expect(halfReady == [] && halfOpen == [])
        #expect(ready == Self.first.map { .open(Self.region, on: $0) })
        #expect(open == Self.first.map { .begin(Self.region, on: $0) })
        #expect(fleet.attempts(of: Self.region, on: Self.first[1]) == [.make(1, 0)])
    }

    @Test func `the attempts of a lost worker are lost, and the next run gets a new worker`() {
        var fleet = Self.makeRunning()

        let lost = fleet.step(.lost(Self.first[0]))
        let again = fleet.step(.lost(Self.first[0]))
        let restarted = fleet.step(.start([.make(1, 0, attempt: 2), .make(0, 0, attempt: 2)], senders: []))
        let ready = fleet.step(.ready(WorkerID(place: 0, incarnation: 2)))

        #expect(lost == [.lost([.make(0, 0)], with: Self.first[0])])
        #expect(again == [])
        #expect(restarted == [.launch(WorkerID(place: 0, incarnation: 2))])
        // The next attempt after the shuffle runs on a different worker from the first attempt.
        #expect(ready == [.open(RegionNumber(rawValue: 2), on: WorkerID(place: 0, incarnation: 2))])
    }

    @Test func `a run that loses a worker before it starts never starts`() {
        var fleet = WorkerFleet(stages: [Self.shape(1), Self.consumer(1)], workerCount: 2)
        _ = fleet.step(.start([.make(1, 0), .make(0, 0)], senders: []))
        _ = fleet.step(.ready(Self.first[0]))

        let lost = fleet.step(.lost(Self.first[1]))
        let cancelled = fleet.step(.cancel([.make(1, 0), .make(0, 0)]))

        #expect(lost == [.lost([.make(1, 0)], with: Self.first[1])])
        #expect(cancelled == [.cancelled([.make(0, 0)])])
    }

    @Test func `without an exchange, the other workers continue`() {
        var fleet = WorkerFleet(stages: [Self.shape(2)], workerCount: 2)
        _ = fleet.step(.start([.make(0, 0), .make(0, 1)], senders: []))
        _ = fleet.step(.ready(Self.first[0]))

        let lost = fleet.step(.lost(Self.first[1]))
        let restarted = fleet.step(.start([.make(0, 1, attempt: 2)], senders: []))

        #expect(lost == [.open(Self.region, on: Self.first[0]), .lost([.make(0, 1)], with: Self.first[1])])
        #expect(restarted == [.launch(WorkerID(place: 1, incarnation: 2))])
        #expect(fleet.step(.opened(Self.region, by: Self.first[0])) == [.begin(Self.region, on: Self.first[0])])
    }

    @Test func `a cancel reaches every worker that has something to stop`() {
        var fleet = Self.makeRunning()

        #expect(
            fleet.step(.cancel([.make(1, 0), .make(0, 0)])) == [
                .cancel([.make(0, 0)], on: Self.first[0]), .cancel([.make(1, 0)], on: Self.first[1]),
            ]
        )
    }

    @Test func `messages from a replaced worker are ignored`() {
        var fleet = Self.makeRunning()
        _ = fleet.step(.lost(Self.first[0]))

        #expect(fleet.step(.ready(Self.first[0])) == [])
        #expect(fleet.step(.opened(Self.region, by: Self.first[0])) == [])
        #expect(!fleet.runs(.make(0, 0), on: Self.first[0]))
        #expect(fleet.worker(at: 0) == nil)
    }

    @Test func `a worker that only sends takes part in a run, and its loss is reported`() {
        var fleet = WorkerFleet(stages: [Self.shape(1), Self.consumer(1)], workerCount: 2)

        let started = fleet.step(.start([.make(1, 0)], senders: [0]))
        for worker in Self.first { _ = fleet.step(.ready(worker)) }
        let lost = fleet.step(.lost(Self.first[0]))

        #expect(started == Self.first.map { .launch($0) })
        #expect(fleet.consumers(of: Self.region) == [0: 1])
        #expect(lost == [.lost([], with: Self.first[0])])
    }

    private static func shape(_ parallelism: Int) -> StageShape {
        StageShape(parallelism: parallelism, readsSplits: true)
    }

    private static func consumer(_ parallelism: Int) -> StageShape {
        StageShape(parallelism: parallelism, readsSplits: false, inputs: [0])
    }

    /// Returns a fleet with a reader on the first worker and its consumer on the second.
    private static func makeRunning() -> WorkerFleet {
        var fleet = WorkerFleet(stages: [Self.shape(1), Self.consumer(1)], workerCount: 2)
        _ = fleet.step(.start([.make(1, 0), .make(0, 0)], senders: []))
        for worker in Self.first { _ = fleet.step(.ready(worker)) }
        for worker in Self.first { _ = fleet.step(.opened(Self.region, by: worker)) }
        return fleet
    }
}
