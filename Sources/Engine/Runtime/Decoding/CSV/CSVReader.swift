package import JobPlan

/// Reads CSV from blocks that are cut anywhere.
///
/// Fields are strings, slices of the block where they can be, unless the dialect gives them types. Records are maps where
/// the dialect has a header, lists otherwise; the keys of maps are good until the next resource begins.
///
/// ## Order of calls
/// For each resource: `beginResource`; then `begin` with each block in turn, and after each `next` until it answers
/// ``CSVStep/exhausted``; then `finishResource` until it answers that. What is told of a record holds until the next call.
@safe
package struct CSVReader: ~Copyable {
    /// Bytes of one record.
    package static let recordLimitBytes = 16 << 20

    /// The bytes that are kept of a longer line.
    private static let excerptBytes = 1 << 10

    private let dialect: CSVDialect
    private let columns: [CSVColumn]?
    private let recordLimitBytes: Int

    private var layout: CSVLayout
    private var scanner: CSVScanner
    private var scan: CSVRecordScan
    private var fields = CSVFieldList()
    private var table: CSVTable
    private var header = RepeatedHeader()
    private var total = TotalLine()

    /// Set before the first block of a resource.
    var context = CSVContext()

    private var block: Bytes
    /// The next byte of the block.
    private var index = 0
    /// Where the block lies in the resource.
    private var blockOffset: Int64 = 0
    private var isMessage = false
    private var isBegun = false

    /// The part of the record that earlier blocks held, or all of a record that was cut.
    private var carry: ByteBuffer
    private var isCarryUsed = false

    /// The record that was read last, without its line's end, and where it lies in the resource.
    package private(set) var record: Bytes
    package private(set) var recordOffset: Int64 = 0

    /// Why it is none where the answer was ``CSVStep/rejected``.
    package private(set) var rejection: CSVError?

    /// - Parameters:
    ///   - dialect: How the fields are written.
    ///   - columns: The only ones that are wanted; nil for all. Without a header there are none to choose from.
    ///   - placeNames: The fields that the path of the resource provides.
    ///   - recordLimitBytes: Longer records are an error.
    package init(
        dialect: CSVDialect,
        columns: [CSVColumn]? = nil,
        placeNames: [String] = [],
        recordLimitBytes: Int = Self.recordLimitBytes
    ) {
        self.dialect = dialect
        self.columns = dialect.hasHeader ? columns : nil
        self.recordLimitBytes = recordLimitBytes
        self.layout = CSVLayout(dialect)
        self.scanner = CSVScanner(self.layout.syntax)
        self.scan = CSVRecordScan(self.layout.syntax)
        self.table = CSVTable(dialect, self.columns, placeNames: placeNames)
        let carry = ByteBuffer()
        self.block = carry.bytes
        self.record = carry.bytes
        self.carry = carry
    }

    /// Whether ``value(ofColumn:in:)`` gives what is wanted, and there is no record.
    package var isProjected: Bool { self.columns != nil }

    /// `isMessage`: Whether it is too small to show how it is written, which then is what the dialect says.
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

    /// Hands over the resource's next block, which must stay as it is while values point at it.
    ///
    /// - Parameters:
    ///   - block: The first is that at the resource's beginning, at least ``CSVLayout/headBytes`` unless that is shorter.
    ///   - offset: Where it lies.
    ///   - isHead: Whether only the names are taken from it: the next block is from the middle of the resource.
    /// - Throws: What makes the resource useless, such as a column that isn't there.
    package mutating func begin(_ block: Bytes, at offset: Int64, isHead: Bool = false) throws(CSVError) {
        precondition(self.index == self.block.count, "a block is begun when the one before is exhausted")
        self.blockOffset = offset
        self.block = block
        self.index = 0
        self.scan.beginBlock()
        guard !self.isBegun else {
            self.releaseCarry()
            return self.total.examine(block, after: self.carry.bytes, isFirst: false, self.layout.syntax)
        }
        self.isBegun = true
        if self.isMessage {
            guard self.dialect.types != .inferred else { throw .inferredMessage }
            self.layout = CSVLayout(self.dialect)
        } else {
            self.layout = CSVLayout(self.dialect, names: self.table.requiredNames, of: block)
            self.context.reportSeparator(of: self.layout)
            if let start = self.layout.swallowingRecord { self.context.reportSwallowedLines(at: Int64(start)) }
            if !isHead { self.total.examine(block, after: self.carry.bytes, isFirst: true, self.layout.syntax) }
        }
        self.scanner.syntax = self.layout.syntax
        self.scanner.beginRecord()
        self.scan = CSVRecordScan(self.layout.syntax)
        self.index = self.layout.start
        // Where it can't be read, no record is.
        defer { if isHead { self.index = self.block.count } }
        self.table.begin(self.layout, of: block, isMessage: self.isMessage, self.context)
        if isHead, self.dialect.hasHeader { try self.readHeader() }
    }

    /// Reads the names of a resource that is read from its middle on.
    private mutating func readHeader() throws(CSVError) {
        while self.index < self.block.count, !self.table.hasNames {
            guard try self.findRecord() else { break }
            _ = try self.step()
        }
        guard self.table.hasNames else { throw .headerTooLong(limitBytes: self.block.count) }
        self.carry.removeAll()
        self.scanner.beginRecord()
    }

    /// The block's next record.
    ///
    /// - Throws: What makes the rest of the resource useless: a bad header, an oversized record of several lines.
    @inline(__always)
    package mutating func next() throws(CSVError) -> CSVStep {
        while self.index < self.block.count {
            guard try self.findRecord() else { return .exhausted }
            let step = try self.step()
            if step != .exhausted { return step }
        }
        return .exhausted
    }

    /// The record that the resource ends with, if there is no line's end behind it.
    package mutating func finishResource() throws(CSVError) -> CSVStep {
        precondition(self.index == self.block.count, "a resource is finished when its last block is exhausted")
        if let line = self.total.text { self.context.reportTotal(line) }
        self.releaseCarry()
        guard self.carry.count > 0 else { return .exhausted }
        self.scanner.finish(at: self.carry.count, into: &self.fields)
        self.record = self.carry.bytes
        self.isCarryUsed = true
        self.checkQuotes()
        return try self.step()
    }

    /// Finds the next record's fields and bytes; false where the block ends before it does.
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
        self.checkQuotes()
        return true
    }

    @inline(never)
    private func checkQuotes() {
        let syntax = self.layout.syntax
        guard syntax.distrustsQuotes, syntax.swallowsLines(self.record, fieldCount: self.fields.count) else { return }
        self.context.reportSwallowedLines(at: self.recordOffset)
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

    /// Drops a piece of an oversized line, except for its beginning.
    ///
    /// - Throws: If the record has several lines: an unclosed quote may have joined any number of records.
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

    /// Judges what was found; ``CSVStep/exhausted`` where it is an empty line, a comment or the header.
    @inline(__always)
    private mutating func step() throws(CSVError) -> CSVStep {
        self.record = self.record.withoutLineEnd(self.layout.syntax.lineEnd)
        self.fields.endLast(at: self.record.count)
        // Where nothing but separators is left, all fields are empty: spreadsheets have such lines for rows that were deleted.
        let hasContent = self.record.count >= self.fields.count
        if self.fields.count == self.table.fieldCount, self.scanner.fault == nil, hasContent,
            !self.header.mayMatch(self.record)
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
        if match != .other { self.context.report(match, at: self.recordOffset) }
        if match == .repeated { return .exhausted }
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

    /// A map of the record's fields, or a list.
    package func value(in arena: inout Arena) throws(CSVError) -> Value {
        try self.table.value(of: self.found, self.fields, in: &arena)
    }

    /// The value of a wanted column; ``JSONFieldExtractor/absent`` where the resource or the record doesn't have it.
    @inline(__always)
    package func value(ofColumn number: Int, in arena: inout Arena) throws(CSVError) -> Value {
        try self.table.value(ofColumn: number, of: self.found, self.fields, in: &arena)
    }

    /// Adds the cells of the record to the evidence of their columns.
    func addCells(to columns: inout [ColumnEvidence], of resource: String) {
        columns.add(self.record, self.fields, at: self.recordOffset, of: resource)
    }

    func names(count: Int) -> [String] { self.table.names(count: count) }

    var separator: UInt8 { self.layout.syntax.separator }

    private var found: CSVRecord {
        @inline(__always) get { CSVRecord(bytes: self.record, escape: self.layout.syntax.escape) }
    }
}

/// What a reader found next.
package enum CSVStep: Sendable {
    case record
    /// Bytes that are no record; the reader goes on behind them.
    case rejected
    /// The block is used up.
    case exhausted
}
