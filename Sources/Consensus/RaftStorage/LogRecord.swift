import Compression
import CoreTypes
import RaftCore
import WireFormat

/// A record in a segment of the log.
///
/// | offset | bytes | field |
/// | ---: | ---: | --- |
/// | 0 | 4 | ``magic`` |
/// | 4 | 4 | length of the payload |
/// | 8 | 8 | batch number, from 1, across all segments |
/// | 16 | 8 | record number, from 1, across all segments |
/// | 24 | 4 | checksum of the previous record, or 0 for the first |
/// | 28 | 1 | kind |
/// | 29 | 1 | 1 if the record is the last of its batch |
/// | 30 | 2 | 0 |
/// | 32 | 4 | CRC-32 of the preceding 32 bytes and the payload |
/// | 36 | | payload, padded with zeros to a multiple of 4 |
///
/// Each record includes the checksum of the previous one. This detects a record that is intact but stale, such as one
/// in
/// a block that was never overwritten.
struct LogRecord: Hashable {
    enum Content: Hashable {
        case entry(LogEntry)
        /// A marker that clears the log, which then continues from the position of an installed snapshot.
        case reset(LogPosition)
    }

    /// The position of a record in the log's overall record sequence.
    struct Place: Hashable {
        var batch: UInt64 = 1
        var number: UInt64 = 1
        var formerChecksum: UInt32 = 0
    }

    var place: Place
    var content: Content
    var isLastOfBatch: Bool

    static let magic: UInt32 = 0x4C52_4557
    static let headerBytes = 36
    private static let checksumOffset = 32

    /// The maximum size of a payload.
    ///
    /// Larger payloads are never written, so a larger length marks an invalid record.
    static let payloadLimit = 256 << 20

    private enum Kind {
        static let entry: UInt8 = 1
        static let reset: UInt8 = 2
    }

    /// Appends the record's bytes, and returns its checksum for the next record to include.
    func append(to writer: inout ByteWriter) -> UInt32 {
        var payload = ByteWriter()
        let kind: UInt8
        switch self.content {
        case .entry(let entry):
            kind = Kind.entry
            EntryCoding.append(entry, to: &payload)
        case .reset(let position):
            kind = Kind.reset
            EntryCoding.append(position, to: &payload)
        }
        let start = writer.bytes.count
        writer.append(Self.magic)
        writer.append(UInt32(payload.bytes.count))
        writer.append(self.place.batch)
        writer.append(self.place.number)
        writer.append(self.place.formerChecksum)
        writer.append([kind, self.isLastOfBatch ? 1 : 0, 0, 0, 0, 0, 0, 0])
        writer.append(payload.bytes)
        let checksum = Self.checksum(writer.bytes[start...])
        writer.replace(checksum, at: start + Self.checksumOffset)
        writer.pad(to: 4)
        return checksum
    }

    private static func checksum(_ record: ArraySlice<UInt8>) -> UInt32 {
        unsafe record.withUnsafeBytes { bytes in
            let head = unsafe CRC32.checksum(UnsafeRawBufferPointer(rebasing: bytes[..<Self.checksumOffset]))
            return unsafe CRC32.checksum(UnsafeRawBufferPointer(rebasing: bytes[Self.headerBytes...]), after: head)
        }
    }

    /// A record that has a valid checksum, but may be stale or out of sequence.
    struct Found: Hashable {
        var record: LogRecord
        var checksum: UInt32

        /// The offset at which the next record of the batch starts.
        var end: Int
    }

    /// Reads a record, or returns nil if no intact record starts at `offset`.
    static func read(_ bytes: [UInt8], at offset: Int) -> Found? {
        guard offset >= 0, offset <= bytes.count - Self.headerBytes else { return nil }
        var reader = ByteReader(bytes[offset...])
        guard reader.read(UInt32.self) == Self.magic, let count = reader.read(UInt32.self),
            count <= Self.payloadLimit, Int(count) <= bytes.count - offset - Self.headerBytes,
            let batch = reader.read(UInt64.self), let number = reader.read(UInt64.self),
            let former = reader.read(UInt32.self), let kind = reader.read(UInt8.self),
            let last = reader.read(UInt8.self), reader.read(UInt16.self) != nil,
            let checksum = reader.read(UInt32.self), let payload = reader.read(count: Int(count)),
            checksum == Self.checksum(bytes[offset..<payload.endIndex]), let content = Self.content(kind, payload)
        else { return nil }
        let record = LogRecord(
            place: Place(batch: batch, number: number, formerChecksum: former),
            content: content,
            isLastOfBatch: last == 1
        )
        return Found(record: record, checksum: checksum, end: (payload.endIndex + 3) & ~3)
    }

    private static func content(_ kind: UInt8, _ payload: ArraySlice<UInt8>) -> Content? {
        var reader = ByteReader(payload)
        switch kind {
        case Kind.entry: return EntryCoding.entry(payload).map { .entry($0) }
        case Kind.reset: return EntryCoding.position(&reader).map { .reset($0) }
        default: return nil
        }
    }
}
