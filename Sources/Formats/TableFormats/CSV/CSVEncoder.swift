internal import CKernels
internal import Columns
internal import Engine

/// An encoder for CSV.
///
/// NULL is written without quotes, and text that looks like NULL is quoted.
final class CSVEncoder: TableEncoder {
    struct Settings: Sendable {
        var hasHeader = true
        var separator = UInt8(ascii: ",")
        var nullText = ""

        /// Whether spreadsheet formulas are escaped with a leading apostrophe.
        var escapesFormulas = true
    }

    private let fields: [Field]
    private let settings: Settings
    private let nullText: Buffer
    private var text = EncodedText()

    init(_ fields: [Field], settings: Settings) {
        self.fields = fields
        self.settings = settings
        self.nullText = Buffer(copying: Array(settings.nullText.utf8))
        guard settings.hasHeader else { return }
        self.append(fields.map { Column(.bytes, [.text($0.name)]) }, isText: fields.map { _ in true }, count: 1)
    }

    func encode(_ batch: ColumnBatch, to output: (Columns.Bytes) throws(QueryError) -> Void) throws(QueryError) {
        let columns = zip(batch.columns, self.fields).map { TextConversion.format($0, $1.type) }
        self.append(columns, isText: self.fields.map { $0.type == .text }, count: batch.count)
        try self.text.drain(to: output)
    }

    func finish(to output: (Columns.Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try self.text.drain(to: output)
    }

    private func append(_ columns: [Column], isText: [Bool], count: Int) {
        var text = self.text
        let (views, nulls) = (columns.map(\.texts), columns.map(\.nullFlags))
        let (separator, nullText) = (self.settings.separator, self.nullText.bytes)
        for row in 0..<count {
            for index in views.indices {
                let cell = views[index].bytes(at: row)
                text.reserve(2 &* cell.count &+ nullText.count &+ 4)
                if nulls[index]?[row] == 1 {
                    text.append(padded: nullText)
                } else {
                    let isFormula = isText[index] && self.settings.escapesFormulas && Self.isFormula(cell)
                    let isPlain =
                        !isFormula && cell.count > 0 && !cell.equals(nullText) && Self.isPlain(cell, separator)
                    if isPlain { text.append(padded: cell) } else { Self.quote(cell, isFormula: isFormula, to: &text) }
                }
                text.append(index == views.count &- 1 ? UInt8(ascii: "\n") : separator)
            }
        }
        self.text = text
    }

    /// Returns whether a cell can be written without quotes.
    ///
    /// A leading space needs quotes, because readers drop it if every separator is followed by a space.
    @inline(__always) private static func isPlain(_ cell: Columns.Bytes, _ separator: UInt8) -> Bool {
        var offset = 0
        while offset < cell.count {
            let base = unsafe (cell.base + offset).assumingMemoryBound(to: UInt8.self)
            let stops = unsafe weir_either16(base, separator, 0x22) | weir_either16(base, 0x0A, 0x0D)
            if stops != 0, offset &+ stops.trailingZeroBitCount < cell.count { return false }
            offset &+= 16
        }
        return cell[0] != UInt8(ascii: " ")
    }

    private static func quote(_ cell: Columns.Bytes, isFormula: Bool, to text: inout EncodedText) {
        let quote = UInt8(ascii: "\"")
        text.append(quote)
        if isFormula { text.append(UInt8(ascii: "'")) }
        for index in 0..<cell.count {
            if cell[index] == quote { text.append(quote) }
            text.append(cell[index])
        }
        text.append(quote)
    }

    @inline(__always) private static func isFormula(_ cell: Columns.Bytes) -> Bool {
        cell.count > 1 && cell[0] <= UInt8(ascii: "@") && !cell.isDigit(at: 0)
            && SpreadsheetFormula.matches(cell.engineBytes)
    }
}
