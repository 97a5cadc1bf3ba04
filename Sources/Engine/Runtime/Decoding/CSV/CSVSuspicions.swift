internal import CKernels
internal import JobPlan

/// A detector for repeated header lines, such as those in the output of `cat *.csv`.
package struct RepeatedHeader {
    package enum Match {
        case other
        /// The record is a header and not data.
        case repeated
        /// The record contains the header's column names, but reordered or as a single field, so it may be data.
        case similar
    }

    private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

    private var bytes: [UInt8] = []

    /// The length of the header in bytes.
    ///
    /// Until a header is read, this is a large negative sentinel that cannot match any record.
    package private(set) var length = Int.min / 2

    /// A bit set of the first bytes of the column names.
    ///
    /// Each bit covers two adjacent ASCII codes.
    private var firstBytes: UInt64 = 0
    private var byteSum = 0
    private var fieldCount = 0

    /// Whether any column name is a number, as in the default output of pandas.
    ///
    /// If so, a data record can be identical to the header.
    private var hasNumericName = false

    package init() {}

    package init(_ header: Bytes, _ fields: borrowing CSVFieldList) {
        self.bytes = header.array
        self.length = header.count
        self.byteSum = Self.sum(of: header)
        self.fieldCount = fields.count
        self.firstBytes = Self.bit(of: header[0]) | Self.bit(of: Self.byteOrderMark[0])
        for index in 0..<fields.count where fields[index].start < fields[index].end {
            let name = header.slice(Int(fields[index].start), Int(fields[index].end))
            self.firstBytes |= Self.bit(of: name[0])
            if CellClass(name)?.isNumeric == true { self.hasNumericName = true }
        }
    }

    /// Returns whether the record could be a repeated header.
    ///
    /// This test is cheap enough to run on every record.
    ///
    /// The record must not be empty.
    @inline(__always)
    package func mayMatch(_ record: Bytes) -> Bool {
        UInt(bitPattern: record.count &- self.length) <= 3 && self.mayStart(with: record[0])
    }

    @inline(__always)
    package func mayStart(with byte: UInt8) -> Bool { self.firstBytes & Self.bit(of: byte) != 0 }

    @inline(never)
    package func match(_ record: Bytes, _ syntax: CSVSyntax) -> Match {
        let hasMark = record.count == self.length + 3 && record.hasPrefix(Self.byteOrderMark)
        let line = hasMark ? record.slice(3, record.count) : record
        guard line.count == self.length, hasMark || !self.hasNumericName, Self.sum(of: line) == self.byteSum else {
            return .other
        }
        if line.hasPrefix(self.bytes) { return hasMark || self.fieldCount > 1 ? .repeated : .other }
        let names = unsafe line.buffer.split(separator: syntax.separator).map { unsafe Array($0) }
        return Set(names) == Set(self.bytes.split(separator: syntax.separator).map { Array($0) }) ? .similar : .other
    }

    @inline(__always)
    private static func bit(of byte: UInt8) -> UInt64 { 1 &<< UInt64(byte &>> 1 & 63) }

    private static func sum(of bytes: Bytes) -> Int { unsafe bytes.buffer.reduce(0) { $0 &+ Int($1) } }
}

extension CSVSyntax {
    /// Returns whether a multi-line record looks like several records merged by a stray quote.
    ///
    /// That is the case if each of its lines would be a complete record when quotes are treated as ordinary characters,
    /// and would not put only text below a number of the first line.
    package func swallowsLines(_ record: Bytes, fieldCount: Int) -> Bool {
        let text = record.withoutLineEnd(self.lineEnd)
        guard fieldCount > 1, unsafe weir_find_byte(text.start, self.lineEnd, text.count) < text.count else {
            return false
        }
        var separatorCount = 0
        for index in 0..<text.count {
            if text[index] == self.separator { separatorCount += 1 }
            guard text[index] == self.lineEnd else { continue }
            guard separatorCount == fieldCount - 1 else { return false }
            separatorCount = 0
        }
        guard separatorCount == fieldCount - 1 else { return false }
        let forms: [[CellClass.Form?]] = text.parts(separatedBy: self.lineEnd).map { line in
            line.withoutLineEnd(self.lineEnd).parts(separatedBy: self.separator).map { CellClass($0.trimmed)?.form }
        }
        return !forms[0].indices.contains { column in
            forms[0][column] ?? .text != .text && forms.dropFirst().allSatisfy { $0[column] == .text }
        }
    }
}

extension Bytes {
    /// Splits the bytes at each occurrence of a byte, ignoring quotes.
    func parts(separatedBy separator: UInt8) -> [Bytes] {
        let ends: [Int] = (0..<self.count).filter { self[$0] == separator } + [self.count]
        return zip([-1] + ends, ends).map { self.slice($0 + 1, $1) }
    }
}

extension String {
    /// The values that a cell has with a decimal point and with a decimal comma, as far as it is a number.
    var numbers: [Double] {
        var buffer = ByteBuffer()
        buffer.append(utf8: self)
        let text: Bytes = buffer.bytes
        let values: [Double] = [CSVNumberStyle.point, .comma].compactMap {
            text.count > 0 ? $0.float(of: text)?.float : nil
        }
        _ = consume buffer
        return values
    }
}

