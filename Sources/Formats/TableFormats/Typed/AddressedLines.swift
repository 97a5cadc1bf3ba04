internal import Columns
internal import ConnectorKit

/// An encoder of JSON lines at whose offsets a stream can resume.
///
/// Releases up to 0.6.0 rounded microseconds, so their offsets differ from the first batch that has any. From that batch
/// on, offsets therefore have a flag. A stream that resumes after it without the flag finishes the split in the old text.
struct AddressedLines {
    private let fields: [Field]
    private let call: ConnectorSettings
    private let flag: Int64
    private let resumedPosition: Int64
    private var encoder: RecordLines
    private var isDecided: Bool = false

    /// The position of the next batch.
    private var position: Int64 = 0

    /// Creates the encoder of a split, where `flag` is a power of two above all of its offsets.
    init(_ fields: [Field], _ call: ConnectorSettings, flag: Int64, resumedPosition: Int64) {
        (self.fields, self.call, self.flag, self.resumedPosition) = (fields, call, flag, resumedPosition)
        self.encoder = RecordLines(fields, call, losses: .refused)
    }

    /// Replaces `text` with the lines of the next batch, and returns their position.
    mutating func encode(_ batch: ColumnBatch, into text: inout [UInt8]) throws(QueryError) -> Int64 {
        do { try self.encoder.encode(batch, into: &text) } catch {
            guard !self.isDecided else { throw error }
            let isOld: Bool = self.resumedPosition > self.position && self.resumedPosition < self.flag
            self.encoder = RecordLines(self.fields, self.call, losses: isOld ? .accepted : .avoided)
            self.isDecided = true
            if !isOld { self.position += self.flag }
            try self.encoder.encode(batch, into: &text)
        }
        defer { self.position += Int64(text.count) }
        return self.position
    }
}

extension RecordLines {
    /// Replaces `text` with the lines of a batch.
    func encode(_ batch: ColumnBatch, into text: inout [UInt8]) throws(QueryError) {
        text.removeAll(keepingCapacity: true)
        try self.encode(batch) { bytes in
            unsafe text.append(contentsOf: UnsafeRawBufferPointer(start: bytes.base, count: bytes.count))
        }
    }
}
