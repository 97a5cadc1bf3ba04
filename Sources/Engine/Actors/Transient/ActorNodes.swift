internal import FluentSyntax

/// The nodes that run the actors of a program.
package struct ActorNodes: Hashable, Sendable {
    /// The IDs of the live nodes, in ascending order.
    package let up: [UInt32]

    /// The node IDs, keyed by the node names that programs use.
    let names: [String: UInt32]

    package init(up: [UInt32], names: [String: UInt32]) { (self.up, self.names) = (up, names) }

    /// Returns the key for a spawned transient actor, or nil if the named node is down or no node is up.
    ///
    /// The key ends with the node ID, so that any node can locate the actor without a lookup.
    func key(_ identifier: String, on name: String?) -> String? {
        guard !self.up.isEmpty else { return nil }
        let drawn = Array(identifier.utf8).withBytes { self.up[Int(ValueCodec.hash($0) % UInt64(self.up.count))] }
        guard let node = name.map({ self.names[$0] }) ?? drawn, self.up.contains(node) else { return nil }
        return "\(identifier)@\(node)"
    }

    /// Returns the node ID at the end of a spawned actor's key.
    @inline(__always)
    static func node(in key: Bytes) -> UInt32? {
        var (position, node, factor) = (key.count - 1, 0, 1)
        while position > 0, factor <= 1_000_000_000, key[position] &- UInt8(ascii: "0") < 10 {
            node += factor * Int(key[position] &- UInt8(ascii: "0"))
            (position, factor) = (position - 1, factor * 10)
        }
        return position > 0 && key[position] == UInt8(ascii: "@") ? UInt32(exactly: node) : nil
    }
}

/// One node's view of where transient actors are placed.
package struct TransientPlacement: Hashable, Sendable {
    package let itself: UInt32

    /// The nodes of the cluster, or nil for a standalone process.
    package let nodes: ActorNodes?

    /// The node that owns each partition of the keyed actors.
    ///
    /// The array is empty if this node has lost contact with the cluster.
    private let owners: [UInt32]

    /// The placement for a process that runs all actors.
    package static let alone = TransientPlacement(itself: 1, nodes: nil, owners: [1])

    package init(itself: UInt32, nodes: ActorNodes?, owners: [UInt32]) {
        (self.itself, self.nodes, self.owners) = (itself, nodes, owners)
    }

    /// The placement that a node uses while key ownership is unknown.
    package static let unknown = TransientPlacement(itself: 0, nodes: ActorNodes(up: [], names: [:]), owners: [])

    package func hasKeys(like other: TransientPlacement) -> Bool { self.owners == other.owners }

    /// Returns the node that hosts an actor, or nil if that node is down.
    package func node(of actor: TransientID, _ types: [ActorType]) -> UInt32? {
        actor.withName { self.node(of: $0, isSpawned: types[actor.type].placement == .anywhere) }
    }

    @inline(__always)
    func node(of name: ActorName, isSpawned: Bool) -> UInt32? {
        if self.nodes == nil { return self.itself }
        if isSpawned, let node = ActorNodes.node(in: name.key) {
            return node == self.itself || self.nodes?.up.contains(node) == true ? node : nil
        }
        return self.owners.isEmpty ? nil : self.owners[(Int(name.hash >> 16) &* self.owners.count) >> 16]
    }
}
