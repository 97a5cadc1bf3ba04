/// The resource limits of actors.
package enum ActorLimits {
    /// The maximum size in bytes of an encoded state or message.
    package static let valueBytes = DataLimits.valueBytes

    /// The maximum total number of messages, new actors, state copies and output lines in one step.
    package static let effects = 10_000

    /// The maximum total size in bytes of the effects of one step.
    package static let effectBytes = 16 << 20

    /// The maximum total size in bytes of a program's transient actor states on one node.
    ///
    /// The same limit applies separately to their timers.
    package static let transientBytes = 1 << 30

    /// The maximum memory, in bytes, that one node uses to cache a program's large transient actor states in decoded
    /// form.
    static let liveStateBytes = 256 << 20

    /// The maximum total size in bytes of the messages queued to and from transient actors on one node.
    package static let waitingBytes = 256 << 20

    /// The maximum size in bytes of the encoded name of a timer.
    package static let timerNameBytes = 255

    /// The size in bytes at which a batch of messages for another node is considered full.
    package static let batchBytes = 256 << 10
}
