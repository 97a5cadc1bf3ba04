internal import Columns
internal import Engine
internal import FluentSyntax
internal import JobPlan
internal import Synchronization

/// A value computed from a record, together with the column encoding in which it is passed to the next operator.
struct RecordOutput: Sendable {
    enum Encoding: Hashable {
        /// The value encoded by `ValueCodec`.
        case value
        /// A canonical key encoding, in which equal values have identical bytes.
        case key
        /// The canonical key encoding, or NULL for nil.
        case optionalKey
        /// The same, and also NULL for a list that has nil as an element.
        case matchedKey
        /// An order-preserving encoding, whose byte order matches the order of `sort`.
        case order
        /// A flag that is NULL if the value is nil.
        ///
        /// If `isCondition` is set, it is also NULL if the value is false.
        case presence(isCondition: Bool)
        /// An integer column and a float column, at most one of which is non-NULL.
        case number
        /// The sort key followed by the value and its length, so that the value can be recovered from the minimum or
        /// maximum cell.
        case ranked
        /// A number or string in the `ranked` encoding, or NULL for nil.
        ///
        /// NaN is treated as both the minimum and the maximum.
        case extreme(isMinimum: Bool)
        /// The length-prefixed value, so that cells can be concatenated, or NULL for nil.
        case element
        /// A map's field names in the format that ``RecordPadding`` reads, or NULL if the value is not a map.
        case fieldNames
        /// JSON with the extensions through which Python receives every float and string unchanged.
        case python
        case sql(SQLType)
    }

    let value: RecordValue
    let encoding: Encoding

    /// The name of the step or aggregate, for error messages.
    let operation: String

    /// The type check that the value takes part in, if it is an element of a join key.
    var joinKey: (check: JoinKeyCheck, element: Int, isRight: Bool)?

    /// The strings that have been compared, if the operator cannot check their lengths for each group.
    var texts: ComparedTexts?

    /// Whether a second column has the ``TextWidths`` of a string.
    var hasWidths: Bool = false

    static let wideInteger = SQLType.decimal(precision: SQLType.precisionLimit, scale: 0)

    init(_ value: RecordValue, _ encoding: Encoding, for operation: String) {
        self.value = value
        self.encoding = encoding
        self.operation = operation
    }

    var fields: [Field] {
        switch self.encoding {
        case .presence: [Field(self.value.name, .boolean)]
        case .number: [Field(self.value.name, Self.wideInteger), Field(self.value.name + " as float", .double)]
        case .python: [Field(self.value.name, .text)]
        case .sql(let type): [Field(self.value.name, type)]
        case _ where self.hasWidths: [Field(self.value.name, .bytea), Field(self.value.name + " as text", .bigint)]
        default: [Field(self.value.name, .bytea)]
        }
    }

    func append(_ value: Value, to rows: RowBuilder) throws(EvaluationError) {
        if let key = self.joinKey {
            try key.check.observe(value, element: key.element, isRight: key.isRight, at: self.value.range)
        }
        if value.has(.string) { self.texts?.add(value) }
        let isRight: Bool
        do { isRight = try self.encode(value, to: rows) } catch {
            throw EvaluationError(error, operation: self.operation, at: self.value.range)
        }
        if isRight, self.hasWidths {
            if value.has(.string) { rows.append(word: UInt64(TextWidths(value.text).bits)) } else { rows.appendNull() }
        }
        guard !isRight else { return }
        var code = EvaluationError.Code.typeMismatch(
            operation: self.operation,
            expected: self.encoding == .number ? TypeName.number : "a number or a string",
            found: value.typeName
        )
        if case .sql(let type) = self.encoding {
            let reason = "the column :\(self.value.name) has the type \(type), but its value is \(value.excerpt)"
            code = .invalidArgument(operation: self.operation, reason: reason)
        } else if value.has(.longInteger) {
            code = .integerOverflow(operation: self.operation)
        }
        throw EvaluationError(code, at: self.value.range)
    }

