internal import Columns
internal import ConnectorKit
internal import SQLBinder
internal import WireFormat

/// The JSON format: objects that are either one per line or the elements of an array.
struct JSONFormat: TableFormat {
    let names = ["json", "jsonl", "ndjson"]
    let extensions = ["json", "jsonl", "ndjson"]
    let content = SinkContent.json

    // The layout of a file is always detected, so DuckDB's option `format` has no effect.
    let readOptions =
        FormatOption.text + [
            FormatOption("format", kind: .word(["auto", "array", "newline_delimited", "nd", "unstructured"]))
        ]

    let writeOptions = [
        FormatOption("array", kind: .flag), FormatOption("compression", kind: .word(["none", "gzip", "zstd"])),
    ]

    func recognises(_ head: [UInt8]) -> Bool {
        let tokens = head.lazy.filter { $0 > UInt8(ascii: " ") && $0 < 0x80 }
        return ["{\"", "{}", "[{", "[]"].contains { tokens.starts(with: $0.utf8) }
    }

    func open(
        _ input: TableInput,
        options: FormatOptions,
        columns declared: DeclaredColumns,
        description: inout MessageWriter
    ) throws(QueryError) -> any Table {
        let cellOptions = try options.cellOptions(isLoose: false)
        var schema = TextSchema(declaring: declared.fields ?? [], isDeclared: declared.fields != nil)
        if input.isFiles { try Self.sample(input, into: &schema, options: options, declared: declared) }
        for index in schema.columns.indices where options.inferredNames.contains(schema.columns[index].key) {
            schema.columns[index].isInferred = true
        }
        schema.write(to: &description)
        schema.writeReadings(to: &description)
        return Self.table(input, schema: schema, options: cellOptions)
    }

    func reopen(
        _ input: TableInput,
        options: FormatOptions,
        from description: inout MessageReader
    ) throws(QueryError) -> any Table {
        var schema = try description.described(TextSchema.init(from:))
        try description.described { reader throws(MessageError) in try schema.readReadings(from: &reader) }
        return Self.table(input, schema: schema, options: try options.cellOptions(isLoose: false))
    }

    private static func table(_ input: TableInput, schema: TextSchema, options: CellOptions) -> TextTable {
        TextTable(input, schema: schema, options: options) { request in
            var request = request
            if schema.isDeclared, schema.columns.contains(where: \.isInferred) {
                request.reportsUnknownFields = request.columns.count == schema.columns.count
            }
            return JSONCellReader(input, columns: schema.columns, isDeclared: schema.isDeclared, request: request)
        }
    }

    static func sample(
        _ input: TableInput,
        into schema: inout TextSchema,
        options: FormatOptions,
        declared: DeclaredColumns
    ) throws(QueryError) {
        let (cellOptions, isDeclared) = (try options.cellOptions(isLoose: false), schema.isDeclared)
        let request = CellRequest(columns: Array(schema.columns.indices), skipsErrors: true, isSampling: true)
        let reader = JSONCellReader(input, columns: schema.columns, isDeclared: isDeclared, request: request)
        var evidence: [JSONEvidence] = []
        var dates: [Int: TextEvidence] = [:]
        for (index, column) in schema.columns.enumerated() where column.needsPattern(cellOptions) {
            dates[index] = TextEvidence()
        }
        var sample = try TextSample(
            of: input,
            rowCount: isDeclared ? TextSample.statisticsRowCount : options.sampleRowCount,
            reader: reader,
            columnCount: { reader.keys.count },
            visit: { piece throws(QueryError) in
                for index in dates.keys { try dates[index]?.add(piece.batch.columns[index], isLoose: false) }
                for (index, values) in piece.batch.columns.enumerated() where !isDeclared {
                    if index == evidence.count { evidence.append(JSONEvidence()) }
                    try evidence[index].add(values, reader: reader, options: cellOptions)
                }
            }
        )
        if !isDeclared {
            guard !evidence.isEmpty else { throw self.explainMissingColumns(in: input) }
            schema.columns = [TextColumn](keys: reader.keys)
            if !sample.isComplete {
                schema.inference.missingColumns =
                    "the columns of '\(input.summary)' come from a sample; set sample_size => -1 to examine all records"
            }
            for (index, type) in try declared.types(of: schema.columns.map(\.field.name)).enumerated() {
                let isText: Bool = type == nil && options.flag("all_varchar") == true
                (schema.columns[index].field.type, schema.columns[index].isInferred) = (type ?? .text, type == nil)
                if type == nil, !isText {
                    evidence[index].infer(index, in: &schema, input, isComplete: sample.isComplete)
                }
                if schema.columns[index].needsPattern(cellOptions) { dates[index] = evidence[index].strings }
            }
            sample.rewrite { index, values in
                schema.columns[index].field.type == .json ? values : reader.contents(of: values)
            }
        }
        for (index, found) in dates where input.isFiles { found.applyPattern(to: &schema.columns[index]) }
        if isDeclared { Self.noteMissingKeys(reader.seen, in: &schema, of: input) }
        schema.statistics = try sample.statistics(of: input, columns: schema.columns, options: cellOptions)
    }

