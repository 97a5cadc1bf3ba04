/// What exact data may take.
package enum DataLimits {
    /// Bytes of an encoded value: of an entry, an actor's state, a message.
    package static let valueBytes = 1 << 20

    /// Bytes of an encoded key.
    package static let keyBytes = 4 << 10

    /// Entries that one transaction, or one message to an actor, may read, and as many that it may change.
    package static let entries = 1_000

    /// Bytes of all that it writes.
    package static let writtenBytes = 8 << 20
}
