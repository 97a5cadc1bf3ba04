package import DataCore
package import Engine

/// The keys under which the ``DataStore`` stores an actor's data.
///
/// The state and the mailbox share one key.
extension ActorAddress {
    private static let spacePrefix = KeySpace.actors.rawValue

    /// The actor's key in the store, or nil if the program name, the type name or the key is too long.
    package var dataKey: DataKey? {
        DataKey(Self.space(of: self.program), Array(self.type.utf8) + [0] + (self.key ?? []))
    }

    package static func space(of program: String) -> String { self.spacePrefix + program }

    /// Returns the key space that records explicit assignments of actors to nodes.
    ///
    /// Actors without an assignment are placed automatically.
    package static func placeSpace(of program: String) -> String { KeySpace.actorPlacements.name(of: program) }

    /// Returns the key space in which `distribute-state` stores values.
    package static func copySpace(of program: String) -> String { KeySpace.actorCopies.name(of: program) }

    /// Returns the operations that create an actor and, if a node is named, place it on that node.
    package static func operations(of spawn: ActorSpawn) -> [DataTransaction.Operation]? {
        guard let key = spawn.address.dataKey else { return nil }
        let message = DataTransaction.Operation.append(key, MailboxMessage.spawn(spawn.state).encoded, milliseconds: 0)
        guard spawn.isDurable, let node = spawn.node,
            let place = DataKey(Self.placeSpace(of: spawn.address.program), key.key)
        else {
            return [message]
        }
        return [.set(place, Array(node.utf8), milliseconds: nil), message]
    }

    /// Returns the name of the program that owns the given actor key space, or nil if it is not an actor key space.
    package static func program(ofSpace space: String) -> String? {
        space.hasPrefix(self.spacePrefix) ? String(space.dropFirst(self.spacePrefix.count)) : nil
    }

    /// Decodes an actor address from a store key, or returns nil if the key does not belong to an actor.
    package init?(_ key: DataKey) {
        let space = key.space
        guard space.hasPrefix(Self.spacePrefix), let end = key.key.firstIndex(of: 0) else { return nil }
        let rest = key.key[(end + 1)...]
        self.init(
            program: String(space.dropFirst(Self.spacePrefix.count)),
            type: String(decoding: key.key[..<end], as: UTF8.self),
            key: rest.isEmpty ? nil : Array(rest)
        )
    }
}

extension ActorRequest {
    package static let space = KeySpace.replies.rawValue

    /// The retention time of an uncollected reply, which is one day.
    static let replyMilliseconds: Int64 = 86_400_000

    /// The key of the row from which the caller reads the reply.
    package var replyKey: DataKey {
        let bytes = [self.client, self.number].flatMap { number in
            (0..<8).map { UInt8(truncatingIfNeeded: number >> Int64(8 * $0)) }
        }
        guard let key = DataKey(Self.space, bytes) else { preconditionFailure("sixteen bytes are always a valid key") }
        return key
    }
}
