import FluentSyntax

extension JobOptionReader {
    /// Returns the CSV dialect that a call specifies for a source or sink, which may be the call itself.
    mutating func dialect(of call: ConnectorCall, for connector: ConnectorCall) -> CSVDialect {
        var dialect = CSVDialect(hasHeader: false, separator: self.character("separator", of: call))
        if let names = self.names(of: call) {
            dialect.hasHeader = true
            dialect.names = names
        } else {
            dialect.hasHeader = self.flag("header", of: call)
        }
        dialect.escape = self.character("escape", of: call, allowsQuote: true)
        dialect.comment = self.character("comment", of: call)
        dialect.allowsShortRows = self.flag("short-rows", of: call)
        dialect.skipsTotals = self.optionalFlag("skip-totals", of: call)
        dialect.quotes = self.optionalFlag("quote", of: call)
        // Messages and requests go to programs, and not to spreadsheets.
        dialect.escapesFormulas =
            self.optionalFlag("escape-formulas", of: call) ?? !connector.traits.isDisjoint(with: [.files, .console])
        if let lines = call.option("skip"), lines != .nil {
            if case .integer(let count) = lines, (0...1_000).contains(count) {
                dialect.skippedLines = Int(count)
            } else {
                self.refuse("skip", of: call, "must be a number of lines from 0 to 1000", help: "write :skip 3")
            }
        }
        dialect.types = self.types(of: call)
        self.readDecimal(of: call, into: &dialect)
        if case .named(let types) = dialect.types, !dialect.hasHeader,
            types.keys.contains(where: { CSVDialect.position(named: $0) == nil })
        {
            let help = "write :header true, or refer to columns by position, as in :types {:column2 'float}"
            self.refuse("types", of: call, "refers to columns by name, but there is no header", help: help)
        }
        return dialect
    }

    private mutating func optionalFlag(_ name: String, of call: ConnectorCall) -> Bool? {
        (call.option(name) ?? .nil) == .nil ? nil : self.flag(name, of: call)
    }

    private mutating func readDecimal(of call: ConnectorCall, into dialect: inout CSVDialect) {
        guard let value = call.option("decimal"), value != .nil else { return }
        guard case .string(let bytes) = value, bytes.count == 1,
            [UInt8(ascii: ","), UInt8(ascii: ".")].contains(bytes[0])
        else { return self.refuse("decimal", of: call, "must be a comma or a period", help: "write :decimal \",\"") }
        dialect.decimal = bytes[0]
        if dialect.types == .text {
            let help = "write :types 'infer, or :types {:price 'float}"
            self.refuse("decimal", of: call, "has no effect, because all columns are text", help: help)
        }
    }

    /// Returns the column names for the output header, if the call specifies them.
    private func names(of call: ConnectorCall) -> [String]? {
        switch call.option("header") {
        case .list(let elements): return elements.map { $0.optionText ?? "" }
        case .string(let bytes): return [String(decoding: bytes, as: UTF8.self)]
        default: return nil
        }
    }

    private mutating func character(
        _ name: String,
        of call: ConnectorCall,
        allowsQuote: Bool = false
    ) -> UInt8? {
        guard let value = call.option(name), value != .nil else { return nil }
        let lineEnds = [UInt8(ascii: "\n"), UInt8(ascii: "\r")]
        if case .string(let bytes) = value, bytes.count == 1, bytes[0] < 0x80, !lineEnds.contains(bytes[0]),
            allowsQuote || bytes[0] != UInt8(ascii: "\"")
        {
            return bytes[0]
        }
        self.refuse(
            name,
            of: call,
            "needs a string of one ASCII character other than a quote or a line ending",
            help: name == "separator" ? "write \",\", \";\" or \"\\t\"" : ""
        )
        return nil
    }

    private mutating func types(of call: ConnectorCall) -> CSVTypes {
        guard let value = call.option("types"), value != .nil else { return .text }
        if value.optionText == "infer" { return .inferred }
        if case .map(let entries) = value {
            var types: [String: CSVCellType] = [:]
            for entry in entries {
                guard let name = entry.key.optionText else { continue }
                types[name] = entry.value.optionText.flatMap { CSVCellType(rawValue: $0) }
            }
            if types.count == entries.count { return .named(types) }
        }
        let known = CSVCellType.allCases.map { "'\($0.rawValue)" }.joined(separator: ", ")
        self.refuse(
            "types",
            of: call,
            "needs 'infer or a map from columns to types; the types are \(known)",
            help: "write {:price 'float}"
        )
        return .text
    }

    mutating func refuse(_ option: String, of call: ConnectorCall, _ problem: String, help: String) {
        self.problems.append(
            Diagnostic(.error, "option-value", ":\(option) \(problem)", help: help, at: call.range)
        )
    }
}

extension JobOptionReader {
    /// Returns the format in which the engine decodes a source that may have the option `:delimiter`.
    ///
    /// Delimited records may contain newlines, so they must bypass the kernels and rewrites for lines of text.
    mutating func delimited(_ format: RecordFormat, of source: ConnectorCall) -> RecordFormat {
        guard source.hasDelimiter else { return format }
        if case .csv = format {
            let help = "to separate the fields of CSV, write :separator instead"
            self.refuse("delimiter", of: source, "applies only with :format 'text", help: help)
        } else if format != .text, format != .bytes {
            let help = "write :format 'text, and parse each record in the program"
            self.refuse("delimiter", of: source, "applies only with :format 'text", help: help)
        }
        return .bytes
    }
}

extension ConnectorCall {
    var hasDelimiter: Bool { self.traits.contains(.files) && (self.option("delimiter") ?? .nil) != .nil }
}
