import CoreTypes
import Testing

@testable import JobsCore

@Suite struct NodeFitnessTests {
    private let nodes: [ReplicaID] = (1...3).map { ReplicaID(node: $0) }
    private var fitness = NodeFitness(manager: ReplicaID(node: 1))
    private var now: Int64 = 0

    private mutating func probe(times: Int = 3, _ change: (UInt32, inout NodeProbe?) -> Void = { _, _ in }) {
        var probes: [ReplicaID: NodeProbe] = [:]
        for node in self.nodes {
            probes[node] = NodeProbe(canWrite: true)
            change(node.node, &probes[node])
        }
        for _ in 0..<times {
            self.fitness.note(probes, of: self.nodes, from: self.now, to: self.now + 2_000)
            self.now += 2_000
        }
    }

    private var avoided: [UInt32] { self.fitness.avoided(among: self.nodes).keys.map(\.node).sorted() }

    @Test mutating func `no node is blamed if all fail alike`() {
        self.probe { _, probe in
            probe?.canWrite = false
            probe?.routes["broker:1"] = false
        }

        #expect(self.fitness.watched.isEmpty)
    }

    @Test mutating func `a lost route concerns only the jobs that use it`() {
        self.probe { $1?.routes["broker:1"] = $0 != 2 }

        #expect(self.avoided.isEmpty)
        #expect(Array(self.fitness.avoided(among: self.nodes, addresses: ["broker:1"]).keys) == [self.nodes[1]])
    }

    @Test mutating func `one missing reply is not a fault`() {
        self.probe(times: 1) { if $0 == 3 { $1 = nil } }

        #expect(self.avoided.isEmpty)
    }

    @Test mutating func `a job keeps its home at one end of a broken link`() {
        self.probe { if $0 == 2 { $1?.silentPeers = [3] } }

        #expect(self.avoided == [3])
        #expect(Array(self.fitness.avoided(among: self.nodes, home: self.nodes[2]).keys) == [self.nodes[1]])
    }

    @Test mutating func `a fault that returns is avoided for twice as long`() {
        for probeCount in [15, 30] {
            self.probe { $1?.canWrite = $0 != 2 }
            self.probe(times: probeCount - 1)
            #expect(self.avoided == [2])
            self.probe(times: 1)
            #expect(self.avoided.isEmpty)
        }
    }

    @Test mutating func `drained nodes are used if all others are faulty`() {
        self.fitness.drained = [1, 3]
        self.probe { $1?.canWrite = $0 != 2 }

        #expect(self.avoided == [2])
    }

    @Test func `a snapshot of the catalog keeps the drained nodes`() throws {
        var (catalog, copy) = (JobCatalog(), JobCatalog())
        for command: JobCommand in [.drain(node: 2, true), .drain(node: 3, true), .drain(node: 2, false)] {
            _ = try catalog.apply(command.encoded, at: .init(rawValue: 1))
        }

        let isRestored = copy.restore(try #require(catalog.part(0))[...])

        #expect(isRestored && copy.drained == [3])
    }
}