    /// Encodes a value into its cells, or returns false if the value has the wrong type.
    private func encode(_ value: Value, to rows: RowBuilder) throws(ValueWalkError) -> Bool {
        switch self.encoding {
        case .optionalKey where value.has(.nil), .extreme where value.has(.nil), .element where value.has(.nil):
            rows.appendNull()
        case .matchedKey where Self.hasNil(value): rows.appendNull()
        case .fieldNames where !value.has(.map): rows.appendNull()
        case .presence(let isCondition):
            if isCondition ? value.isTruthy : !value.has(.nil) { rows.append(word: 1) } else { rows.appendNull() }
        case .number: return Self.append(number: value, to: rows)
        case .sql(let type): return try rows.append(value, as: type, parsesText: true)
        case .extreme where !value.isNumber && !value.has(.string): return false
        default: try rows.appendBytes { buffer throws(ValueWalkError) in try self.write(value, to: &buffer) }
        }
        return true
    }

    private func write(_ value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        switch self.encoding {
        case .key, .optionalKey, .matchedKey: try ValueCodec.encodeKey(value, into: &buffer)
        case .order: try ValueCodec.encodeOrder(value, into: &buffer)
        case .ranked, .extreme:
            let isFirst = self.encoding == .extreme(isMinimum: true) && value.has(.float) && value.float.isNaN
            try ValueCodec.encodeOrder(isFirst ? .nil : value, into: &buffer)
            let start = buffer.count
            try ValueCodec.encode(value, into: &buffer)
            buffer.append(littleEndian: UInt32(truncatingIfNeeded: buffer.count - start))
        case .element:
            buffer.append(littleEndian: UInt32(0))
            try ValueCodec.encode(value, into: &buffer)
            buffer.replace(at: 0, littleEndian: UInt32(truncatingIfNeeded: buffer.count - 4))
        case .python:
            var json = ValueJSON(.python)
            try json.append(value, to: &buffer)
        case .fieldNames: try RecordPadding.appendNames(of: value, to: &buffer)
        default: try ValueCodec.encode(value, into: &buffer)
        }
    }

    private static func hasNil(_ key: Value) -> Bool {
        key.has(.nil) || key.has(.list) && (0..<key.count).contains { key.elements[$0].has(.nil) }
    }

    private static func append(number value: Value, to rows: RowBuilder) -> Bool {
        switch value.tag {
        case .nil, .float: rows.appendNull()
        case .integer: rows.append(wide: Int128(value.integer))
        case .longInteger:
            guard value.count <= SQLType.precisionLimit, let wide = Int128(value.text.string) else { return false }
            rows.append(wide: wide)
        default: return false
        }
        if value.has(.float) { rows.append(word: value.bits) } else { rows.appendNull() }
        return true
    }
}

/// The strings that a `min`, `max` or `top` has compared, in any of its groups.
///
/// Isolation: any thread.
final class ComparedTexts: Sendable {
    private let bits = Atomic<UInt32>(0)

    /// Whether some string spells no number, so that the values are meant as text.
    private let hasWords = Atomic<Bool>(false)

    func add(_ text: Value) {
        guard !self.hasWords.load(ordering: .relaxed), text.count > 0 else { return }
        let own: UInt32 = TextWidths(text.text).bits
        if own == 0 { self.hasWords.store(true, ordering: .relaxed) }
        if own & ~self.bits.load(ordering: .relaxed) != 0 { self.bits.bitwiseOr(own, ordering: .relaxed) }
    }

    /// Whether all strings so far spell numbers, and of different lengths.
    var areMisordered: Bool {
        TextWidths(bits: self.bits.load(ordering: .relaxed)).areMixed && !self.hasWords.load(ordering: .relaxed)
    }
}

