internal import Columns
internal import ConnectorKit
internal import Engine
internal import SQLBinder

/// The text format of PostgreSQL's `COPY`, which has backslash escapes instead of quotes.
struct CopyText: Sendable {
    static let name = "text"
    static let options = CSVFormat().readOptions.filter {
        !["comment", "escape", "names", "null_padding", "quote", "skip", "skip_empty_rows", "skip_totals"].contains(
            $0.names[0]
        )
    }

    private static let backslash = UInt8(ascii: "\\")

    let names: [String]
    let separator: UInt8
    let nulls: NullTexts

    /// Whether the files have a header, or nil if a first line is skipped only if it has the names of the columns.
    let hasHeader: Bool?

    init(_ options: FormatOptions, names: [String]) throws(QueryError) {
        self.names = names
        self.separator = options.character("delim") ?? UInt8(ascii: "\t")
        self.nulls = NullTexts(options.texts("nullstr") ?? ["\\N"])
        self.hasHeader = options.flag("header") ?? (options.isFormatGiven ? false : nil)
        guard !"\\.abcdefghijklmnopqrstuvwxyz0123456789".utf8.contains(self.separator) else {
            let message = "the delimiter of the text format must not be a backslash, a point, a letter or a digit"
            throw QueryError("option-value", message)
        }
    }

    /// Splits the record at `start` into undecoded cells, and returns its end, or nil if it is incomplete.
    func split(_ text: Columns.Bytes, from start: Int, isAtEnd: Bool, into cells: inout [Columns.Bytes]) -> Int? {
        cells.removeAll(keepingCapacity: true)
        var (index, first) = (start, start)
        while index < text.count, text[index] != 0x0A, text[index] != 0x0D {
            if text[index] == self.separator {
                cells.append(text[first..<index])
                first = index + 1
            }
            index += text[index] == Self.backslash ? 2 : 1
        }
        // The byte after a carriage return may belong to the line ending.
        guard start < text.count, isAtEnd || index + 1 < text.count else { return nil }
        cells.append(text[first..<min(index, text.count)])
        let isPair = index + 1 < text.count && text[index] == 0x0D && text[index + 1] == 0x0A
        return min(index + (isPair ? 2 : 1), text.count)
    }

    /// Returns the value of a cell, which is stored in the arena if it has escapes.
    static func decode(_ cell: Columns.Bytes, in arena: inout TextArena) -> TextView {
        guard (0..<cell.count).contains(where: { cell[$0] == Self.backslash }) else { return TextView(padded: cell) }
        let output = arena.reserve(cell.count)
        var (index, count) = (0, 0)
        func number(radix: Int, digits: Int) -> UInt8? {
            var value: Int?
            for _ in 0..<digits where index < cell.count {
                guard let digit = Character(Unicode.Scalar(cell[index])).hexDigitValue, digit < radix else { break }
                (value, index) = ((value ?? 0) * radix + digit, index + 1)
            }
            return value.map { UInt8(truncatingIfNeeded: $0) }
        }
        while index < cell.count {
            var byte = cell[index]
            index += 1
            if byte == Self.backslash {
                guard index < cell.count else { break }
                if let octal = number(radix: 8, digits: 3) {
                    byte = octal
                } else {
                    (byte, index) = (cell[index], index + 1)
                    byte = (byte == UInt8(ascii: "x") ? number(radix: 16, digits: 2) : Self.control(byte)) ?? byte
                }
            }
            output[count] = byte
            count += 1
        }
        return arena.commit(count)
    }

    private static func control(_ letter: UInt8) -> UInt8? {
        switch Unicode.Scalar(letter) {
        case "b": 0x08
        case "t": 0x09
        case "n": 0x0A
        case "v": 0x0B
        case "f": 0x0C
        case "r": 0x0D
        default: nil
        }
    }

    func isHeader(_ cells: [Columns.Bytes]) -> Bool {
        cells.map { $0.string.lowercased() } == self.names.map { $0.lowercased() }
    }

    static func isEndMarker(_ cells: [Columns.Bytes]) -> Bool {
        cells.count == 1 && cells[0].equals(Columns.Bytes("\\."))
    }

    /// Returns the position after a byte order mark.
    static func start(of text: Columns.Bytes) -> Int {
        text[0..<min(text.count, 3)].equals([0xEF, 0xBB, 0xBF]) ? 3 : 0
    }
}

// MARK: - Detection

extension CopyText {
    /// The features of the first records that distinguish the text format from CSV.
    private struct Evidence {
        var hasNames = false
        var hasNull = false
        var hasQuotes = false
        var hasEscapes = false

