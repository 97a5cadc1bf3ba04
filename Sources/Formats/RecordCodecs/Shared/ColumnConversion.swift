internal import CKernels
package import Columns
internal import Expressions

/// A compiled step of decoding or encoding, which processes a whole column and belongs to one thread.
typealias ColumnConversion = (Column) throws(QueryError) -> Column

/// A decoder of binary records that were all written with one schema.
///
/// Isolation: one thread.
package protocol BinaryDecoder: AnyObject {
    /// The requested columns and members that the schema lacks, and that are therefore NULL.
    var missingNames: [String] { get }

    /// Decodes each value of a column as one record, and throws if any of them is malformed.
    func decode(_ records: Column) throws(QueryError) -> [Column]
}

extension QueryError {
    /// Whether a schema does not fit the columns, so that skipping records would lose valid data.
    package var isIncompatibleSchema: Bool { self.code == "incompatible-schema" }

    static func malformed(_ problem: String) -> QueryError { QueryError("invalid-record", problem) }
    static func invalidSchema(_ problem: String) -> QueryError { QueryError("invalid-schema", problem) }

    static func incompatible(
        _ problem: String,
        help: String = "change the type of the column or the schema"
    ) -> QueryError {
        QueryError("incompatible-schema", problem, help: help)
    }

    static func lostNanoseconds(in name: String) -> QueryError {
        let help: String =
            "to round it down, declare the column's type, as in types => {'name': 'TIMESTAMP'}, or set :times in FluentAI"
        return .incompatible("the field '\(name)' has nanoseconds, but times have only microseconds", help: help)
    }

    /// Returns the error with text before its message.
    package func prefixed(with context: String) -> QueryError {
        QueryError(self.code, "\(context): \(self.message)", help: self.help, at: self.range, cause: self.cause)
    }
}

/// The conversions that Avro and Protobuf share.
enum Conversions {
    /// The maximum number of members that the columns of a schema may have in all, beyond which it is refused.
    static let memberLimit = 100_000

    /// Returns a cast that fails for a value whose digits it would drop, unless it converts a double to a decimal.
    ///
    /// Text converts to numbers other than decimals only if `parsesNumbers` is set.
    static func cast(
        from: SQLType,
        to: SQLType,
        of name: String,
        parsesNumbers: Bool = false
    ) throws(QueryError) -> ColumnConversion {
        let isSame = [
            [SQLType.timestamp, .timestamptz], [.timestamptz, .timestamp], [.text, .bytea], [.json, .text],
        ]
        if from == to || isSame.contains([from, to]) { return { $0 } }
        if to == .json { return { column throws(QueryError) in try TextConversion.json(column, from) } }
        if from == .bytea, to == .text { return { column throws(QueryError) in try column.checkedAsText() } }
        let isParsed = from == .text && !parsesNumbers && (to.isInteger || to == .double || to == .boolean)
        guard !isParsed, !(from.isNumeric && to == .boolean),
            let cast = try? Expression.makeCast(.column(0, from), to: to)
        else {
            throw .incompatible("the field '\(name)' cannot be converted from \(from) to \(to)")
        }
        let mayRound = to.isInteger && from == .double || (to.isInteger || to.isDecimal) && to.scale < from.scale
        let evaluator = try Evaluator(mayRound ? [cast, Expression.makeCast(cast, to: from)] : [cast])
        return { column throws(QueryError) in
            var result = ColumnBuilder(to.storage, capacity: column.count)
            for start in stride(from: 0, to: column.count, by: ColumnBatch.rowLimit) {
                let part = column[start..<min(column.count, start + ColumnBatch.rowLimit)]
                let values: [Column]
                do throws(QueryError) { values = try evaluator.evaluate(ColumnBatch([part], count: part.count)) } catch
                {
                    // A valid number that overflows shows that the column is too narrow.
                    throw from.isNumeric
                        ? QueryError.incompatible("the field '\(name)' does not fit: \(error.message)") : error
                }
                if mayRound, let row = (0..<part.count).first(where: { values[1][$0] != part[$0] }) {
                    let value = TextConversion.text(of: part[row], from)
                    throw QueryError.incompatible(
                        "the value \(value) of the field '\(name)' has more digits than \(to)"
                    )
                }
                result.append(values[0])
            }
            return result.column
        }
    }

