internal import WireFormat

/// A stream's lease on the items of a queue that it has read, which hides them from other consumers.
///
/// It is a row with a deadline, whose value is the number of the last such item.
package enum QueueClaim {
    /// The time after which the items of a stream that has failed become available again.
    package static let leaseMilliseconds: Int64 = 30_000

    /// Returns the operation that replaces the claim on a queue, or nil if its name is too long.
    package static func operation(on queue: DataKey, through number: UInt64) -> DataTransaction.Operation? {
        var writer = MessageWriter()
        writer.write(number)
        return self.key(of: queue).map { .set($0, writer.bytes, milliseconds: self.leaseMilliseconds) }
    }

    package static func key(of queue: DataKey) -> DataKey? {
        DataKey(KeySpace.queueClaims.rawValue, queue.space.utf8)
    }
}

extension DataStore {
    /// Returns the number of the last item that a stream has claimed, or 0.
    func lastClaimed(in queue: DataKey) -> UInt64 {
        guard KeySpace.queue.contains(queue.space), self.bytes[KeySpace.queueClaims.rawValue, default: 0] > 0,
            let row = QueueClaim.key(of: queue).flatMap({ self[$0] })
        else { return 0 }
        var reader = MessageReader(row.value)
        return (try? reader.read(UInt64.self)) ?? 0
    }

    /// Returns the first item after the given number that is neither leased nor claimed.
    package func firstItem(of queue: DataKey, after number: UInt64 = 0) -> QueueItem? {
        self.items(of: queue, after: max(number, self.lastClaimed(in: queue)), limit: 1).first
    }
}
