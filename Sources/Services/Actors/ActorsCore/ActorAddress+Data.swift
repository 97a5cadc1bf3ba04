package import DataCore
package import Engine

/// Where the ``DataStore`` keeps what belongs to an actor: its state and its mailbox have one key.
extension ActorAddress {
    private static let spacePrefix = KeySpace.actors.rawValue

    /// Nil where the names of the program and the type, or the key, are too long.
    package var dataKey: DataKey? {
        DataKey(Self.space(of: self.program), Array(self.type.utf8) + [0] + (self.key ?? []))
    }

    package static func space(of program: String) -> String { self.spacePrefix + program }

    /// Where the names of nodes are that were chosen for actors; the others go where there is room.
    package static func placeSpace(of program: String) -> String { KeySpace.actorPlacements.name(of: program) }

    /// Where `distribute-state` keeps values.
    package static func copySpace(of program: String) -> String { KeySpace.actorCopies.name(of: program) }

    /// What it takes for an actor to be there, and to be on a node if one is named.
    package static func operations(of spawn: ActorSpawn) -> [DataTransaction.Operation]? {
        guard let key = spawn.address.dataKey else { return nil }
        let letter = DataTransaction.Operation.append(key, Letter.spawn(spawn.state).encoded, milliseconds: 0)
        guard spawn.isDurable, let node = spawn.node,
            let place = DataKey(Self.placeSpace(of: spawn.address.program), key.key)
        else {
            return [letter]
        }
        return [.set(place, Array(node.utf8), milliseconds: nil), letter]
    }

    /// Nil for a space that isn't of actors.
    package static func program(ofSpace space: String) -> String? {
        space.hasPrefix(self.spacePrefix) ? String(space.dropFirst(self.spacePrefix.count)) : nil
    }

    /// Nil for a key that isn't an actor's.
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

extension ActorQuestion {
    package static let space = KeySpace.replies.rawValue

    /// For so long an answer is kept that nobody takes: a day.
    static let answerMilliseconds: Int64 = 86_400_000

    /// The row in which whoever asked finds the answer.
    package var answerKey: DataKey {
        let bytes = [self.client, self.number].flatMap { number in
            (0..<8).map { UInt8(truncatingIfNeeded: number >> Int64(8 * $0)) }
        }
        guard let key = DataKey(Self.space, bytes) else { preconditionFailure("sixteen bytes are a key") }
        return key
    }
}
