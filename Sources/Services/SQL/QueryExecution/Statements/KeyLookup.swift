internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLBinder

/// The cached plan of a query that selects plain columns by their key, which runs without being parsed or bound.
///
/// It also serves the texts that differ only in the literals of the key.
final class KeyLookup {
    private enum Source {
        case parameter(Int)
        /// The literal at this offset of the original text.
        case literal(Int)
    }

    private static let textBytesLimit = 4_096

    /// The casts after a parameter that cannot change its value.
    private static let plainCasts: Set<Substring> = ["", "::bigint", "::int8", "::integer", "::text", "::varchar"]

    /// The ``QuerySession/planVersion`` for which the plan is valid.
    let version: QuerySession.PlanVersion
    let current: @Sendable () throws(QueryError) -> (any KeyedTable)?

    /// The name of the view in lower case.
    let view: String
    private let bytes: [UInt8]
    private var key: [(source: Source, field: Field)] = []
    private var literalRanges: [Range<Int>] = []
    private var columns: [Int]
    private var limit = Int.max

    /// Creates the plan, or returns nil if anything but the key depends on a parameter or on the time of binding.
    init?(
        _ query: InlineQuery,
        text bytes: [UInt8],
        uses: [(index: Int, range: Range<Int>)],
        version: QuerySession.PlanVersion
    ) {
        guard let table = query.table, bytes.count <= Self.textBytesLimit, query.conditions.count == query.keys.count,
            query.conditions.allSatisfy({ $0.kind == .compare(.equal) })
        else { return nil }
        (self.version, self.current, self.bytes) = (version, table.current, bytes)
        self.view = table.summary.lowercased()
        self.columns = Array(table.fields.indices)
        for (values, column) in zip(query.keys, table.keyColumns) {
            guard let range = values[0].range, range.upperBound <= bytes.count,
                bytes[..<range.lowerBound].last(where: { $0 > 32 }) == UInt8(ascii: "=")
            else { return nil }
            if let use = uses.first(where: { $0.range.lowerBound == range.lowerBound }) {
                let cast = String(decoding: bytes[use.range.upperBound..<range.upperBound], as: UTF8.self).lowercased()
                guard Self.plainCasts.contains(cast[...]) else { return nil }
                self.key.append((.parameter(use.index), table.fields[column]))
            } else {
                guard Self.literal(in: bytes, at: range.lowerBound)?.end == range.upperBound else { return nil }
                self.key.append((.literal(range.lowerBound), table.fields[column]))
                self.literalRanges.append(range)
            }
        }
        self.literalRanges.sort { $0.lowerBound < $1.lowerBound }
        guard uses.count == self.key.count - self.literalRanges.count else { return nil }
        for step in query.steps.dropFirst(2) {
            switch step.operation {
            case .project(let values):
                let positions = values.compactMap { step.inputs[0].columns.map(\.expression).firstIndex(of: $0) }
                guard positions.count == values.count else { return nil }
                self.columns = positions.map { self.columns[$0] }
            case .limit(let count?, 0) where Self.ends(bytes, with: "limit \(count)"):
                self.limit = min(self.limit, count)
            default: return nil
            }
        }
    }

    private static func ends(_ bytes: [UInt8], with clause: String) -> Bool {
        String(decoding: bytes, as: UTF8.self).lowercased().split { $0.isWhitespace || $0 == ";" }.suffix(2)
            .joined(separator: " ") == clause
    }

    /// Reads an integer of at most 18 digits, or a string without a quote inside.
    private static func literal(in bytes: [UInt8], at start: Int) -> (value: ParameterValue, end: Int)? {
        if bytes[start...].first == UInt8(ascii: "'") {
            guard let end = bytes[(start + 1)...].firstIndex(of: bytes[start]),
                String(validating: bytes[start..<end], as: UTF8.self) != nil
            else { return nil }
            return (ParameterValue(.bytes(Array(bytes[start + 1..<end])), .text), end + 1)
        }
        let digits = bytes[start...].prefix { $0 &- 48 < 10 }
        guard (1...18).contains(digits.count) else { return nil }
        return (ParameterValue(.int64(digits.reduce(0) { 10 * $0 + Int64($1 - 48) }), .bigint), digits.endIndex)
    }

    /// Returns the literals of a text, or nil if it differs from the original text in anything else.
    func literals(in text: [UInt8]) -> [ParameterValue]? {
        var (values, original, offset) = ([ParameterValue](), 0, 0)
        for range in self.literalRanges {
            guard text[offset...].starts(with: self.bytes[original..<range.lowerBound]),
                let literal = Self.literal(in: text, at: offset + range.lowerBound - original)
            else { return nil }
            values.append(literal.value)
            (original, offset) = (range.upperBound, literal.end)
        }
        return text[offset...] == self.bytes[original...] ? values : nil
    }

    /// Whether the view has been replaced since the plan was made.
    var isObsolete: Bool { (try? self.current()) == nil }

    /// Returns the result, or nil if the statement must be bound and run in the ordinary way.
    func rows(parameters: [ParameterValue], literals: [ParameterValue]) throws(QueryError) -> ColumnBatch? {
        var key: [Scalar] = []
        for (source, field) in self.key {
            let value =
                switch source {
                case .parameter(let index): parameters[index]
                case .literal(let offset): literals[self.literalRanges.count { $0.lowerBound < offset }]
                }
            guard value.value != .null, value.type == field.type || value.type.isInteger && field.type.isInteger
            else { return nil }
            key.append(value.value)
        }
        guard let rows = try self.current()?.rows(withKey: key, limit: InlineQuery.rowLimit),
            // The binder normalises the spelling of a UUID and the padding of a CHAR(n).
            rows.count > 0 || !self.key.contains(where: { $0.field.narrow == [.uuid] || $0.field.narrow == [.padded] })
        else { return nil }
        return (rows.count > self.limit ? rows[0..<self.limit] : rows).selecting(columns: self.columns)
    }
}