/// The rule for decoding a value from the columns that an operator has produced.
enum ValueDecoding: Sendable {
    /// A value encoded by `ValueCodec`, or NULL for nil.
    case value
    /// A cell that was encoded as `ranked` or `extreme`.
    case ranked
    /// An `extreme` cell, and the ``TextWidths`` of the strings that the named aggregate has compared.
    case extreme(String)
    case sql(SQLType)
    /// A sum, stored as separate partial sums for integers and floats.
    case sum
    /// A mean, stored as separate sums and counts for integers and floats.
    case mean
    /// Concatenated elements, from which the given function computes its result.
    case elements(WindowAggregate.Function)

    var columnCount: Int {
        switch self {
        case .sum, .extreme: 2
        case .mean: 4
        default: 1
        }
    }

    /// Decodes one row's value from the columns that start at index `first`.
    func value(
        in columns: [Column],
        from first: Int,
        row: Int,
        _ arena: inout Arena
    ) throws(EvaluationError.Code) -> Value {
        let column = columns[first]
        var integers: Int128 { column.isNull(row) ? 0 : column.int128s[row] }
        switch self {
        case .sql(let type): return try column.value(at: row, type, in: &arena)
        case .sum where columns[first + 1].isNull(row): return try arena.integer(integers)
        case .sum: return Value(Double(integers) + columns[first + 1].doubles[row])
        case .mean:
            let count = columns[first + 2].int64s[row] + columns[first + 3].int64s[row]
            let total = Double(integers) + (columns[first + 1].isNull(row) ? 0 : columns[first + 1].doubles[row])
            return count == 0 ? .nil : Value(total / Double(count))
        case .elements(let function):
            return try Self.select(function, from: Engine.Bytes(column.texts.bytes(at: row)), &arena)
        case .extreme(let operation):
            let extreme: Value = try Self.ranked.value(in: columns, from: first, row: row, &arena)
            guard !columns[first + 1].isNull(row) else { return extreme }
            try TextWidths(bits: UInt32(columns[first + 1].int64s[row])).check(extreme, of: operation)
            return extreme
        case .value, .ranked:
            guard !column.isNull(row) else { return .nil }
            let bytes = Engine.Bytes(column.texts.bytes(at: row))
            guard case .ranked = self else { return try Self.decode(bytes, &arena) }
            let end = bytes.count - 4
            return try Self.decode(bytes.slice(end - Self.length(in: bytes, at: end), end), &arena)
        }
    }

    static func length(in bytes: Engine.Bytes, at offset: Int) -> Int {
        (0..<4).reduce(0) { $0 | Int(bytes[offset + $1]) << (8 * $1) }
    }

    private static func decode(_ bytes: Engine.Bytes, _ arena: inout Arena) throws(EvaluationError.Code) -> Value {
        do { return try ValueCodec.decode(bytes, in: &arena, text: .borrowed) } catch {
            throw error == .outOfMemory ? arena.exhaustion : .host(message: "cannot decode a record: \(error)")
        }
    }

    private static func select(
        _ function: WindowAggregate.Function,
        from bytes: Engine.Bytes,
        _ arena: inout Arena
    ) throws(EvaluationError.Code) -> Value {
        var values: [Value] = []
        var offset = 0
        while offset < bytes.count {
            let end = offset + 4 + self.length(in: bytes, at: offset)
            values.append(try self.decode(bytes.slice(offset + 4, end), &arena))
            offset = end
        }
        var walk = ValueWalk()
        // Decoded values are within the nesting limit, so the comparison cannot fail.
        values.sort { ((try? Value.compare($0, $1, walk: &walk)) ?? 0) < 0 }
        switch function {
        case .top(let count):
            if values.count > 1, let best = values.last { try TextWidths(among: values).check(best, of: "top") }
            return try arena.collection(.list, of: values.suffix(count).reversed())
        case .quantile(let fraction):
            if let other = values.first(where: { !$0.isNumber }) {
                throw .typeMismatch(operation: "quantile", expected: TypeName.number, found: other.typeName)
            }
            let rank = Int((fraction * Double(values.count)).rounded(.up))
            return values.isEmpty ? .nil : values[min(max(rank, 1), values.count) - 1]
        default: return try arena.collection(.list, of: values)
        }
    }
}
