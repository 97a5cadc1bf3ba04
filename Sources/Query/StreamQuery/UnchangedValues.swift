package import Columns

/// The columns of a table in which Debezium may send a placeholder instead of a large value that has not changed.
package struct UnchangedValues: Sendable {
    private static let placeholder = "__debezium_unavailable_value"

    /// The placeholder as text, as encoded bytes, and as Debezium adapts it to JSON, hstore and array columns.
    private static let forms: [Buffer] = {
        let (text, bytes) = (Self.placeholder, Array(Self.placeholder.utf8))
        let strings = [text, "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==", bytes.map { String($0, radix: 16) }.joined()]
        let numbers = ["", ".0"].map { fraction in "[\(bytes.map { "\($0)\(fraction)" }.joined(separator: ","))]" }
        let others = ["{\"\(text)\":\"\(text)\"}", "[\"b68a35a7-17ad-35b3-af2a-ae46edb4545a\"]"]
        let forms: [String] = strings.flatMap { [$0, "\"\($0)\"", "[\"\($0)\"]"] }
        return (forms + numbers + others).map { Buffer(copying: Array($0.utf8)) }
    }()

    private let fields: [Field]
    private let table: String

    /// The placeholder of a format that has its own, which replaces those of Debezium.
    private let marker: Buffer?

    /// For each nested column, the forms that are values of its type, in that type's encoding.
    private let encodedForms: [[Buffer]]

    /// Creates an instance for batches that have the given fields of a table.
    package init(_ fields: [Field], of table: String, marker: [UInt8]? = nil) {
        self.marker = marker.map { Buffer(copying: $0) }
        self.fields = fields
        self.table = table
        self.encodedForms = fields.map { field -> [Buffer] in
            guard field.type.element != nil else { return [] }
            let texts = Column(.bytes, Self.forms.map { Scalar.bytes($0.bytes.array) })
            let values = try? NestedParser.parse(texts, as: field.type, .json, isLenient: true)
            return (values?.scalars ?? []).compactMap { value -> Buffer? in
                guard case .bytes(let bytes) = value else { return nil }
                return Buffer(copying: bytes)
            }
        }
    }

    /// Returns the columns that contain the placeholder, for each row that has any.
    package func find(in rows: ColumnBatch) -> [Int: [Int]] {
        var found: [Int: [Int]] = [:]
        let shortest = self.marker?.bytes.count ?? Self.placeholder.utf8.count
        for (position, column) in rows.columns.enumerated() where column.storage == .bytes {
            let texts = column.texts
            let forms = (self.marker.map { [$0] } ?? Self.forms + self.encodedForms[position]).map(\.bytes)
            for row in 0..<rows.count where texts[row].count >= shortest {
                let text = texts.bytes(at: row)
                if forms.contains(where: { $0.equals(text) }) { found[row, default: []].append(position) }
            }
        }
        return found
    }

    /// Returns the error for a placeholder whose value is not known.
    package func unknownValue(in column: Int) -> QueryError {
        let problem =
            self.marker == nil
            ? "contains \(Self.placeholder), which Debezium sends for an unchanged value"
            : "was not sent because it is large and unchanged"
        return QueryError(
            "unavailable-value",
            "the column '\(self.fields[column].name)' of '\(self.table)' \(problem), but the earlier value of the row is "
                + "not known",
            help: "set REPLICA IDENTITY FULL on the source table, and take a new snapshot"
        )
    }
}