    static func chain(_ first: @escaping ColumnConversion, _ second: @escaping ColumnConversion) -> ColumnConversion {
        { column throws(QueryError) in try second(first(column)) }
    }

    /// Returns a conversion that passes only the rows that are not NULL to `convert`, and only if there are any.
    static func skippingNulls(_ storage: Storage = .bytes, _ convert: @escaping ColumnConversion) -> ColumnConversion {
        { column throws(QueryError) in
            guard column.count > 0 else { return Column(storage, count: 0) }
            guard let nulls = column.nullFlags else { return try convert(column) }
            var (present, places) = (Selection(capacity: column.count), Selection(capacity: column.count))
            let (rows, positions) = (present.rows, places.rows)
            for row in 0..<column.count {
                rows[present.count] = UInt32(row)
                positions[row] = nulls[row] == 0 ? UInt32(present.count) : Selection.noRow
                present.count &+= 1 &- Int(nulls[row])
            }
            places.count = column.count
            var values = column.gathered(present)
            values.nulls = nil
            return try (present.count == 0 ? Column(storage, count: 0) : convert(values)).gatheredOrNull(places)
        }
    }
}

extension Column {
    /// Converts each value, including the zero of a NULL; `convert` returns nil for a value that is out of range.
    @inline(__always) func mapped<Value: BitwiseCopyable>(
        to type: SQLType,
        _ convert: (Int) -> Value?
    ) throws(QueryError) -> Column {
        var result = Column(type.storage, count: self.count)
        let values = result.values.cells(Value.self)
        for row in 0..<self.count {
            guard let value = convert(row) else { throw .malformed("a value is out of range for \(type)") }
            values[row] = value
        }
        result.nulls = self.nulls
        return result
    }

    /// Builds bytes for each row that is not NULL, and throws `problem` if `write` returns false.
    @inline(__always) func written(
        orFail problem: String = "",
        _ write: (Int, inout TextWriter) -> Bool
    ) throws(QueryError) -> Column {
        var isValid = true
        let result = try Column.nested(count: self.count, nulls: self.nulls) { isValid = write($0, &$1) && isValid }
        guard isValid else { throw .malformed(problem) }
        return result
    }

    func checkedAsText() throws(QueryError) -> Column {
        let texts = self.texts
        for row in 0..<self.count {
            if texts[row].isInline, (texts[row].head | texts[row].tail) & 0x8080_8080_8080_8080 == 0 { continue }
            let text = texts.bytes(at: row)
            guard unsafe weir_is_utf8(text.base.assumingMemoryBound(to: UInt8.self), text.count) != 0 else {
                throw .malformed("the string \(text.quoted) is not valid UTF-8")
            }
        }
        return self
    }

    /// Returns whether an integer that is not NULL satisfies a condition.
    @inline(__always) func containsInteger(where predicate: (Int64) -> Bool) -> Bool {
        let values: Cells<Int64> = self.int64s
        return (0..<self.count).contains { predicate(values[$0]) && !self.isNull($0) }
    }

    var hasNull: Bool { self.nullFlags.map { flags in (0..<self.count).contains { flags[$0] != 0 } } ?? false }

    func checkedForNulls(of field: Field) throws(QueryError) -> Column {
        guard !field.isNullable, self.hasNull else { return self }
        throw .malformed("the column '\(field.name)' is declared NOT NULL, but has no value")
    }

    /// Reinterprets the bits of 32-bit or 64-bit floats as doubles.
    func floats(isSingle: Bool) throws(QueryError) -> Column {
        guard isSingle else { return Column(.double, count: self.count, values: self.values, nulls: self.nulls) }
        let words = self.int64s
        return try self.mapped(to: .double) { Double(Float(bitPattern: UInt32(truncatingIfNeeded: words[$0]))) }
    }

    /// Returns a column with more capacity that starts with the same values.
    func grown(to capacity: Int) -> Column {
        var result = Column(self.storage, count: capacity)
        unsafe result.values.base.copyMemory(from: self.values.base, byteCount: self.count * self.storage.width)
        guard let old = self.nulls else { return result }
        let nulls = Buffer(byteCount: capacity, isZeroed: true)
        unsafe nulls.base.copyMemory(from: old.base, byteCount: self.count)
        result.nulls = nulls
        return result
    }
}

