/// The placement of an actor type, which determines how many instances it can have.
package enum ActorPlacement: String, CaseIterable, Sendable {
    /// One instance in the whole cluster.
    case singleton

    /// One instance for each key.
    case keyed

    /// Any number of explicitly spawned instances.
    case anywhere

    /// Whether actors with this placement are durable by default.
    package var isDurable: Bool { self != .anywhere }
}
