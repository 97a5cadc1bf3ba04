package import FluentSyntax

/// A place among exact data.
package enum DataPlace: Hashable, Sendable {
    /// An entry of a map, by the canonical encoding of its key.
    case entry(map: String, key: [UInt8])
    case queue(String)

    /// The queue of what was given out too often.
    case failures(queue: String)
    case lock(String)

    package init(queue: DataReference) {
        self = queue.hasFailures ? .failures(queue: queue.name) : .queue(queue.name)
    }
}

/// What is in a place.
package struct DataRow: Hashable, Sendable {
    /// Bytes of ``ValueCodec``.
    package let value: [UInt8]

    /// Another one after each change.
    package let version: UInt64

    package init(value: [UInt8], version: UInt64) {
        self.value = value
        self.version = version
    }
}

/// What lies in a queue.
package struct DataItem: Hashable, Sendable {
    /// Grows from item to item, from 1.
    package let number: UInt64

    /// Bytes of ``ValueCodec``.
    package let content: [UInt8]

    /// How often it was given out.
    package let attempt: UInt16

    package init(number: UInt64, content: [UInt8], attempt: UInt16) {
        self.number = number
        self.content = content
        self.attempt = attempt
    }
}

/// Where functions read exact data: as they are, or were a moment ago.
///
/// Whoever commits checks what was read.
package protocol DataSource: Sendable {
    /// The eventually consistent data of the same node; nil if there is none, as in a simulation.
    var eventual: (any EventualStore)? { get }

    func row(at place: DataPlace) throws(EvaluationError.Code) -> DataRow?

    /// The first item behind a number that nobody holds.
    func firstItem(of queue: DataPlace, after number: UInt64) throws(EvaluationError.Code) -> DataItem?

    /// False where others surely have an item that was given out with this attempt, or have done it.
    func mayHold(
        _ number: UInt64,
        attempt: UInt16,
        of queue: DataPlace
    ) throws(EvaluationError.Code) -> Bool
}

extension DataSource {
    package var eventual: (any EventualStore)? { nil }
}
