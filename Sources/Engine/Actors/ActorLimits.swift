/// The resource limits of actors.
package enum ActorLimits {
    /// The maximum size in bytes of an encoded state or message.
    package static let valueBytes = DataLimits.valueBytes

    /// The maximum total number of messages, new actors, state copies and output lines in one step.
    package static let effects = 10_000

    /// The maximum total size in bytes of the effects of one step.
    package static let effectBytes = 16 << 20

    /// The maximum size in bytes of the states of a program's transient actors on one node.
    ///
    /// Their timers may use the same amount.
    package static let transientBytes = 1 << 30

    /// The maximum size in bytes of the outgoing and incoming messages of transient actors on one node.
    package static let waitingBytes = 256 << 20

    /// The maximum size in bytes of the encoded name of a timer.
    package static let timerNameBytes = 255

    /// The size in bytes at which a batch for another node accepts no more messages.
    package static let batchBytes = 256 << 10
}
