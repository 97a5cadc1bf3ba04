internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The record fields that are derived from a split's file path.
///
/// Each is added to every record that does not already have a field of that name.
struct PlaceFields: ~Copyable {
    private var memory = Arena(limitBytes: 1 << 20)

    /// The names and values, alternating.
    private(set) var pairs: [Value] = []

    /// The names of all fields, including those without a value.
    private(set) var names: [String] = []

    /// The error, if a value does not have the type that the program declares for its field.
    private(set) var failure: CSVError?

    /// Loads the fields for the given split location.
    ///
    /// This invalidates any values returned earlier.
    mutating func set(_ place: SplitPlace?, format: RecordFormat) {
        self.memory.reset()
        self.pairs.removeAll()
        self.names = place?.fieldNames ?? []
        self.failure = nil
        for field in place?.fields ?? [] {
            // A path is too short to exhaust the arena.
            guard let name = self.memory.makeText(.string, utf8: field.name),
                let value = self.memory.makeText(.string, utf8: field.value)
            else { return }
            self.pairs += [name, self.typed(value, of: field, format)]
        }
    }

    private mutating func typed(_ text: Value, of field: SplitPlace.Field, _ format: RecordFormat) -> Value {
        guard case .csv(let dialect) = format, case .named(let types) = dialect.types, let type = types[field.name]
        else {
            return text
        }
        if let value = type.value(of: text.text, .plain) { return value }
        if text.count > 0, !text.text.isMissingValue {
            let advice = "rename the folder, or read the column as 'string"
            self.failure = .cell(field.value, column: field.name, type: type, isInferred: false, advice: advice)
        }
        return .nil
    }

    func value(of name: String) -> Value? {
        let index = stride(from: 0, to: self.pairs.count, by: 2).first { self.pairs[$0].text.string == name }
        return index.map { self.pairs[$0 + 1] }
    }

    /// Returns the given record with any missing path-derived fields added, or nil if the arena is full.
    func added(to record: Value, in arena: inout Arena) -> Value? {
        guard record.has(.map) else { return record }
        let known = record.pairs
        guard let elements = arena.makeElements(known.count + self.pairs.count) else { return nil }
        elements.copy(known)
        var count = known.count
        for index in stride(from: 0, to: self.pairs.count, by: 2) {
            let name = self.pairs[index]
            let isKnown = stride(from: 0, to: known.count, by: 2).contains { entry in
                known[entry].isText && Bytes.areEqual(known[entry].text, name.text)
            }
            if isKnown { continue }
            elements[count] = name
            elements[count + 1] = self.pairs[index + 1]
            count += 2
        }
        return Value(.map, of: elements.slice(0, count))
    }
}

extension Constant {
    /// Returns the value of a simple constant such as a number or string, or nil for any other constant.
    func simpleValue(in arena: inout Arena) -> Value? {
        switch self {
        case .nil: .nil
        case .boolean(let value): Value(value)
        case .integer(let value): Value(value)
        case .longInteger(let digits): arena.makeText(.longInteger, utf8: digits)
        case .float(let value): Value(value)
        case .string(let bytes): arena.makeText(.string, utf8: String(decoding: bytes, as: UTF8.self))
        case .symbol(let text): arena.makeText(.symbol, utf8: text)
        case .keyword(let text): arena.makeText(.keyword, utf8: text)
        case .regex, .list, .map, .set, .builtin, .function, .connector: nil
        }
    }
}
