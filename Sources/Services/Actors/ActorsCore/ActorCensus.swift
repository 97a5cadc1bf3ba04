package import DataCore
internal import Engine

/// Counts of actors and their pending messages, by program and actor type.
package struct ActorCensus: Hashable, Sendable {
    package struct Count: Hashable, Sendable {
        package let program: String
        package let type: String

        /// The number of actors that have a state.
        package var actorCount = 0

        /// The number of messages waiting in the actors' mailboxes.
        package var messageCount = 0

        /// The number of durable timer messages that have not fired.
        package var delayedCount = 0

        /// The number of dead letters still retained for actors of this type.
        package var deadLetterCount = 0
    }

    /// The counts, sorted by program and type.
    package let counts: [Count]

    /// Counts actors with a full scan, which is slow if there are many.
    ///
    /// `transients` holds the counts for the transient actors in the nodes' memory.
    package init(_ store: DataStore, transients: [Count] = []) {
        let programs = store.bytes.keys.compactMap { ActorAddress.program(ofSpace: $0) } + transients.map(\.program)
        self.counts = Set(programs).sorted().flatMap { Self.counts(of: $0, in: store, transients) }
    }

    private static func counts(of program: String, in store: DataStore, _ transients: [Count]) -> [Count] {
        let space = ActorAddress.space(of: program)
        var counts: [String: Count] = [:]
        func count(_ type: String, _ change: (inout Count) -> Void) {
            change(&counts[type, default: Count(program: program, type: type)])
        }
        for part in transients where part.program == program {
            count(part.type) { $0.actorCount += part.actorCount }
            count(part.type) { $0.messageCount += part.messageCount }
        }
        for key in store.keys(in: space, prefix: []) {
            if let type = ActorAddress(key)?.type { count(type) { $0.actorCount += 1 } }
        }
        for (mailbox, extent) in store.extents(in: space) {
            guard let type = ActorAddress(mailbox)?.type else { continue }
            count(type) { $0.messageCount += extent.waitingCount }
            count(type) { $0.delayedCount += extent.delayedCount }
        }
        for key in store.keys(in: DeadLetter.space(of: program), prefix: []) {
            let message = store[key].flatMap { DeadLetter($0.value) }
            if let message { count(message.actor.type) { $0.deadLetterCount += 1 } }
        }
        return counts.values.sorted { $0.type < $1.type }
    }
}
