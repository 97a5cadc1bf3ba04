internal import CKernels
package import JobPlan

/// A CSV reader for blocks that may be split at any byte.
///
/// Unless the dialect gives them types, fields are strings, which point into the block whenever possible. Records are
/// maps if the dialect has a header, and lists otherwise. The keys of maps are valid until the next resource starts.
///
/// ## Order of calls
///
/// For each resource, call `beginResource`. Then call `begin` with each block in turn, followed by `next` until it
/// returns ``CSVStep/exhausted``. Then call `finishResource` until it also returns that value. A record is valid until
/// the next call.
@safe
package struct CSVReader: ~Copyable {
    /// The maximum size of one record in bytes.
    package static let recordLimitBytes = 16 << 20

    /// The number of leading bytes that are retained from an oversized line.
    private static let excerptBytes = 1 << 10

    private let dialect: CSVDialect
    private let columns: [CSVColumn]?
    private let recordLimitBytes: Int
    private let skipsTotals: Bool

    private var layout: CSVLayout
    private var scanner: CSVScanner
    private var scan: CSVRecordScan
    private var fields = CSVFieldList()
    private var table: CSVTable
    private var header = RepeatedHeader()
    private var total = TotalLine()

    /// The resource name, schema and warning destination.
    ///
    /// The caller sets them before the first block of a resource.
    var context = CSVContext()

    private var block: Bytes
    /// The index of the next byte in the block.
    private var index = 0
    /// The offset of the block in the resource.
    private var blockOffset: Int64 = 0
    private var isMessage = false
    private var isBegun = false

    /// A buffer for a record that spans blocks.
    ///
    /// It holds the bytes from earlier blocks, and then the complete record.
    private var carry: ByteBuffer
    private var isCarryUsed = false

    /// The last record read, without its line terminator, and its offset in the resource.
    package private(set) var record: Bytes
    package private(set) var recordOffset: Int64 = 0

    /// The reason why the last step was ``CSVStep/rejected``.
    package private(set) var rejection: CSVError?

    /// Creates a reader.
    ///
    /// - Parameters:
    ///   - dialect: The CSV dialect.
    ///   - columns: The columns to read, or nil for all. It is ignored if the dialect has no header.
    ///   - placeNames: The fields that the path of the resource provides.
    ///   - recordLimitBytes: The size above which a record is an error.
    package init(
        dialect: CSVDialect,
        columns: [CSVColumn]? = nil,
        placeNames: [String] = [],
        recordLimitBytes: Int = Self.recordLimitBytes
    ) {
        self.dialect = dialect
        self.columns = dialect.hasHeader ? columns : nil
        self.recordLimitBytes = recordLimitBytes
        self.skipsTotals = dialect.skipsTotals == true
        self.layout = CSVLayout(dialect)
        self.scanner = CSVScanner(self.layout.syntax)
        self.scan = CSVRecordScan(self.layout.syntax)
        self.table = CSVTable(dialect, self.columns, placeNames: placeNames)
        let carry = ByteBuffer()
        self.block = carry.bytes
        self.record = carry.bytes
        self.carry = carry
    }

    /// Whether only selected columns are read, with ``readColumns(_:into:in:)``, instead of whole records.
    package var isProjected: Bool { self.columns != nil }

    /// Starts reading a new resource.
    ///
    /// If `isMessage` is set, the resource is a single message. A message is too small for format detection, so the
    /// dialect is used as given.
    package mutating func beginResource(isMessage: Bool = false) {
        self.carry.removeAll()
        self.isCarryUsed = false
        self.isMessage = isMessage
        self.isBegun = false
        self.header = RepeatedHeader()
        self.total = TotalLine()
        self.block = self.carry.bytes
        self.record = self.block
        self.index = 0
        self.blockOffset = 0
    }

    /// Starts the resource's next block, which must remain unchanged while values point into it.
    ///
    /// - Parameters:
    ///   - block: The block. The first one is the start of the resource, and has at least ``CSVLayout/headBytes`` bytes
    ///     unless the resource is shorter.
    ///   - offset: The offset of the block in the resource.
    ///   - isHead: Whether only the header is read from the block, because the next block is from the middle of the
    ///     resource.
    /// - Throws: An error that makes the resource unusable, such as a missing column.
    package mutating func begin(_ block: Bytes, at offset: Int64, isHead: Bool = false) throws(CSVError) {
        precondition(self.index == self.block.count, "the previous block must be exhausted before the next one starts")
        self.blockOffset = offset
        self.block = block
        self.index = 0
        self.scan.beginBlock()
        // A record may have started in an earlier block.
        let isSuspect = self.table.checksText && self.carry.count > 0
        self.table.checksText = unsafe isSuspect || weir_is_utf8(block.start, block.count) == 0
        guard !self.isBegun else {
            self.releaseCarry()
            guard self.dialect.skipsTotals == nil else { return }
            return self.total.examine(block, after: self.carry.bytes, isFirst: false, self.layout.syntax)
        }
        self.isBegun = true
        if self.isMessage {
            guard self.dialect.types != .inferred else { throw .inferredMessage }
            self.layout = CSVLayout(self.dialect)
        } else {
            self.layout = CSVLayout(self.dialect, names: self.table.requiredNames, of: block)
        }
        self.scanner.syntax = self.layout.syntax
        self.scanner.beginRecord()
        self.scan = CSVRecordScan(self.layout.syntax)
        self.index = self.layout.start
        // Do not return records from a block that is supplied only for its header, even if the header cannot be read.
        defer { if isHead { self.index = self.block.count } }
        do throws(CSVError) {
            try self.checkStart(isHead: isHead)
            try self.table.begin(self.layout, of: block, isMessage: self.isMessage, self.context)
        } catch {
            self.index = self.block.count
            throw error
        }
        if isHead, self.dialect.hasHeader { try self.readHeader() }
    }

    /// Throws if the first block has two readings.
    private mutating func checkStart(isHead: Bool) throws(CSVError) {
        try self.layout.checkIsUnambiguous()
        guard !isHead, !self.isMessage, self.dialect.skipsTotals == nil else { return }
        self.total.examine(self.block, after: self.carry.bytes, isFirst: true, self.layout.syntax)
        // A short block is the whole resource, so none of its records is returned.
        if let line = self.total.text, self.block.count < CSVLayout.headBytes { throw .totalLine(line) }
    }

    /// Reads only the header, for a split that starts in the middle of the resource.
    private mutating func readHeader() throws(CSVError) {
        while self.index < self.block.count, !self.table.hasNames {
            guard try self.findRecord() else { break }
            _ = try self.step()
        }
        guard self.table.hasNames else { throw .headerTooLong(limitBytes: self.block.count) }
        self.carry.removeAll()
        self.scanner.beginRecord()
    }

    /// Advances to the block's next record.
    ///
    /// Throws if the rest of the resource is unusable, because of a bad header or an oversized multi-line record.
    @inline(__always)
    package mutating func next() throws(CSVError) -> CSVStep {
        while self.index < self.block.count {
            guard try self.findRecord() else { return .exhausted }
            let step = try self.step()
            if step != .exhausted { return step }
        }
        return .exhausted
    }

    /// Reads the last record of the resource if it has no line terminator.
    package mutating func finishResource() throws(CSVError) -> CSVStep {
        precondition(self.index == self.block.count, "the last block must be exhausted before the resource is finished")
        if let line = self.total.text { throw .totalLine(line) }
        self.releaseCarry()
        guard self.carry.count > 0 else { return .exhausted }
        self.scanner.finish(at: self.carry.count, into: &self.fields)
        self.record = self.carry.bytes
        self.isCarryUsed = true
        try self.checkQuotes()
        return try self.step()
    }

    /// Finds the fields and bytes of the next record.
    ///
    /// Returns false if the block ends before the record does.
    @inline(__always)
    private mutating func findRecord() throws(CSVError) -> Bool {
        if self.isCarryUsed { self.releaseCarry() }
        let start = self.index
        if self.carry.count == 0 {
            self.fields.removeAll()
            if let end = self.scan.record(in: self.block, from: start, into: &self.fields),
                end &- start <= self.recordLimitBytes
            {
                self.recordOffset = self.blockOffset &+ Int64(start)
                self.record = self.block.slice(start, end)
                self.index = end
                return true
            }
            self.fields.removeAll()
        }
        guard try self.findRareRecord() else { return false }
        try self.checkQuotes()
        return true
    }

    @inline(never)
    private func checkQuotes() throws(CSVError) {
        let syntax = self.layout.syntax
        guard syntax.distrustsQuotes, syntax.swallowsLines(self.record, fieldCount: self.fields.count) else { return }
        throw .swallowedLines(offset: self.recordOffset)
    }

    private mutating func findRareRecord() throws(CSVError) -> Bool {
        let start = self.index
        let carried = self.carry.count
        if carried == 0 { self.scanner.beginRecord() }
        let isOversized = self.scanner.fault?.kind == .oversized
        if !isOversized { self.recordOffset = self.blockOffset + Int64(start - carried) }
        let end = self.scanner.scan(self.block, from: start, position: carried - start, into: &self.fields)
        self.index = end ?? self.block.count
        let slice = self.block.slice(start, self.index)
        guard !isOversized, carried + slice.count <= self.recordLimitBytes else {
            try self.discard(slice, isComplete: end != nil)
            return end != nil
        }
        guard end != nil, carried == 0 else {
            self.carry.append(slice)
            self.record = self.carry.bytes
            self.isCarryUsed = end != nil
            return end != nil
        }
        self.record = slice
        return true
    }

    /// Discards a chunk of an oversized line, keeping only the start of the line.
    ///
    /// Throws if the record spans several lines, because an unclosed quote may have joined any number of records.
    @inline(never)
    private mutating func discard(_ piece: Bytes, isComplete: Bool) throws(CSVError) {
        let text = piece.slice(0, isComplete ? piece.count - 1 : piece.count)
        let lineEnd = self.layout.syntax.lineEnd
        guard unsafe !text.buffer.contains(lineEnd), unsafe !self.carry.bytes.buffer.contains(lineEnd) else {
            throw .recordTooLong(offset: self.recordOffset, limitBytes: self.recordLimitBytes)
        }
        let limit = min(Self.excerptBytes, self.recordLimitBytes)
        self.carry.truncate(to: min(self.carry.count, limit))
        self.carry.append(text.slice(0, min(text.count, limit - self.carry.count)))
        self.record = self.carry.bytes
        self.isCarryUsed = isComplete
        self.fields.removeAll()
        self.scanner.markOversized()
    }

    private mutating func releaseCarry() {
        guard self.isCarryUsed else { return }
        self.carry.removeAll(capacityLimit: 1 << 20)
        self.isCarryUsed = false
        self.scanner.beginRecord()
    }

    /// Classifies the record that was just scanned.
    ///
    /// Returns ``CSVStep/exhausted`` for an empty line, a comment or the header.
    @inline(__always)
    private mutating func step() throws(CSVError) -> CSVStep {
        self.record = self.record.withoutLineEnd(self.layout.syntax.lineEnd)
        self.fields.endLast(at: self.record.count)
        // A line that consists only of separators contains no data. Spreadsheets write such lines for deleted rows.
        let hasContent = self.record.count >= self.fields.count
        if self.fields.count == self.table.fieldCount, self.scanner.fault == nil, hasContent,
            !self.header.mayMatch(self.record), !self.skipsTotals
        {
            return .record
        }
        return try self.rareStep()
    }

    private mutating func rareStep() throws(CSVError) -> CSVStep {
        defer { if !self.isCarryUsed { self.scanner.beginRecord() } }
        if self.record.count == 0 || self.scanner.isComment { return .exhausted }
        if self.dialect.hasHeader, self.fields.count > 1, self.record.count < self.fields.count { return .exhausted }
        let match = self.header.match(self.record, self.layout.syntax)
        if match == .repeated { return .exhausted }
        guard match == .other else { throw .reorderedHeader(offset: self.recordOffset) }
        let found = CSVRecord(bytes: self.record, escape: self.layout.syntax.escape)
        if let fault = self.scanner.fault {
            let error = self.error(of: fault)
            if self.dialect.hasHeader, !self.table.hasNames { throw error }
            self.rejection = error
            return .rejected
        }
        if self.dialect.hasHeader, !self.table.hasNames {
            try self.table.readNames(found, self.fields, offset: self.recordOffset, self.context)
            self.header = RepeatedHeader(self.record, self.fields)
            return .exhausted
        }
        if self.skipsTotals, TotalLine.isLabelled(self.record, self.layout.syntax) { return .exhausted }
        switch self.table.judge(found, self.fields) {
        case .record: return .record
        case .nothing: return .exhausted
        case .wrong(let error):
            self.rejection = error
            return .rejected
        }
    }

    private func error(of fault: CSVScanner.Fault) -> CSVError {
        switch fault.kind {
        case .unclosedQuote: return .unclosedQuote(offset: self.recordOffset)
        case .oversized: return .lineTooLong(limitBytes: self.recordLimitBytes)
        case .textAfterQuote:
            let isEscaped = fault.position > 1 && self.record[fault.position - 2] == UInt8(ascii: "\\")
            return .textAfterQuote(offset: self.recordOffset + Int64(fault.position), isEscaped: isEscaped)
        }
    }

    // MARK: Values

    /// Returns the record's fields as a map, or as a list if there is no header.
    package func value(in arena: inout Arena) throws(CSVError) -> Value {
        try self.table.value(of: self.found, self.fields, in: &arena)
    }

    /// Stores the values of `count` selected columns, with ``JSONFieldExtractor/absent`` for those that the record lacks.
    ///
    /// It is mutating, because the caller would otherwise copy the reader.
    mutating func readColumns(
        _ count: Int,
        into values: UnsafeMutablePointer<Value>,
        in arena: inout Arena
    ) throws(CSVError) {
        let record: CSVRecord = self.found
        for index in 0..<count {
            unsafe values[index] = try self.table.value(ofColumn: index, of: record, self.fields, in: &arena)
        }
    }

    /// Adds the current record's cells to the type statistics of their columns.
    func addCells(to columns: inout [ColumnEvidence], of resource: String) {
        columns.add(self.record, self.fields, at: self.recordOffset, of: resource)
    }

    func names(count: Int) -> [String] { self.table.names(count: count) }

    var separator: UInt8 { self.layout.syntax.separator }

    private var found: CSVRecord {
        @inline(__always) get { CSVRecord(bytes: self.record, escape: self.layout.syntax.escape) }
    }
}

/// The result of advancing a CSV reader.
package enum CSVStep: Sendable {
    case record
    /// The bytes are not a valid record.
    ///
    /// The reader continues after them.
    case rejected
    /// The block has no more records.
    case exhausted
}
