package import FluentSyntax

/// An evaluated `(table SOURCE :key :field)` form, which defines a lookup table indexed by one field.
package struct TableDefinition: Sendable {
    package let source: ConnectorCall
    package let format: RecordFormat

    /// The field by which records are looked up.
    package let key: String

    /// The memory budget of the table.
    ///
    /// If nil, the job runner chooses it.
    package let memoryBytes: Int64?

    /// The time from which each row is valid, or nil if only the last row of a key is kept.
    package let validFrom: Validity?

    package enum Validity: Hashable, Sendable {
        case field(String)
        case messageTime
    }

    package static let validityOption: String = "valid-from"
    package static let constructor = "table"
    static let usage = "(table (distributed-files \"products.csv\" :format (csv :header true)) :key :id)"

    /// Validates the evaluated arguments of a call, and throws an error that contains all problems found.
    package init(_ call: ConnectorCall) throws(JobDefinitionError) {
        let form = JobForm(kind: .streamingJob, name: Self.constructor, options: [])
        var values: [String: Constant] = [:]
        if let memory = call.option("memory") { values["memory"] = memory }
        var reader = JobOptionReader(form: form, values: values, range: call.range)
        self = try reader.accepted(reader.table(call))
    }

    fileprivate init(
        source: ConnectorCall,
        format: RecordFormat,
        key: String,
        memoryBytes: Int64?,
        validFrom: Validity?
    ) {
        self.validFrom = validFrom
        self.source = source
        self.format = format
        self.key = key
        self.memoryBytes = memoryBytes
    }
}

extension JobOptionReader {
    fileprivate mutating func table(_ call: ConnectorCall) -> TableDefinition? {
        let memory = self.memory()
        guard call.arguments.count == 1, case .connector(let source) = call.arguments[0],
            StreamSetting(rawValue: source.name) == nil,
            ![StreamSourceCall.union, TableDefinition.constructor].contains(source.name)
        else {
            self.reportTable("a table needs exactly one source, which cannot be a union", at: call)
            return nil
        }
        guard !source.isStoreSource else {
            self.reportTable(
                "the source of a table cannot be a queue or (changes …); use lookup to read a map directly",
                at: call
            )
            return nil
        }
        guard let key = call.option("key")?.optionText else {
            self.reportTable("the :key of a table must be a field", at: call)
            return nil
        }
        let format = self.format(of: source, fallback: nil, standard: .json)
        switch format {
        case .json: break
        case .csv(let dialect) where dialect.hasHeader: break
        case .text, .csv, .bytes, .stored, .typed:
            let message = "a table needs records with named fields, which the format \(format.name) does not have"
            self.reportTable(message, at: call)
            return nil
        }
        var validity: TableDefinition.Validity?
        switch call.option(TableDefinition.validityOption) ?? .nil {
        case .nil: break
        case .keyword(let field): validity = .field(field)
        case .symbol("message-time") where source.traits.contains(.unbounded) && !source.traits.contains(.files):
            validity = .messageTime
        default:
            self.reportTable("the :valid-from of a table must be a field, or 'message-time for a topic", at: call)
            return nil
        }
        return TableDefinition(source: source, format: format, key: key, memoryBytes: memory, validFrom: validity)
    }

    private mutating func reportTable(_ message: String, at call: ConnectorCall) {
        let help = "write \(TableDefinition.usage)"
        self.problems.append(Diagnostic(.error, "option-value", message, help: help, at: call.range))
    }
}