/// A detector for the totals row at the end of many spreadsheet exports.
package struct TotalLine {
    /// The last line read so far, if it looks like a totals row.
    package private(set) var text: String?

    /// The number of bytes that are examined at the end of a block.
    private static let byteLimit: Int = 4_096

    /// The number of notes, such as the date of an export, that may follow the totals.
    private static let noteLimit: Int = 3

    private static let labels: [[UInt8]] = [
        "total", "totals", "grand total", "sum", "summe", "gesamt", "gesamtsumme", "gesamtergebnis", "insgesamt",
        "total général", "total general", "totale", "totaal", "totalt", "suma", "razem", "итого", "Итого", "ИТОГО",
        "合計", "合计", "总计",
    ].map { (label: String) in Array(label.utf8) }

    package init() {}

    /// Returns whether a line has a digit, and its first value is a label such as `Total`.
    package static func isLabelled(_ line: Bytes, _ syntax: CSVSyntax) -> Bool {
        let (quote, space, separator) = (CSVDialect.quote, UInt8(ascii: " "), syntax.separator)
        var start: Int = 0
        while start < line.count, line[start] == quote || line[start] == space || line[start] == separator {
            start += 1
        }
        var end: Int = start
        while end < line.count, line[end] != separator, line[end] != quote, line[end] != UInt8(ascii: ":") { end += 1 }
        let cell: Bytes = line.slice(start, end).trimmed
        let isLabel: Bool = Self.labels.contains { label in
            label.count == cell.count
                && label.indices.allSatisfy { label[$0] == (cell[$0] &- 0x41 < 26 ? cell[$0] | 0x20 : cell[$0]) }
        }
        return isLabel && (end..<line.count).contains { line[$0] &- UInt8(ascii: "0") < 10 }
    }

    /// Examines the last line of a block.
    ///
    /// `carried` is the partial line that was carried over from the previous block.
    package mutating func examine(_ block: Bytes, after carried: Bytes, isFirst: Bool, _ syntax: CSVSyntax) {
        let lowest = max(block.count - Self.byteLimit, 0)
        var (start, end): (Int, Int) = Self.lastLine(of: block, in: lowest..<block.count, syntax)
        guard end > 0 else { return }
        for _ in 0..<Self.noteLimit {
            guard start > lowest, !(start..<end).contains(where: { block[$0] == syntax.separator }),
                !Self.isLabelled(block.slice(start, end), syntax)
            else { break }
            (start, end) = Self.lastLine(of: block, in: lowest..<start, syntax)
        }
        self.text = nil
        guard start > lowest || start == 0 && !isFirst && carried.count <= Self.byteLimit else { return }
        var line = ByteBuffer()
        if start == 0 { line.append(carried) }
        line.append(block.slice(start, end))
        guard Self.isLabelled(line.bytes, syntax) else { return }
        // The first line may be the header, or incomplete. A subtotal covers only the rows after the previous one.
        let above: [[String]] = block.slice(lowest, start).parts(separatedBy: syntax.lineEnd).dropFirst()
            .filter { $0.count > 0 }.reversed().prefix { !Self.isLabelled($0, syntax) }.map {
                CSVHeader.fields(in: $0, syntax)
            }
        guard Self.mayBeSum(CSVHeader.fields(in: line.bytes, syntax), of: above) else { return }
        self.text = line.slice(0, min(line.count, CellExample.byteLimit)).string
    }

    /// Returns the last line in a range that has any content, without its trailing separators.
    private static func lastLine(of block: Bytes, in range: Range<Int>, _ syntax: CSVSyntax) -> (Int, Int) {
        var end: Int = range.upperBound
        while end > range.lowerBound, block[end - 1] <= UInt8(ascii: " ") || block[end - 1] == syntax.separator {
            end -= 1
        }
        var start: Int = end
        while start > range.lowerBound, block[start - 1] != syntax.lineEnd { start -= 1 }
        return (start, end)
    }

    /// Returns false if each number of a line is too small to be the sum of its column.
    private static func mayBeSum(_ cells: [String], of rows: [[String]]) -> Bool {
        cells.indices.contains { column in
            guard let total = cells[column].numbers.max() else { return cells[column].contains(where: \.isNumber) }
            let values: [Double] = rows.compactMap { column < $0.count ? $0[column].numbers.min() : nil }
            return values.contains { $0 < 0 } || values.allSatisfy { $0 <= total }
        }
    }
}

/// The context of a CSV reader: the resource, the schema of its source, and the destination for warnings.
package struct CSVContext {
    var resource = ""

    /// The types for all files of the source, or nil if they must be inferred from the start of the resource.
    var schema: TableSchema?
    var warnings: DataWarnings?

    package init() {}
}

extension CSVLayout {
    /// Throws if the start of the resource is not a table, or has two readings.
    func checkIsUnambiguous() throws(CSVError) {
        if self.isMarkup { throw .markup }
        if let other = self.otherSeparator { throw .ambiguousSeparator(self.syntax.separator, other) }
        if let start = self.swallowingRecord { throw .swallowedLines(offset: Int64(start)) }
    }
}
