/// The size limits of the transactional store.
package enum DataLimits {
    /// The maximum size of an encoded value: an entry, an actor's state or a message.
    package static let valueBytes = 1 << 20

    /// The maximum size of an encoded key.
    package static let keyBytes = 4 << 10

    /// The maximum number of entries that may be read in one transaction, or while an actor handles one message.
    ///
    /// The same limit applies separately to writes.
    package static let entries = 1_000

    /// The maximum total size of the values that one transaction writes.
    package static let writtenBytes = 8 << 20
}
