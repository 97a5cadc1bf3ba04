package import Engine
package import FluentSyntax
package import WireFormat

/// A summary of an actor type, for use by other programs and by later versions of the same program.
package struct ActorOutline: Hashable, Sendable {
    package let name: String
    package let isExported: Bool

    /// Whether the type is durable.
    ///
    /// This property and `placement` are encoded at the end of the stored program, not in the outline. The oldest
    /// formats omit placements.
    package var isDurable = true
    package var placement: ActorPlacement?
    private let version: Int64
    private let hasUpgrade: Bool

    /// The structural type of the initial state, or an empty string if it cannot be inferred.
    private let shape: String

    package static func all(of actors: CompiledActors, limits: MachineLimits) -> [ActorOutline] {
        var machine = ActorMachine(actors, limits: limits)
        return actors.types.enumerated().map { place, type in
            ActorOutline(
                name: type.name,
                isExported: type.isExported,
                isDurable: type.isDurable,
                placement: type.placement,
                version: type.version,
                hasUpgrade: machine.upgrades(place),
                shape: machine.shape(of: place)
            )
        }
    }

    /// Returns the reason why this type is incompatible with the stored states of an earlier version, or nil if it is
    /// compatible.
    ///
    /// `newestState` returns the highest version among the stored states, or nil if there are none. That version is
    /// lower than the type's version until at least one state has been upgraded.
    package func objection<Failure>(
        toFollowing old: ActorOutline,
        newestState: () throws(Failure) -> Int64?
    ) throws(Failure) -> String? {
        guard let objection = self.objection(toFollowing: old), let version = try newestState() else { return nil }
        let isTakenBack = self.version < old.version && version <= self.version
        return isTakenBack && self.isDurable && self.hasKeys(like: old) ? nil : objection
    }

    private func hasKeys(like old: ActorOutline) -> Bool {
        old.placement == nil || (self.placement == .singleton) == (old.placement == .singleton)
    }

    private func objection(toFollowing old: ActorOutline) -> String? {
        guard old.isDurable else { return nil }
        guard self.hasKeys(like: old) else {
            return
                "\(self.name) has a different :placement than its stored states, which would become unreachable; "
                + "rename the type, or remove the states with 'weir data remove --program'"
        }
        guard self.isDurable else {
            return "\(self.name) is not durable and would lose its stored states; set :durable true, or remove them "
                + "with 'weir data remove --program'"
        }
        let advice =
            "set :version \(old.version &+ 1) and add an :upgrade, or remove the states with 'weir data remove "
            + "--program'"
        guard self.version >= old.version else {
            return "\(self.name) has version \(self.version), but its stored states have version \(old.version); "
                + "\(advice)"
        }
        let isAlike = self.shape == old.shape || self.shape.isEmpty || old.shape.isEmpty
        guard !isAlike, self.version == old.version || !self.hasUpgrade else { return nil }
        let (now, before) = (self.shape.trimmingPrefix("a "), old.shape.trimmingPrefix("a "))
        return "the :state of \(self.name) is a \(now), but its stored states were initialised as a \(before); "
            + "\(advice)"
    }
}

extension ActorOutline {
    package func write(to writer: inout MessageWriter) {
        writer.write(self.name)
        writer.write(self.isExported)
        writer.write(self.version)
        writer.write(self.hasUpgrade)
        writer.write(self.shape)
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        try self.init(
            name: reader.readText(),
            isExported: reader.readFlag(),
            version: reader.read(),
            hasUpgrade: reader.readFlag(),
            shape: reader.readText()
        )
    }
}
