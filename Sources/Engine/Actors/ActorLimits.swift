/// What actors may take.
package enum ActorLimits {
    /// Bytes of an encoded state or message.
    package static let valueBytes = DataLimits.valueBytes

    /// Messages, new actors, copies and lines of one step together.
    package static let effects = 10_000

    /// Bytes of these together.
    package static let effectBytes = 16 << 20

    /// Bytes of the states of a program's actors that aren't durable, on one node; their timers may take as much.
    package static let transientBytes = 1 << 30

    /// Bytes of the messages that such actors have sent, or are to get, on one node.
    package static let waitingBytes = 256 << 20

    /// Bytes of the encoded name of a timer.
    package static let timerNameBytes = 255

    /// Bytes after which a batch for another node takes no further letter.
    package static let batchBytes = 256 << 10
}
