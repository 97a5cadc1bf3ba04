internal import FluentSyntax

/// The nodes that run the actors of a program.
package struct ActorNodes: Hashable, Sendable {
    /// Numbers of those that are up, in ascending order.
    package let up: [UInt32]

    /// What programs call them.
    let names: [String: UInt32]

    package init(up: [UInt32], names: [String: UInt32]) { (self.up, self.names) = (up, names) }

    /// The key of a spawned actor that isn't durable: it ends with its node, so that everybody finds it without asking.
    ///
    /// - Returns: Nil where the node isn't up, or none is.
    func key(_ identifier: String, on name: String?) -> String? {
        guard !self.up.isEmpty else { return nil }
        let drawn = Array(identifier.utf8).withBytes { self.up[Int(ValueCodec.hash($0) % UInt64(self.up.count))] }
        guard let node = name.map({ self.names[$0] }) ?? drawn, self.up.contains(node) else { return nil }
        return "\(identifier)@\(node)"
    }

    /// The node with which such a key ends.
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

/// Where the actors are that aren't durable, as one node sees it.
package struct TransientHomes: Hashable, Sendable {
    package let itself: UInt32

    /// Nil for a process that is alone.
    package let nodes: ActorNodes?

    /// The node of each share of the actors that are found by their keys; empty where this one has lost touch.
    private let owners: [UInt32]

    /// Of a process that runs all actors.
    package static let alone = TransientHomes(itself: 1, nodes: nil, owners: [1])

    package init(itself: UInt32, nodes: ActorNodes?, owners: [UInt32]) {
        (self.itself, self.nodes, self.owners) = (itself, nodes, owners)
    }

    /// Of a node that doesn't know who has which keys.
    package static let unknown = TransientHomes(itself: 0, nodes: ActorNodes(up: [], names: [:]), owners: [])

    package func hasKeys(like other: TransientHomes) -> Bool { self.owners == other.owners }

    /// Nil where it is down.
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
