import CoreTypes
import Testing

@testable import JobsCore

@Suite struct RestartBudgetTests {
    private let nodes: [ReplicaID] = (1...2).map { ReplicaID(node: $0) }

    /// Returns a supervisor whose program runs on the first node.
    private func running(_ policy: RestartPolicy) -> StreamSupervisor {
        var supervisor = StreamSupervisor(job: 0, checkpoints: [], configuration: .init(policy))
        _ = supervisor.step(.present(self.nodes))
        _ = supervisor.step(.copied(1, problem: nil))
        return supervisor
    }

    @Test func `the delays of a stream double until its restarts are used up`() {
        var budget = RestartBudget.stream

        let pauses: [Int64?] = (0..<8).map { _ in budget.pause(after: .failure) }

        #expect(pauses == [0, 400, 800, 1_600, 3_200, 6_400, 10_000, nil])
    }

    @Test(arguments: [false, true])
    func `a lost worker uses up a restart unless its node was lost`(isNodeLost: Bool) {
        var supervisor = self.running(RestartPolicy(limit: 0))

        _ = supervisor.step(.memberLost("it was killed", isNodeLost: isNodeLost))

        #expect(supervisor.situation == (isNodeLost ? "runs on node 1" : "has ended"))
    }

    @Test func `a lost worker obeys the restart delay`() {
        var supervisor = self.running(RestartPolicy(delay: 5_000))

        _ = supervisor.step(.memberLost("it was killed", isNodeLost: false))
        _ = supervisor.step(.tick(now: 4_999))
        #expect(supervisor.place == nil)
        _ = supervisor.step(.tick(now: 5_000))
        #expect(supervisor.place == self.nodes[0])
    }

    @Test(arguments: [false, true])
    func `a stream leaves a faulty node without restarts unless its files are there`(isTied: Bool) {
        var supervisor = self.running(RestartPolicy(limit: 0))
        _ = supervisor.step(.present(self.nodes, lacking: isTied ? [self.nodes[1]] : []))

        _ = supervisor.step(.avoid([self.nodes[0]: .disk(self.nodes[0])], members: [], faults: [.disk(self.nodes[0])]))

        #expect(supervisor.place == self.nodes[isTied ? 0 : 1])
    }

    @Test func `a fault that has ended restarts no stream`() {
        var supervisor = self.running(RestartPolicy())

        _ = supervisor.step(.avoid([self.nodes[0]: .route(self.nodes[0], address: "db:1")], members: [], faults: []))

        #expect(supervisor.place == self.nodes[0])
    }

    @Test func `the verdict on a lost worker waits for its node`() {
        var losses = MemberLosses()
        losses.release(1)

        let early = losses.verdict(at: 0, timeout: 100)
        losses.end(1, reason: "lost", isNodeLost: true, at: 50)
        let late = losses.verdict(at: 50, timeout: 100)

        #expect(early == nil && late == .memberLost("lost", isNodeLost: true))
    }
}