extension Bytes {
    /// The value of a big-endian integer in two's complement, or nil if it needs more than 128 bits.
    var signedInteger: Int128? {
        var value: Int128 = self.count > 0 && self[0] >= 0x80 ? -1 : 0
        for index in 0..<self.count {
            guard (value &<< 8) &>> 8 == value else { return nil }
            value = value &<< 8 | Int128(self[index])
        }
        return value
    }

    var rawBuffer: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(start: self.base, count: self.count) }
}

extension TextWriter {
    /// The maximum number of bytes and the maximum scale of a decimal of arbitrary precision.
    private static var decimalLimit: Int { 1_000 }

    /// Appends a decimal of any precision, given as big-endian two's complement, or returns false if it is too long.
    mutating func append(unscaled bytes: Bytes, scale: Int) -> Bool {
        guard bytes.count <= Self.decimalLimit, scale.magnitude <= Self.decimalLimit else { return false }
        if let value = bytes.signedInteger, (0...SQLType.precisionLimit).contains(scale) {
            self.append(decimal: value, scale: scale)
            return true
        }
        let isNegative = bytes.count > 0 && bytes[0] >= 0x80
        var digits: [UInt8] = []
        for index in 0..<bytes.count {
            var carry = isNegative ? Int(~bytes[index]) : Int(bytes[index])
            if isNegative, index == bytes.count - 1 { carry += 1 }
            var place = 0
            while place < digits.count || carry > 0 {
                if place == digits.count { digits.append(0) }
                carry += Int(digits[place]) << 8
                (digits[place], carry) = (UInt8(carry % 10), carry / 10)
                place += 1
            }
        }
        if !digits.isEmpty { digits.insert(contentsOf: repeatElement(0, count: max(-scale, 0)), at: 0) }
        while digits.count <= max(scale, 0) { digits.append(0) }
        if isNegative { self.append("-") }
        for place in digits.indices.reversed() {
            self.append(byte: 48 + digits[place])
            if place == scale, scale > 0 { self.append(".") }
        }
        return true
    }
}

extension Field {
    /// Creates a field of a nested type, which has the narrow types of its parts.
    init(_ type: SQLType, of parts: [Field]) {
        self.init("", type, isNullable: false)
        self.narrow = parts.flatMap { $0.narrow.fitted(to: $0.type) }.unlessWide
    }

    init(structureOf parts: [Field]) { self.init(.structure(parts.map { .init($0.name, $0.type) }), of: parts) }
}

extension [Field] {
    /// Returns the fields of both lists by name, with types that hold the values of both.
    package func united(with others: [Field]) throws(QueryError) -> [Field] {
        var result = self
        let names = Set(others.map(\.name))
        for index in result.indices where !names.contains(result[index].name) { result[index].isNullable = true }
        for var other in others {
            guard let index = result.firstIndex(where: { $0.name == other.name }) else {
                other.isNullable = true
                result.append(other)
                continue
            }
            let known = result[index]
            let merged = known.type.merged(with: other.type) { first, second in
                let pair = Set([first, second])
                return pair.contains(.json) ? .json : pair == [.text, .bytea] ? .bytea : SQLType.common(first, second)
            }
            guard let merged else {
                let problem = "the field '\(other.name)' has the conflicting types \(known.type) and \(other.type)"
                throw .incompatible(problem, help: "set the option schema to a reader's schema with a union of both")
            }
            result[index] = Field(known.name, merged, isNullable: known.isNullable || other.isNullable)
            if known.type == other.type, known.narrow == other.narrow { result[index].narrow = known.narrow }
        }
        return result
    }
}

/// An index of names, which prefers an exact match to one that differs in case, and both to an alias.
struct NameIndex {
    private var exact: [String: Int] = [:]
    private var folded: [String: Int] = [:]

    init(_ names: [String], aliases: [[String]] = []) {
        for (index, list) in aliases.enumerated() { for alias in list { self.folded[alias.lowercased()] = index } }
        for (index, name) in names.enumerated() { (self.exact[name], self.folded[name.lowercased()]) = (index, index) }
    }

    subscript(name: String) -> Int? { self.exact[name] ?? self.folded[name.lowercased()] }
}

/// Returns the types that a type of a schema contains at any depth, given the types that each type contains directly.
func descendants(of type: Int, children: (Int) -> [Int]) -> Set<Int> {
    var (seen, pending) = (Set<Int>(), children(type))
    while let next = pending.popLast() {
        if seen.insert(next).inserted { pending += children(next) }
    }
    return seen
}
