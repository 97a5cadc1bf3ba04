package import FluentSyntax

/// A location in the transactional store.
package enum DataPlace: Hashable, Sendable {
    /// An entry of a map, identified by the canonical encoding of its key.
    case entry(map: String, key: [UInt8])
    case queue(String)

    /// The dead-letter queue for items that exceeded their maximum number of delivery attempts.
    case failures(queue: String)
    case lock(String)

    package init(queue: DataReference) {
        self = queue.hasFailures ? .failures(queue: queue.name) : .queue(queue.name)
    }
}

/// The value and version stored at a location.
package struct DataRow: Hashable, Sendable {
    /// The value as encoded by ``ValueCodec``.
    package let value: [UInt8]

    /// The version, which changes with every write.
    package let version: UInt64

    package init(value: [UInt8], version: UInt64) {
        self.value = value
        self.version = version
    }
}

/// An item in a queue.
package struct DataItem: Hashable, Sendable {
    /// The item's sequence number, which starts at 1 and increases.
    package let number: UInt64

    /// The content as encoded by ``ValueCodec``.
    package let content: [UInt8]

    /// The number of times that the item has been delivered.
    package let attempt: UInt16

    package init(number: UInt64, content: [UInt8], attempt: UInt16) {
        self.number = number
        self.content = content
        self.attempt = attempt
    }
}

/// A read-only view of the transactional store.
///
/// Reads may be slightly stale, so they are validated at commit.
package protocol DataSource: Sendable {
    /// The eventually consistent data of the same node, or nil if there is none, as in a simulation.
    var eventual: (any EventualStore)? { get }

    func row(at place: DataPlace) throws(EvaluationError.Code) -> DataRow?

    /// Returns the first unleased item whose sequence number is greater than `number`.
    func firstItem(of queue: DataPlace, after number: UInt64) throws(EvaluationError.Code) -> DataItem?

    /// Returns whether the lease from the given delivery attempt may still be held.
    ///
    /// False means that another consumer has definitely leased or completed the item.
    func mayHold(
        _ number: UInt64,
        attempt: UInt16,
        of queue: DataPlace
    ) throws(EvaluationError.Code) -> Bool
}

extension DataSource {
    package var eventual: (any EventualStore)? { nil }
}
