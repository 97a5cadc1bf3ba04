import ClusterCore
import CoreTypes
import SeedKit
import Testing

@Suite struct ClusterFormationTests {
    private static let peers = ["a", "b", "c"]

    private static func round(b: ClusterFormation.Reply? = nil) -> [String: ClusterFormation.Reply] {
        var replies: [String: ClusterFormation.Reply] = [:]
        for peer in self.peers { replies[peer] = .report(.empty(epoch: 0), address: peer, peers: self.peers) }
        if let b { replies["b"] = b }
        return replies
    }

    @Test(arguments: Self.peers)
    func `only the first peer creates a cluster, after two equal rounds`(address: String) {
        var formation = ClusterFormation(address: address, peers: ["c", "a", "b", "a"], epoch: 0)
        let restarted = Self.round(b: .report(.empty(epoch: 1), address: "b", peers: Self.peers))

        let creates = [Self.round(), restarted, restarted].map { formation.decide($0) == .create }

        #expect(creates == [false, false, address == "a"])
    }

    @Test(arguments: [
        ClusterFormation.Reply.failure("timeout"), .report(.joining, address: "b", peers: Self.peers),
        .report(.empty(epoch: 0), address: "c", peers: Self.peers),
        .report(.empty(epoch: 0), address: "b", peers: ["b"]), .report(.member, address: "b", peers: []),
    ])
    func `one peer that is not known to be empty prevents a new cluster`(reply: ClusterFormation.Reply) {
        var formation = ClusterFormation(address: "a", peers: Self.peers, epoch: 0)

        let decisions = (0..<3).map { _ in formation.decide(Self.round(b: reply)) }

        #expect(!decisions.contains(.create))
    }

    @Test func `a process whose name leads to another process creates no cluster`() {
        var formation = ClusterFormation(address: "a", peers: Self.peers, epoch: 7)

        let decision = formation.decide(Self.round())

        #expect(decision == .wait(reason: "a: another process has this address"))
    }

    @Test func `two clusters never coexist, and all nodes join one after the faults end`() {
        for seed in Seeds.first(150) {
            var world = FormationWorld(seed: seed)

            var most = 0
            for _ in 0..<1_500 {
                world.step(hasFaults: true)
                most = max(most, world.clusters.count)
            }
            for _ in 0..<5_000 where world.disks.contains(nil) { world.step(hasFaults: false) }

            #expect(most <= 1, "seed \(seed)")
            #expect(world.clusters.count == 1 && !world.disks.contains(nil), "seed \(seed)")
        }
    }
}

/// Peers whose probes, join requests and replies interleave with partitions, restarts, wrong DNS and lost disks.
private struct FormationWorld {
    private enum Phase {
        case probing([String: ClusterFormation.Reply])
        case requesting(from: Int)
        case admitted(cluster: Int)
    }

    /// The cluster that each node has stored.
    private(set) var disks: [Int?]
    private var processes: [(core: ClusterFormation, phase: Phase)] = []
    private var records: [Int?]
    private var isolated: Int?
    private var running = 0
    private var createdCount = 0
    private var random: SplitMix64
    private let names: [String]

    init(seed: UInt64) {
        self.random = SplitMix64(seed: seed)
        let names = (0..<[2, 3, 3, 3, 5][Int(seed % 5)]).map { String($0) }
        self.names = names
        self.disks = names.map { _ in nil }
        self.records = names.map { _ in nil }
        for node in names.indices {
            let process = self.makeProcess(node)
            self.processes.append(process)
        }
    }

    var clusters: Set<Int> { Set(self.disks.compactMap(\.self)) }

    private mutating func makeProcess(_ node: Int) -> (core: ClusterFormation, phase: Phase) {
        (ClusterFormation(address: self.names[node], peers: self.names, epoch: self.random.next()), .probing([:]))
    }

    mutating func step(hasFaults: Bool) {
        let (node, other) = (self.random.next(in: self.names.indices), self.random.next(in: self.names.indices))
        switch self.random.next(in: (hasFaults ? 0 : 10)..<100) {
        case 0: self.isolated = node
        case 1: self.records[node] = node == other ? nil : other
        case 2: self.processes[node] = self.makeProcess(node)
        case 3..<10 where self.disks[node] != nil:
            self.disks[node] = nil
            self.processes[node] = self.makeProcess(node)
        case 10..<14: (self.isolated, self.records) = (nil, self.names.indices.map { $0 })
        // A node runs for several steps, so that others are suspended in the middle of a round.
        case 14..<34: self.running = node
        default: if self.disks[self.running] == nil { self.advance(self.running, hasFaults: hasFaults) }
        }
    }

    private func reach(_ name: Int, from node: Int) -> Int? {
        guard let target = self.records[name] else { return nil }
        return (self.isolated == node) == (self.isolated == target) ? target : nil
    }

    private mutating func advance(_ node: Int, hasFaults: Bool) {
        var next = Phase.probing([:])
        switch self.processes[node].phase {
        case .probing(var replies) where replies.count < self.names.count:
            let open = self.names.indices.filter { replies[self.names[$0]] == nil }
            let name = open[self.random.next(in: open.indices)]
            replies[self.names[name]] = .failure("unreachable")
            if let target = self.reach(name, from: node) {
                let state = self.disks[target] == nil ? self.processes[target].core.state : .member
                replies[self.names[name]] = .report(state, address: self.names[target], peers: self.names)
            }
            next = .probing(replies)
        case .probing(let replies):
            switch self.processes[node].core.decide(replies) {
            case .create:
                self.createdCount += 1
                self.disks[node] = self.createdCount
            case .join(let member): next = .requesting(from: Int(member) ?? 0)
            case .wait: break
            }
        case .requesting(let name):
            let isLost = hasFaults && self.random.next(in: 0..<4) == 0
            if !isLost, let target = self.reach(name, from: node), let cluster = self.disks[target] {
                next = .admitted(cluster: cluster)
            } else {
                self.processes[node].core.joinFailed()
            }
        case .admitted(let cluster): self.disks[node] = cluster
        }
        self.processes[node].phase = next
    }
}
