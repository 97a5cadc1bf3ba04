package import Engine

extension ActorTurn {
    /// The writes to eventually consistent data, which are applied after the turn has committed.
    package var eventualWrites: [EventualWrite] { self.work?.eventualWrites ?? [] }
}
