internal import Columns
internal import Parquet
internal import RecordCodecs
internal import WireFormat

/// One version of a table's partitioning.
struct PartitionSpec: Sendable {
    static let firstFieldID = 1_000

    let id: Int
    let document: JSONValue
    private(set) var fields: [PartitionField] = []

    init(_ document: JSONValue, source: (Int) -> IdentifiedField?) throws(QueryError) {
        self.id = try document.int("spec-id", or: 0)
        self.document = document
        for (index, json) in try document.list("fields").enumerated() {
            let column = source(try json.int("source-id")) ?? IdentifiedField(id: -1, name: "", type: .json)
            let id = try json.int("field-id", or: Self.firstFieldID + index)
            self.fields.append(
                try PartitionField(
                    id: id,
                    name: json.string("name"),
                    source: column,
                    transform: Transform(json.string("transform"), of: column)
                )
            )
        }
    }

    /// Creates the spec of a new table from terms such as `country`, `day(time)` and `bucket(16, id)`.
    init(creating terms: [String], in schema: TableSchema) throws(QueryError) {
        var fields: [JSONValue] = []
        for term in terms.flatMap(Self.separated) {
            var words = term.split { "(,)".contains($0) }.map { $0.split(separator: " ").joined(separator: " ") }.filter
            { !$0.isEmpty }
            var function = words.count > 1 ? words.removeFirst().lowercased() : "identity"
            // Spark also accepts plurals, and Trino puts the number last.
            if function.hasSuffix("s") { function.removeLast() }
            let number = words.count == 2 ? words.remove(at: Int(words[0]) == nil ? 1 : 0) : nil
            let column = schema.columns[try schema.columns.position(of: words.joined(separator: ", "))]
            let transform = function + (number.map { "[\($0)]" } ?? "")
            let name =
                function == "identity" ? column.name : "\(column.name)_\(function == "truncate" ? "trunc" : function)"
            let isTaken =
                fields.contains { $0["name"] == .string(name) }
                || name != column.name && schema.columns.contains { $0.name == name }
            guard Transform(transform, of: column) != .unknown(transform), !isTaken else {
                let problem =
                    isTaken ? "the name '\(name)' is already used" : "the transform is invalid for \(column.type)"
                let help = "use a column, year(c), month(c), day(c), hour(c), bucket(N, c) or truncate(N, c)"
                throw QueryError(
                    "option-value",
                    "it cannot be partitioned by '\(term.drop { $0 == " " })': \(problem)",
                    help: help
                )
            }
            let id = JSONValue.count(Self.firstFieldID + fields.count)
            fields.append(
                JSONValue([
                    "source-id": .count(column.id), "field-id": id, "name": .string(name),
                    "transform": .string(transform),
                ])
            )
        }
        try self.init(JSONValue(["spec-id": .integer(0), "fields": .array(fields)])) { schema.columns.find($0)?.field }
    }

    private static func separated(_ list: String) -> [Substring] {
        var depth = 0
        return list.split {
            depth += $0 == "(" ? 1 : $0 == ")" ? -1 : 0
            return $0 == "," && depth == 0
        }
    }

    var isPartitioned: Bool { self.fields.contains { $0.transform != .void } }

    /// Returns the bounds on partition fields, by position, that follow from bounds on columns, by field ID.
    func project(_ bounds: [ColumnBound]) -> [ColumnBound] {
        self.fields.enumerated().flatMap { position, field in
            bounds.filter { $0.field == field.source.id }.compactMap(field.project).map {
                ColumnBound(field: position, lower: $0, upper: $1)
            }
        }
    }

    /// Computes the partition values of rows, which are NULL for a field that their schema lacks.
    func keys(of batch: ColumnBatch, in schema: TableSchema) throws(QueryError) -> [Column] {
        try self.fields.map { field throws(QueryError) in
            guard field.transform != .void, let path = schema.columns.find(field.source.id) else {
                return Column(field.result.type.storage, repeating: .null, count: batch.count)
            }
            return try field.transform.apply(to: path.values(in: batch.columns[path.column]), of: field.source)
        }
    }
}

/// A value by which a table is partitioned.
struct PartitionField: Sendable {
    let id: Int
    let name: String
    let source: IdentifiedField
    let transform: Transform

    /// The type of the partition values, which are read as JSON if it is unknown.
    var result: IdentifiedField {
        switch self.transform {
        case .identity, .truncate, .void: self.source
        case .unknown: IdentifiedField(id: self.id, name: self.name, type: .json)
        default: IdentifiedField(id: self.id, name: self.name, type: self.transform == .day ? .date : .integer)
        }
    }

    fileprivate func project(_ bound: ColumnBound) -> (lower: Scalar?, upper: Scalar?)? {
        func transformed(_ value: Scalar?) -> Scalar? {
            value.flatMap { try? self.transform.apply(to: Column(self.source.type.storage, [$0]), of: self.source)[0] }
        }
        switch self.transform {
        case .void, .unknown: return nil
        case .identity: return (bound.lower, bound.upper)
        case .bucket: return bound.lower == bound.upper ? (transformed(bound.lower), transformed(bound.upper)) : nil
        case .truncate:
            // A bound of text need not be valid UTF-8, and only valid text keeps its order when it is truncated.
            let isValid = self.source.type != .text || String(validating: bound.lower?.data ?? [], as: UTF8.self) != nil
            return (isValid ? transformed(bound.lower) : nil, bound.upper)
        default:
            // Old writers rounded times before 1970 up.
            return (transformed(bound.lower), transformed(bound.upper)?.number.map { Scalar($0 < 0 ? $0 + 1 : $0) })
        }
    }
}