    private static func noteMissingKeys(_ seen: SeenKeys, in schema: inout TextSchema, of input: TableInput) {
        for (index, column) in schema.columns.enumerated() {
            let records: String = "in a sample of '\(input.summary)'"
            schema.columns[index].refusal = seen.misspelling(of: column.key, in: records)
            schema.columns[index].warning = seen.warning(about: column.key, in: records)
        }
    }

    /// Explains why no columns were found, by returning the error for the first malformed record or, failing that, for
    /// an empty input.
    private static func explainMissingColumns(in input: TableInput) -> QueryError {
        let request = CellRequest(columns: [], skipsErrors: false)
        let reader = JSONCellReader(input, columns: [], isDeclared: true, request: request)
        do throws(QueryError) {
            for file in try input.sampledFiles(isAll: false) {
                try reader.open(file.part(0, of: 1))
                _ = try reader.advance()
            }
        } catch {
            return error
        }
        return TextSchema.noColumns(in: input)
    }

    func encoders(
        for fields: [Field],
        options: FormatOptions
    ) throws(QueryError) -> @Sendable () throws(QueryError) -> any TableEncoder {
        let isArray = options.flag("array") ?? false
        return { JSONRowEncoder(fields, isArray: isArray) }
    }
}

/// The kinds of values seen in a sample of one JSON field.
private struct JSONEvidence {
    private var (hasStrings, hasNumbers, hasBooleans, hasContainers) = (false, false, false, false)
    private(set) var strings = TextEvidence()

    /// The first string, and the first value of another kind.
    private var examples: (string: String?, other: String?)
    private var numbers = TypeCandidates.numbers
    private var times = TypeCandidates.times
    private var nested = NestedSample()

    var hasOnlyEmptyLists: Bool { self.nestedType != nil && self.nested.hasOnlyEmptyLists }

    var nestedType: NestedType? { self.hasStrings || self.hasNumbers || self.hasBooleans ? nil : self.nested.type }

    var type: SQLType {
        switch (self.hasStrings, self.hasNumbers, self.hasBooleans, self.hasContainers) {
        case (_, false, false, false): self.times.best ?? .text
        case (false, true, false, false): self.numbers.best ?? .json
        case (false, false, true, false): .boolean
        default: .json
        }
    }

    /// Sets the type of a column, and records why it is not more specific.
    func infer(_ index: Int, in schema: inout TextSchema, _ input: TableInput, isComplete: Bool) {
        let name = schema.columns[index].field.name
        schema.columns[index].field.type = self.type
        // The columns of messages are declared from their sample, and a declaration has no pattern.
        if input.isFiles { self.strings.applyPattern(to: &schema.columns[index]) }
        if self.type == .json { schema.columns[index].field.nested = self.nestedType }
        if self.type == .json, !isComplete, self.hasOnlyEmptyLists {
            schema.columns[index].warning =
                "the lists in the column '\(schema.columns[index].key)' are empty in the sample, so their elements are "
                + "read as JSON; declare the column's type, or set sample_size => -1"
        }
        if schema.columns[index].field.type == .text {
            let doubt = self.strings.doubt(about: name)
            if doubt != nil { schema.inference.unordered.insert(name.lowercased()) }
            schema.inference.reasons[name.lowercased()] = doubt ?? self.strings.reason(about: name, isJSON: true)
        } else if let string = self.examples.string, let other = self.examples.other {
            schema.inference.reasons[name.lowercased()] =
                "the column '\(name)' is read as JSON, because it contains both \(other) and the string \(string); declare "
                + "its type with the option types, and set on_error for other values"
        }
    }

    mutating func add(_ values: Column, reader: JSONCellReader, options: CellOptions) throws(QueryError) {
        let texts = values.texts
        for row in 0..<values.count where texts[row].count > 0 {
            switch Unicode.Scalar(texts.bytes(at: row)[0]) {
            case "\"": self.hasStrings = true
            case "t", "f": self.hasBooleans = true
            case "{", "[": self.hasContainers = true
            default: self.hasNumbers = true
            }
            if texts.bytes(at: row)[0] == UInt8(ascii: "\"") {
                if self.examples.string == nil { self.examples.string = texts.bytes(at: row).excerpt }
            } else if self.examples.other == nil {
                self.examples.other = texts.bytes(at: row).excerpt
            }
        }
        if self.hasContainers { self.nested.add(values) }
        guard !self.hasBooleans, !self.hasContainers, self.hasStrings != self.hasNumbers else { return }
        guard self.hasStrings else { return try self.numbers.add(values, options: options) }
        let contents = reader.contents(of: values)
        try self.times.add(contents, options: options)
        try self.strings.add(contents, isLoose: false)
    }
}
