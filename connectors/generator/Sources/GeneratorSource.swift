public import ConnectorKit
internal import CoreTypes

/// A source of synthetic records.
///
/// A position stores a record number in its upper bits and a byte offset from the start of that record in its lower
/// bits. A plain byte offset cannot be used, because the total length of the earlier records is unknown. The lower bits
/// allow a block's consumer to add byte counts to the block's position.
public struct GeneratorSource: Source {
    /// The number of position bits used for the byte offset.
    ///
    /// The remaining bits are sufficient for a trillion records.
    private static let offsetBits: Int64 = 22

    /// The maximum size of a block, which is the largest offset that a position can hold.
    static var blockBytesLimit: Int { (1 << Int(self.offsetBits)) - 1 }

    static func position(of record: Int64) -> Int64 { record << self.offsetBits }

    static func place(at position: Int64) -> (record: Int64, offset: Int) {
        (position >> self.offsetBits, Int(position & ((1 << self.offsetBits) - 1)))
    }

    /// The approximate size of a record.
    ///
    /// It is used to size splits, because nothing is stored on disk.
    static let recordBytes: Int64 = 100

    /// The maximum number of splits.
    private static let splitLimit: Int64 = 100_000

    let records: GeneratedRecords
    let recordCount: Int64

    public var summary: String {
        "\(self.recordCount) generated \(self.records.kind.rawValue) (seed \(self.records.seed))"
    }

    public func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        if case .whole = framing {
            let message = "cannot generate whole files: (generate …) produces lines; use a :format that reads lines"
            throw ConnectorError(.user, retry: .never, message)
        }
        let wanted = max(1, targetBytes / Self.recordBytes, self.recordCount / Self.splitLimit)
        let step: Int64
        if case .stream = framing { step = max(1, self.recordCount) } else { step = wanted }
        return stride(from: 0, to: self.recordCount, by: Int(clamping: step)).enumerated().map { index, start in
            let end = min(start + step, self.recordCount)
            return Split(
                id: SplitID(rawValue: index),
                resource: "generated \(self.records.kind.rawValue)",
                start: Self.position(of: start),
                end: Self.position(of: end),
                weightBytes: (end - start) * Self.recordBytes
            )
        }
    }

    public func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        let (first, offset) = Self.place(at: split.start)
        let end = split.end.map { Self.place(at: $0).record } ?? self.recordCount
        return GeneratorReader(records: self.records, range: min(first, end)..<end, skipping: offset)
    }
}

/// A reader that generates the records of one split.
@safe
final class GeneratorReader: SourceReader {
    private let records: GeneratedRecords
    private var range: Range<Int64>

    /// A record that did not fit in the previous block.
    private var line: [UInt8] = []

    /// Creates a reader that first skips whole records totalling `byteCount` bytes.
    init(records: GeneratedRecords, range: Range<Int64>, skipping byteCount: Int) {
        self.records = records
        self.range = range
        var left = byteCount
        while left > 0, !self.range.isEmpty {
            self.records.append(self.range.lowerBound, to: &self.line)
            left -= self.line.count
            self.line.removeAll(keepingCapacity: true)
            self.range = (self.range.lowerBound + 1)..<self.range.upperBound
        }
    }

    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        block.count = 0
        block.position = GeneratorSource.position(of: self.range.lowerBound)
        let capacity = min(block.capacity, GeneratorSource.blockBytesLimit)
        var number = self.range.lowerBound
        while number < self.range.upperBound {
            if self.line.isEmpty { self.records.append(number, to: &self.line) }
            if self.line.count > capacity - block.count {
                if block.count > 0 { break }
                block.grow(to: self.line.count, preserving: 0)
            }
            unsafe self.line.withUnsafeBytes { bytes in
                guard let source = bytes.baseAddress else { return }
                unsafe (block.base + block.count).copyMemory(from: source, byteCount: bytes.count)
            }
            block.count += self.line.count
            self.line.removeAll(keepingCapacity: true)
            number += 1
        }
        block.consumedBytes = (number - self.range.lowerBound) * GeneratorSource.recordBytes
        self.range = number..<self.range.upperBound
        return block.count > 0 ? .block : .end
    }

    func close() {}
}
