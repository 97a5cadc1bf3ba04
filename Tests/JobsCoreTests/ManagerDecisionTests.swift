import CoreTypes
import Testing

@testable import JobsCore

@Suite struct ManagerDecisionTests {
    private static let nodes = [1, 2, 3].map { ReplicaID(node: $0) }

    @Test(arguments: [([true, true, false], true), ([false, false, false], false), ([false, true, true], false)])
    func `a batch job is repeated only if a node other than its manager lacks a route`(routes: [Bool], moves: Bool) {
        var fitness = NodeFitness(manager: Self.nodes[0])
        var probes: [ReplicaID: NodeProbe] = [:]
        for (node, isReached) in zip(Self.nodes, routes) {
            probes[node, default: NodeProbe()].routes["db:1"] = isReached
        }

        fitness.noteRoutes(probes, at: 0)

        #expect(fitness.escapable(addresses: ["db:1"]) == (moves ? [.route(Self.nodes[2], address: "db:1")] : []))
        #expect(fitness.escapable(addresses: []).isEmpty)
    }

    @Test func `a manager with a full disk passes a batch job to a voter that is not drained`() {
        var fitness = NodeFitness(manager: Self.nodes[0])
        fitness.drained = [2]

        fitness.noteDisks([Self.nodes[0]: NodeProbe(canWrite: false), Self.nodes[2]: NodeProbe(canWrite: true)], at: 0)

        #expect(fitness.succession(addresses: [], voters: Self.nodes)?.node == Self.nodes[2])
    }

    @Test func `a program that has moved occupies a slot only on its new node`() {
        let slots = Dictionary(uniqueKeysWithValues: Self.nodes.map { ($0, 2) })

        let free = FreeSlots(
            slots: slots,
            capacities: [:],
            workers: [7: [Self.nodes[0], Self.nodes[1]]],
            own: [7: Self.nodes[2]]
        )

        #expect(Self.nodes.map { free.counts[$0] } == [2, 1, 1])
    }

    @Test func `a recurring step is due once in each interval`() {
        var step = Recurrence(every: .seconds(2))

        let due = [0, 1, 3, 4, 5].map { (second: Int) in step.isDue(at: .seconds(second)) }

        #expect(due == [true, false, true, false, true])
    }
}
