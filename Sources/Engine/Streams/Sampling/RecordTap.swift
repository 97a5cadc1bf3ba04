internal import Synchronization
internal import WireFormat

/// A point in a stream at which a bounded number of records is copied while it is watched.
///
/// A subtask checks ``isWatched`` once for each batch. It never waits for a watcher, and skips what does not fit.
///
/// Isolation: any thread.
package final class RecordTap: Sendable {
    private struct Buffer {
        var records: [TappedRecord] = []
        var bytesLeft: Int = 0
    }

    /// The limits of what the subtasks of one process copy between two refills.
    private static let recordLimit: Int = 500
    private static let byteLimit: Int = 256 << 10

    /// The number of records that are copied before the limits are checked again.
    private static let chunkLimit: Int = 16

    /// The number of records that may still be copied, or -1 if the tap is not watched.
    private let room = Atomic<Int>(-1)
    private let skippedCount = Atomic<Int>(0)
    private let buffer = Mutex(Buffer())  // tidy:allow it is locked only for the records of a sample

    package init() {}

    @inline(__always) package var isWatched: Bool { self.room.load(ordering: .relaxed) >= 0 }
    var hasRoom: Bool { self.room.load(ordering: .relaxed) > 0 }

    /// Asks `copy` for the first records of a batch if they fit, and counts the others.
    package func offer(_ count: Int, copy: (Range<Int>) -> [TappedRecord]) {
        guard self.isWatched, count > 0 else { return }
        var (next, copiedCount): (Int, Int) = (0, 0)
        defer { self.skippedCount.wrappingAdd(count - copiedCount, ordering: .relaxed) }
        while next < count, case let room = self.room.load(ordering: .relaxed), room > 0 {
            let end: Int = min(count, next + min(room, Self.chunkLimit))
            let records: [TappedRecord] = copy(next..<end)
            self.buffer.withLock { buffer in
                guard case let room = self.room.load(ordering: .relaxed), room > 0 else { return }
                buffer.records += records.prefix(room)
                copiedCount += min(records.count, room)
                buffer.bytesLeft -= records.reduce(0) { $0 + $1.bytes.count }
                self.room.store(buffer.bytesLeft > 0 ? max(room - records.count, 0) : 0, ordering: .relaxed)
            }
            next = end
        }
    }

    /// Offers the records that a stage has emitted.
    package func offer(_ records: EmittedRecords) {
        self.offer(records.count) { $0.map { TappedRecord(.encoded, records.record($0)) } }
    }

    package func offer(_ records: FormattedRecords) {
        var copies: [TappedRecord] = []
        if self.hasRoom {
            var bytesLeft: Int = Self.byteLimit
            records.forEach { _, _, content, isLine in
                guard copies.count < Self.recordLimit, bytesLeft > 0 else { return }
                copies.append(TappedRecord(isLine ? .json : .encoded, content))
                bytesLeft -= content.count
            }
        }
        self.offer(records.batch.rowCount) { Array(copies[$0.clamped(to: copies.indices)]) }
    }

    /// Starts or continues to watch, and returns the copies and the number of other records since the last call.
    ///
    /// The limits are reset if `refills` is true.
    package func take(refills: Bool) -> (records: [TappedRecord], skippedCount: Int) {
        self.buffer.withLock { buffer in
            if refills || !self.isWatched {
                buffer.bytesLeft = Self.byteLimit
                self.room.store(Self.recordLimit, ordering: .relaxed)
            }
            return (exchange(&buffer.records, with: []), self.skippedCount.exchange(0, ordering: .relaxed))
        }
    }

    package func close() {
        guard self.isWatched else { return }
        self.buffer.withLock { buffer in
            buffer = Buffer()
            self.room.store(-1, ordering: .relaxed)
            self.skippedCount.store(0, ordering: .relaxed)
        }
    }
}
