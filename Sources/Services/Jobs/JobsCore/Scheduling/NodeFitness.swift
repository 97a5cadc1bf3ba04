package import CoreTypes

/// A reason to keep work off a node that is up.
package enum NodeFault: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The node does not respond to the manager, although other nodes reach it.
    case silent(ReplicaID, manager: ReplicaID)
    case disk(ReplicaID)
    /// The node cannot connect to an external system that another node reaches.
    case route(ReplicaID, address: String)
    /// Two nodes, in ascending order, do not reach each other.
    case link(ReplicaID, ReplicaID)
    case drained(ReplicaID)

    package var nodes: [ReplicaID] {
        switch self {
        case .silent(let node, _), .disk(let node), .route(let node, _), .drained(let node): [node]
        case .link(let first, let second): [first, second]
        }
    }

    package var description: String {
        switch self {
        case .silent(let second, let first), .link(let first, let second):
            "the link between nodes \(min(first, second).node) and \(max(first, second).node) is broken"
        case .disk(let node): "the disk of node \(node.node) is full or cannot be written"
        case .route(let node, let address): "node \(node.node) cannot reach \(address)"
        case .drained(let node): "node \(node.node) is drained"
        }
    }
}

/// The result of a node's test of its disk and its connections.
package struct NodeProbe: Hashable, Sendable, Codable {
    /// Whether the node could write a file, or nil if it runs a release without probes.
    package var canWrite: Bool?
    package var silentPeers: Set<UInt32> = []

    /// Whether the node could connect to each address.
    package var routes: [String: Bool] = [:]

    package init(canWrite: Bool? = nil) { self.canWrite = canWrite }
}

/// The times, in milliseconds, after which a node that is up is considered unusable.
package struct ProbeTimeouts: Sendable {
    package var interval: Int64 = 2_000

    /// The timeout for a node's connection to a peer or an external system.
    package var connection: Int64 = 2_000

    /// The timeout for a node's whole probe.
    package var reply: Int64 { self.connection * 3 / 2 }

    /// The time for which every probe of a link or a route must fail.
    package var confirmation: Int64 { self.connection * 5 / 2 }

    /// The time for which a restart waits to learn whether a worker was lost with its node.
    package var verdict: Int64 { self.connection * 8 }

    package init(scale: Int = 1) { self.connection *= Int64(scale) }
}

