internal import ConnectorKit

/// A reader that divides one split into blocks of records that end with a delimiter.
///
/// Delimiters are matched from left to right without overlapping. Whether an occurrence of `\n\n` in a run of newlines
/// is a match therefore depends on the start of the run, which may be in another split. An occurrence that no earlier
/// one overlaps is always a match, so each split boundary moves forward to the first such occurrence that ends at or
/// after it.
final class DelimitedReader<Supply: ByteSupply & ~Copyable>: SourceReader {
    /// The number of bytes that are read at a time after the end of the split.
    private static var overhangBytes: Int { RecordDelimiter.headBytes }
    private static var byteOrderMark: [UInt8] { [0xEF, 0xBB, 0xBF] }

    private var supply: Supply
    private let split: Split
    private let end: Int64
    private var delimiter: RecordDelimiter
    private let limit: Int

    /// The bytes that have not been delivered or that the search still needs, and their position in the input.
    private var pending: [UInt8] = []
    private var position: Int64

    /// The start of the current record, or nil until the first record of the split has been found.
    private var recordStart: Int64?

    /// The start of the first record that has not been delivered.
    private var firstStart: Int64 = 0

    /// The position at which the search resumes, and the end of the last occurrence.
    private var searched: Int64
    private var occurrenceEnd: Int64 = 0
    private var isDone = false

    /// Creates a reader of records that have at most `limit` bytes.
    init(_ supply: consuming Supply, of split: Split, end: Int64, delimiter: RecordDelimiter, limit: Int) {
        let position = supply.position
        self.supply = supply
        self.split = split
        self.end = end
        self.delimiter = delimiter
        self.limit = limit
        self.position = position
        self.searched = position
        self.recordStart = split.start == 0 ? 0 : nil
    }

    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        block.reset()
        var count = 0
        while count == 0, !self.isDone {
            let isAtEnd = try self.read(atMost: max(block.capacity, Self.overhangBytes))
            try self.search()
            let filled = self.position + Int64(self.pending.count)
            if isAtEnd, !self.isDone, self.recordStart != nil { try self.endRecord(at: filled, next: filled) }
            if isAtEnd || self.recordStart == nil && filled >= self.end { self.isDone = true }
            if self.isDone { try self.supply.verifyUnchanged() }
            guard let recordStart else {
                self.discard(before: self.searched)
                continue
            }
            if !self.isDone { try self.checkLength(upTo: self.searched) }
            count = Int(recordStart - self.firstStart)
        }
        block.consumedBytes = self.supply.takeConsumed()
        guard count > 0 else { return .end }
        block.grow(to: count, preserving: 0)
        let offset = Int(self.firstStart - self.position)
        unsafe self.pending.withUnsafeBytes { bytes in
            let records = unsafe UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + count])
            unsafe UnsafeMutableRawBufferPointer(start: block.base, count: count).copyMemory(from: records)
        }
        (block.count, block.position, block.delimiter) = (count, self.firstStart, self.delimiter)
        try self.checkLineEndings(of: block)
        self.firstStart += Int64(count)
        self.discard(before: self.firstStart)
        return .block
    }

    /// Throws if a delimiter with other line endings joins the two records around it.
    private func checkLineEndings(of block: SourceBlock) throws(ConnectorError) {
        let isFirst = block.position <= Self.byteOrderMark.count
        guard let text = unsafe self.delimiter.nearMiss(in: block.base, count: block.count, isFirst: isFirst) else {
            return
        }
        let shown = text.unicodeScalars.map { $0.escaped(asASCII: false) }.joined()
        let message =
            "cannot read '\(self.split.resource)': it has \"\(shown)\", which would not end a record, because :delimiter "
            + "has other line endings; write :delimiter \"\(shown)\", or convert the line endings if the file mixes them"
        throw ConnectorError(.user, retry: .never, message)
    }

    func close() {
        self.isDone = true
        self.pending = []
    }

    /// Appends more input to ``pending``, and returns whether the input has ended.
    private func read(atMost most: Int) throws(ConnectorError) -> Bool {
        let isFirst = self.supply.position == 0
        let wanted = Int(min(Int64(most), max(self.end - self.supply.position, Int64(Self.overhangBytes))))
        let bytes = try self.supply.read(count: wanted)
        self.pending += bytes
        if isFirst, self.split.start == 0 { self.delimiter = self.delimiter.adapted(to: bytes) }
        if isFirst, bytes.starts(with: Self.byteOrderMark) {
            self.searched = Int64(Self.byteOrderMark.count)
            if self.recordStart != nil { (self.firstStart, self.recordStart) = (self.searched, self.searched) }
        }
        return bytes.count < wanted
    }

    /// Visits every occurrence in the new bytes, including those that overlap a match.
    private func search() throws(ConnectorError) {
        let length = Int64(self.delimiter.count)
        while !self.isDone, let start = self.nextOccurrence() {
            let (end, isCertain) = (start + length, start >= self.occurrenceEnd)
            (self.searched, self.occurrenceEnd) = (start + 1, end)
            if let recordStart {
                if start >= recordStart { try self.endRecord(at: start, next: end) }
            } else if isCertain, end >= self.split.start {
                (self.firstStart, self.recordStart) = (end, end)
            }
            if isCertain, end >= self.end { self.isDone = true }
        }
        self.searched = max(self.searched, self.position + Int64(self.pending.count) - length + 1)
    }

    private func nextOccurrence() -> Int64? {
        let (from, delimiter) = (Int(self.searched - self.position), self.delimiter)
        let index = unsafe self.pending.withUnsafeBytes { bytes -> Int? in
            guard let base = bytes.baseAddress else { return nil }
            return unsafe delimiter.first(in: base, from: from, to: bytes.count)
        }
        return index.map { self.position + Int64($0) }
    }

    private func endRecord(at end: Int64, next: Int64) throws(ConnectorError) {
        try self.checkLength(upTo: end)
        self.recordStart = next
    }

    private func checkLength(upTo end: Int64) throws(ConnectorError) {
        guard let recordStart, end - recordStart > Int64(self.limit) else { return }
        let message =
            "cannot read '\(self.split.resource)': the record at byte \(recordStart) is longer than \(self.limit) "
            + "bytes; check that :delimiter matches the input"
        throw ConnectorError(.user, retry: .never, message)
    }

    /// Removes the bytes before a position, except those that the search still needs.
    private func discard(before end: Int64) {
        let count = min(end, self.searched) - self.position
        self.pending.removeFirst(Int(count))
        self.position += count
    }
}
