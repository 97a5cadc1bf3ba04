package import WireFormat

/// An element that a subtask sends downstream over an ordered channel.
///
/// Sending an element transfers its ownership to the receiver.
// SAFETY: a batch has one owner at a time, as ``RecordBatch`` requires.
package enum StreamElement: @unchecked Sendable {
    /// The pre-aggregated keyed states of the slice that starts at the given time.
    ///
    /// `merged` is the number of records that the rows represent in addition to one record per row.
    case slice(Int64, RecordBatch, merged: Int = 0)

    /// The pre-aggregated tables of several slices, for a subtask in the same process.
    case tables(ShippedTables)

    /// Individual records; see ``TimedRow``.
    case timed(RecordBatch)
    /// A batch of rows on an external edge, which is opaque to everything except the ``StreamExtension``.
    case external(any ExternalBatch)

    /// A watermark.
    ///
    /// Any record that follows with this time or an earlier one is late.
    case watermark(Int64)

    /// An idleness marker.
    ///
    /// The sender is excluded from the combined watermark until it sends its next watermark.
    case idle

    /// A clock tick that carries the sender's wall-clock time in milliseconds.
    ///
    /// It is sent after all earlier data, and only if a trigger depends on wall-clock time.
    case tick(Int64)

    case notice(StreamNotice)

    /// A checkpoint barrier.
    ///
    /// The checkpoint with this number includes exactly the elements before it.
    case barrier(Int64)

    /// The end of the channel.
    case end

    /// The number of records that pre-aggregated rows represent in addition to one record per row.
    package var mergedCount: Int {
        switch self {
        case .slice(_, _, let merged): merged
        case .tables(let tables): tables.slices.reduce(0) { $0 + $1.mergedCount }
        default: 0
        }
    }

    /// The size of the element's data in bytes.
    package var byteCount: Int {
        switch self {
        case .slice(_, let batch, _), .timed(let batch): batch.count
        case .tables(let tables): tables.byteCount
        case .external(let batch): batch.byteCount
        case .watermark, .idle, .tick, .notice, .barrier, .end: 0
        }
    }
}

/// A stream element together with its destination subtask.
package struct RoutedElement {
    /// The destination subtask in the next stage, or nil to broadcast to all of them.
    package let destination: Int?
    package let element: StreamElement

    package init(destination: Int?, element: StreamElement) {
        self.destination = destination
        self.element = element
    }
}

/// The payload of a row that holds a single record.
///
/// | offset | bytes | field                                          |
/// | -----: | ----: | ---------------------------------------------- |
/// |      0 |     8 | event time, LE                                 |
/// |      8 |     4 | length of the states, LE                       |
/// |     12 |     – | the states of this record alone                |
/// |      – |     – | the original record, if it may be late         |
///
/// In a row for a keyed stage, the last field is the ``MessageMetadata`` if the stream's output uses it. Its
/// states are one value, which may be followed by the i64 time and the u32 rank of a ``MergePosition``. In a row for a
/// count window, the last field is that position.
struct TimedRow {
    static let headerBytes = 12

    /// The offset of the value in a row whose only state is a chain of one value.
    static let valueOffset = headerBytes + 8

    @inline(__always)
    static func writeLengths(ofValue count: Int, positionBytes: Int = 0, in row: UnsafeMutableRawPointer) {
        unsafe row.storeBytes(of: UInt32(count &+ 8 &+ positionBytes).littleEndian, toByteOffset: 8, as: UInt32.self)
        unsafe row.storeBytes(of: UInt32(1).littleEndian, toByteOffset: 12, as: UInt32.self)
        unsafe row.storeBytes(of: UInt32(count).littleEndian, toByteOffset: 16, as: UInt32.self)
    }

    let time: Int64
    let states: Bytes
    let record: Bytes

    /// The position of a keyed stage's record, which is its event time if the sender has given it none.
    @inline(__always)
    var position: MergePosition {
        let start: Int = self.states.count &- MergePosition.byteCount
        guard start >= 8, Int(self.states.littleEndian(UInt32.self, at: 4)) == start &- 8 else {
            return MergePosition(time: self.time, rank: 0)
        }
        let rank: UInt32 = self.states.littleEndian(UInt32.self, at: start &+ 8)
        return MergePosition(time: self.states.littleEndian(Int64.self, at: start), rank: rank)
    }

    var windowPosition: MergePosition {
        guard self.record.count == MergePosition.byteCount else { return MergePosition(time: self.time, rank: 0) }
        let rank: UInt32 = self.record.littleEndian(UInt32.self, at: 8)
        return MergePosition(time: self.record.littleEndian(Int64.self, at: 0), rank: rank)
    }

    @inline(__always)
    init(_ row: RecordRow) throws(ValueDecodingError) {
        try self.init(unsafe Bytes(start: row.payload.assumingMemoryBound(to: UInt8.self), count: row.payloadBytes))
    }

    init(_ payload: Bytes) throws(ValueDecodingError) {
        guard payload.count >= Self.headerBytes else { throw .truncated(offset: payload.count) }
        self.time = payload.littleEndian(Int64.self, at: 0)
        let count = Int(payload.littleEndian(UInt32.self, at: 8))
        guard count <= payload.count - Self.headerBytes else { throw .truncated(offset: Self.headerBytes) }
        self.states = payload.slice(Self.headerBytes, Self.headerBytes + count)
        self.record = payload.slice(Self.headerBytes + count, payload.count)
    }
}