/// The pure decision which nodes the jobs of one manager avoid.
///
/// A node is blamed only for a test that another node passes. Times are monotonic milliseconds.
package struct NodeFitness: Sendable {
    private struct Record {
        /// The start of the first of the consecutive probes that have failed.
        var failingSince: Int64?
        var isActive = false
        var count = 0
        var avoidedUntil = Int64.min
    }

    private let manager: ReplicaID
    private let timeouts: ProbeTimeouts
    private var records: [NodeFault: Record] = [:]
    private var now: Int64 = 0
    package var drained: Set<UInt32> = []

    package init(manager: ReplicaID, timeouts: ProbeTimeouts = ProbeTimeouts()) {
        (self.manager, self.timeouts) = (manager, timeouts)
    }

    /// The faults that the last probe has confirmed.
    package var active: [NodeFault] { self.records.filter(\.value.isActive).keys.sorted() }

    /// The faults that have ended, but whose nodes are still avoided.
    package var recent: [NodeFault] {
        self.records.filter { !$1.isActive && $1.avoidedUntil > self.now }.keys.sorted()
    }

    /// The faults that need further probes, even if no job is affected.
    package var watched: [NodeFault] { self.records.filter { $1.failingSince != nil }.keys.sorted() + self.recent }

    /// The nodes that the manager must treat as down.
    package var silent: [ReplicaID] {
        self.active.compactMap { if case .silent(let node, _) = $0 { node } else { nil } }
    }

    package var fullDisks: [ReplicaID] { self.active.compactMap { if case .disk(let node) = $0 { node } else { nil } } }

    /// Forgets the faults of all other nodes, which are down.
    package mutating func keep(_ nodes: [ReplicaID]) {
        self.records = self.records.filter { $0.key.nodes.allSatisfy(nodes.contains) }
    }

    /// Applies the replies to a probe of `nodes` that began at `start`.
    package mutating func note(
        _ probes: [ReplicaID: NodeProbe],
        of nodes: [ReplicaID],
        from start: Int64,
        to now: Int64
    ) {
        var found = Set(Self.diskFaults(in: probes) + Self.routeFaults(in: probes))
        let silent = nodes.filter { probes[$0] == nil }
        // A manager that hears from none of several nodes is probably overloaded itself.
        if !silent.contains(self.manager), silent.count == 1 || probes.keys.contains(where: { $0 != self.manager }) {
            found.formUnion(silent.map { .silent($0, manager: self.manager) })
        }
        for (node, probe) in probes {
            for peer in probes.keys where peer != node && probe.silentPeers.contains(peer.node) {
                found.insert(.link(min(node, peer), max(node, peer)))
            }
        }
        self.now = now
        for (fault, record) in self.records where !found.contains(fault) {
            let isForgotten = record.avoidedUntil < now - RestartBudget.node.pauseMaximum
            self.records[fault] = isForgotten ? nil : Record(count: record.count, avoidedUntil: record.avoidedUntil)
        }
        for fault in found {
            let since = self.records[fault]?.failingSince
            self.records[fault, default: Record()].failingSince = since ?? start
            if let since, now - since >= self.timeouts.confirmation { self.confirm(fault) }
        }
        self.noteDisks(probes, at: now)
    }

    /// Applies only the tests of the disks, which need no confirmation, because they do not depend on a timeout.
    package mutating func noteDisks(_ probes: [ReplicaID: NodeProbe], at now: Int64) {
        self.now = now
        for fault in Self.diskFaults(in: probes) { self.confirm(fault) }
    }

    /// Applies the tests of the routes after an attempt has failed with an outage, which is their confirmation.
    package mutating func noteRoutes(_ probes: [ReplicaID: NodeProbe], at now: Int64) {
        self.now = now
        for fault in Self.routeFaults(in: probes) { self.confirm(fault) }
    }

    /// The confirmed faults that another attempt of a batch job with the given external systems would escape.
    ///
    /// The manager's own route is not among them, because it lists the input and commits the output.
    package func escapable(addresses: [String]) -> [NodeFault] {
        self.active.filter { fault in
            switch fault {
            case .disk: true
            case .route(let node, let address): node != self.manager && addresses.contains(address)
            case .silent, .link, .drained: false
            }
        }
    }

    /// Returns the manager's own full disk or lost route to one of `addresses`, and a voter that can replace it.
    package func succession(addresses: [String], voters: [ReplicaID]) -> (fault: NodeFault, node: ReplicaID)? {
        let faulty = self.active.flatMap(\.nodes)
        let own: [NodeFault] = [.disk(self.manager)] + addresses.map { .route(self.manager, address: $0) }
        guard let fault = own.first(where: self.active.contains),
            let node = voters.first(where: { !faulty.contains($0) && !self.drained.contains($0.node) })
        else { return nil }
        return (fault, node)
    }

    private static func routeFaults(in probes: [ReplicaID: NodeProbe]) -> [NodeFault] {
        let reached = Set(probes.values.flatMap { $0.routes.filter(\.value).keys })
        return probes.flatMap { node, probe in
            reached.filter { probe.routes[$0] == false }.map { NodeFault.route(node, address: $0) }
        }
    }

    private static func diskFaults(in probes: [ReplicaID: NodeProbe]) -> [NodeFault] {
        guard probes.values.contains(where: { $0.canWrite == true }) else { return [] }
        return probes.filter { $1.canWrite == false }.keys.map { .disk($0) }
    }

    private mutating func confirm(_ fault: NodeFault) {
        var record = self.records[fault] ?? Record()
        if !record.isActive { record.count += 1 }
        (record.isActive, record.failingSince) = (true, record.failingSince ?? self.now)
        record.avoidedUntil = self.now + RestartBudget.node.pause(afterFailures: record.count)
        self.records[fault] = record
    }

    /// Returns the nodes that a job avoids, which are never all of `nodes`.
    ///
    /// `addresses` are the job's external systems. A job with several workers avoids the end of a broken link that is
    /// not its `home`. The readers of views and of other nodes' files need all links, so they avoid both ends.
    package func avoided(
        among nodes: [ReplicaID],
        home: ReplicaID? = nil,
        addresses: [String] = [],
        usesLinks: Bool = true,
        needsAllLinks: Bool = false
    ) -> [ReplicaID: NodeFault] {
        var avoided: [ReplicaID: NodeFault] = [:]
        let drains: [NodeFault] = nodes.filter { self.drained.contains($0.node) }.map { .drained($0) }
        for faults in [self.active, drains, self.recent] {
            var wider = avoided
            for fault in faults where fault.nodes.allSatisfy({ nodes.contains($0) && wider[$0] == nil }) {
                switch fault {
                case .route(_, let address) where !addresses.contains(address): break
                case .link(let first, let second) where needsAllLinks && wider.count + 2 < nodes.count:
                    (wider[first], wider[second]) = (fault, fault)
                case .link(let first, let second): if usesLinks { wider[second == home ? first : second] = fault }
                default: wider[fault.nodes[0]] = fault
                }
            }
            for case .silent(let node, let manager) in faults where needsAllLinks && !nodes.contains(node) {
                if wider.count + 1 < nodes.count { wider[manager] = .silent(node, manager: manager) }
            }
            if wider.count < nodes.count { avoided = wider }
        }
        return avoided
    }
}

extension [ReplicaID] {
    /// Returns the nodes that are not avoided, or all nodes if none would remain.
    package func sparing(_ avoided: [ReplicaID: NodeFault]) -> [ReplicaID] {
        let rest = self.filter { avoided[$0] == nil }
        return rest.isEmpty ? self : rest
    }
}

extension [NodeFault] {
    func separate(_ first: ReplicaID, _ second: ReplicaID) -> Bool {
        self.contains(.link(first, second)) || self.contains(.link(second, first))
    }
}

/// What one manager knows about the nodes, by their numbers.
package struct FitnessReport: Codable, Sendable {
    package let isLeader: Bool
    package let drained: Set<UInt32>
    package let silent: [UInt32]
    package var problems: [UInt32: [String]] = [:]
}

extension NodeFitness {
    package func report(isLeader: Bool) -> FitnessReport {
        var report = FitnessReport(isLeader: isLeader, drained: self.drained, silent: self.silent.map(\.node))
        for (faults, suffix) in [(self.active, ""), (self.recent, " (in an earlier probe)")] {
            for fault in faults {
                for node in fault.nodes { report.problems[node.node, default: []].append("\(fault)\(suffix)") }
            }
        }
        return report
    }
}
