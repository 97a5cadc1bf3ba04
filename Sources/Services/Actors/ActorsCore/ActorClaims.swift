package import DataCore
internal import Engine

/// The types of the stored actors, which reveal that a program or a type has been renamed.
package struct ActorClaims: Sendable {
    private let program: String
    private let stored: [ActorCensus.Count]

    package init(of program: String, in store: DataStore) {
        (self.program, self.stored) = (program, ActorCensus(store).counts.filter { $0.actorCount > 0 })
    }

    /// Returns why a durable type without states must not start empty, or nil if no stored state can be meant for it.
    ///
    /// `claimed` has the names of all the program's definitions, including those that have not been evaluated yet.
    package func problem(starting durable: [String], claimed: Set<String>) -> String? {
        let own = self.stored.filter { $0.program == self.program }.map(\.type)
        let empty = durable.filter { !own.contains($0) }
        guard let new = empty.first else { return nil }
        if let old = own.first(where: { !claimed.contains($0) && !durable.contains($0) }) {
            return "the store has actors of the type \(old), which \(self.program) no longer defines, and none of "
                + "the type \(new); restore the name"
        }
        guard own.isEmpty, let other = self.stored.first(where: { empty.contains($0.type) }) else { return nil }
        return "the stored actors of the type \(other.type) belong to \(other.program), not to \(self.program); "
            + "restore the name of the file"
    }
}
