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
    private var length = Int.min / 2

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
        UInt(bitPattern: record.count &- self.length) <= 3 && self.firstBytes & Self.bit(of: record[0]) != 0
    }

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
    /// That is the case if each of its lines would be a complete record when quotes are treated as ordinary characters.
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
        return separatorCount == fieldCount - 1
    }
}

/// A detector for the totals row at the end of many spreadsheet exports.
package struct TotalLine {
    /// The last line read so far, if it looks like a totals row.
    package private(set) var text: String?

    /// The maximum length of a line that is examined.
    private static let byteLimit = 4_096

    private static let labels: Set<String> = [
        "total", "totals", "grand total", "sum", "summe", "gesamt", "gesamtsumme", "gesamtergebnis", "insgesamt",
        "total général", "total general", "totale", "totaal", "totalt", "suma", "razem", "итого", "合計", "合计", "总计",
    ]

    package init() {}

    /// Examines the last line of a block.
    ///
    /// `carried` is the partial line that was carried over from the previous block.
    package mutating func examine(_ block: Bytes, after carried: Bytes, isFirst: Bool, _ syntax: CSVSyntax) {
        let lowest = max(block.count - Self.byteLimit, 0)
        var end = block.count
        while end > lowest, block[end - 1] <= UInt8(ascii: " ") || block[end - 1] == syntax.separator { end -= 1 }
        guard end > 0 else { return }
        var start = end
        while start > lowest, block[start - 1] != syntax.lineEnd { start -= 1 }
        self.text = nil
        guard start > lowest || start == 0 && !isFirst && carried.count <= Self.byteLimit else { return }
        let line = (start == 0 ? carried.array : []) + block.slice(start, end).array
        let ignored = { (byte: UInt8) in byte == CSVDialect.quote || byte == UInt8(ascii: " ") }
        let cell = line.drop { ignored($0) || $0 == syntax.separator }
            .prefix { $0 != syntax.separator && $0 != CSVDialect.quote && $0 != UInt8(ascii: ":") }
        guard Self.labels.contains(CSVHeader.trimmed(String(decoding: cell, as: UTF8.self)).lowercased()),
            line.contains(where: { $0 &- UInt8(ascii: "0") < 10 })
        else { return }
        self.text = String(decoding: line.prefix(CellExample.byteLimit), as: UTF8.self)
    }
}

/// The context of a CSV reader: the resource, the schema of its source, and the destination for warnings.
package struct CSVContext {
    var resource = ""

    /// The types for all files of the source, or nil if they must be inferred from the start of the resource.
    var schema: TableSchema?
    var warnings: DataWarnings?

    package init() {}

    func reportDoubts(about layout: CSVLayout) {
        if layout.isMarkup {
            self.warnings?.report("'\(self.resource)' is read as CSV, but it starts like an HTML page", about: "html")
        }
        guard let other = layout.otherSeparator else { return }
        let (used, rival) = (CSVError.literal(layout.syntax.separator), CSVError.literal(other))
        let text =
            "'\(self.resource)' is read with the separator \(used), but splitting on \(rival) also yields a consistent "
            + "number of fields; set :separator \(rival) or :separator \(used) explicitly"
        self.warnings?.report(text, about: "separator")
    }

    func reportSwallowedLines(at offset: Int64) {
        self.warnings?.report(.swallowedLines) {
            "the record at byte \(offset) of '\(self.resource)' has a multi-line quoted field whose lines look like "
                + "separate records; set :quote false if quotes are ordinary characters, or :quote true if they "
                + "enclose fields"
        }
    }

    func reportTotal(_ line: String) {
        let text =
            "the last line of '\(self.resource)', '\(line)', looks like a total and is read as a record; remove it from "
            + "the file, or filter it out in the program"
        self.warnings?.report(text, about: "total")
    }
}