        /// Whether a backslash precedes a character that needs no escape, as in `C:\Users`.
        var hasStrayBackslash = false
    }

    /// Returns whether the input of a `COPY` without `FORMAT` has this format instead of CSV.
    static func isDetected(
        in input: TableInput,
        of reference: TableReference,
        _ options: FormatOptions
    ) throws(QueryError) -> Bool {
        guard reference.isPostgresCopy, reference.format == nil, input.isFiles, let fields = reference.fields,
            reference.options(in: Self.options).count == reference.options.count,
            let syntax = try? CopyText(options, names: fields.map(\.name)),
            case let files = try input.sampledFiles(isAll: true), let first = files.first
        else { return false }
        let window = TextWindow(blockBytes: CSVLayout.headBytes)
        try window.open(first.part(0, of: 1), of: input.source, framing: .stream)
        guard let found = try syntax.evidence(in: window) else {
            let cells = window.bytes.array.prefix(CSVLayout.headBytes).split { ",;|\t\r\n".utf8.contains($0) }
            if options.texts("nullstr") == nil, cells.contains(where: { $0.elementsEqual("\\N".utf8) }) {
                let message: String = "cannot read '\(first.resource)': it is CSV, in which \\N could be NULL or text"
                throw QueryError("ambiguous-input", message, help: "add NULL '\\N' or FORMAT csv")
            }
            return false
        }
        let isNamedCSV = FormatCatalog.formatName(ofPath: first.resource) != nil
        var settings = try CSVFormat.settings(options)
        (settings.declared, settings.prefersData) = (fields, !isNamedCSV)
        let csv = try? CSVFile(window, resource: first.resource, settings: settings)
        let hasHeader = csv?.hasHeader == true
        // Only CSV matches columns by name, and detects a header with other names.
        let hasNames = csv?.names.places(of: syntax.names).contains(nil) == false
        let needsCSV = hasHeader && !found.hasNames && (hasNames || syntax.hasHeader == nil && !found.hasNull)
        let hintsAtCSV =
            isNamedCSV || syntax.separator == UInt8(ascii: ",") || found.hasQuotes && !found.hasEscapes
            || hasHeader && syntax.hasHeader == nil
        if !needsCSV, !found.hasStrayBackslash || found.hasNull,
            found.hasNull ? !(isNamedCSV && found.hasQuotes) : !hintsAtCSV
        {
            return true
        }
        if found.hasNull || found.hasEscapes || !hasHeader && (found.hasQuotes || found.hasStrayBackslash) {
            throw QueryError(
                "ambiguous-input",
                "cannot read '\(first.resource)': it looks like CSV, but PostgreSQL would keep its quotes and decode its "
                    + "backslashes",
                help: "add FORMAT csv or FORMAT text"
            )
        }
        return false
    }

    /// Examines the start of a file, or returns nil if its records do not have a cell for each column.
    private func evidence(in window: TextWindow) throws(QueryError) -> Evidence? {
        while window.count < CSVLayout.headBytes, !window.isAtEnd { try window.refill() }
        let first = Self.start(of: window.bytes)
        var (found, start, cells) = (Evidence(), first, [Columns.Bytes]())
        while self.split(window.bytes, from: start, isAtEnd: window.isAtEnd, into: &cells) == nil {
            guard !window.isAtEnd, window.count <= CellRequest.recordBytesLimit else { return nil }
            try window.refill()
        }
        found.hasNames = self.isHeader(cells)
        while let end = self.split(window.bytes, from: start, isAtEnd: window.isAtEnd, into: &cells),
            !Self.isEndMarker(cells)
        {
            defer { start = end }
            guard cells.count > 1 || cells[0].count > 0 else { continue }
            // A file with NULL markers is not CSV, so a later malformed record must not change its format.
            guard cells.count == self.names.count else { return found.hasNull ? found : nil }
            for cell in cells { self.examine(cell, &found) }
        }
        return found
    }

    private func examine(_ cell: Columns.Bytes, _ found: inout Evidence) {
        guard !cell.equals(Columns.Bytes("\\N")) else { return found.hasNull = true }
        if cell.count > 0, cell[0] == UInt8(ascii: "\"") { found.hasQuotes = true }
        var index = 0
        while index + 1 < cell.count {
            defer { index += 1 }
            guard cell[index] == Self.backslash else { continue }
            index += 1
            let byte = cell[index]
            if Self.control(byte) != nil || byte == self.separator || "\\x0123".utf8.contains(byte) {
                found.hasEscapes = true
            } else {
                found.hasStrayBackslash = true
            }
        }
    }
}
