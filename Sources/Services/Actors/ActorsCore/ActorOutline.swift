package import Engine
package import FluentSyntax
package import WireFormat

/// What other programs, and later versions of its own, need to know of a type of actors.
package struct ActorOutline: Hashable, Sendable {
    package let name: String
    package let isExported: Bool

    /// Not among its bytes, but behind those of its program; the first of these had no placements.
    package var isDurable = true
    package var placement: ActorPlacement?
    private let version: Int64
    private let hasUpgrade: Bool

    /// Of its first state; empty where that says nothing.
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

    /// Why it can't go on with the states of an earlier one; nil where it can.
    ///
    /// `newestState`: The highest version among those, which is lower than the type's until one was upgraded; nil without any.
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
                "\(self.name) has another :placement than its states, and nobody would reach them; give the type another "
                + "name, or remove them with 'weir data remove --program'"
        }
        guard self.isDurable else {
            return "\(self.name) isn't durable, and would lose its states; write :durable true, or remove them with "
                + "'weir data remove --program'"
        }
        let advice =
            "write :version \(old.version &+ 1) and an :upgrade, or remove them with 'weir data remove --program'"
        guard self.version >= old.version else {
            return "\(self.name) has version \(self.version), and its states have version \(old.version); \(advice)"
        }
        let isAlike = self.shape == old.shape || self.shape.isEmpty || old.shape.isEmpty
        guard !isAlike, self.version == old.version || !self.hasUpgrade else { return nil }
        let (now, before) = (self.shape.trimmingPrefix("a "), old.shape.trimmingPrefix("a "))
        return "the :state of \(self.name) is a \(now), and its states began as a \(before); \(advice)"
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
