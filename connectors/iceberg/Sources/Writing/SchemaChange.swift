internal import Columns
internal import Parquet

/// The difference between the schema in which a sink has encoded rows and a later schema of its table.
struct SchemaChange {
    static let code = "schema-changed"

    private let old: [IdentifiedField]
    private let new: [IdentifiedField]

    /// The IDs of the old columns that the job writes.
    private let written: Set<Int>

    /// Compares two schemas for a job that writes the given fields, or all columns if they are nil.
    init(from old: TableSchema, to new: TableSchema, writing fields: [Field]?) {
        (self.old, self.new) = (old.columns, new.columns)
        let positions = fields?.compactMap { try? old.columns.position(of: $0.name) } ?? Array(old.columns.indices)
        self.written = Set(positions.map { old.columns[$0].id })
    }

    /// The reason why files of the old schema would lose values or be invalid, or nil if they can be committed.
    var conflict: String? {
        let dropped = self.old.first { self.written.contains($0.id) && self.successor(of: $0) == nil }
        return dropped.map { "the column '\($0.name)' was dropped" } ?? Self.conflict(self.old, self.new, in: "")
    }

    private static func conflict(_ old: [IdentifiedField], _ new: [IdentifiedField], in path: String) -> String? {
        for field in new {
            let (name, same) = (path + field.name, old.first { $0.id == field.id })
            if let namesake = try? old.position(of: field.name), old[namesake].id != field.id {
                return "the column '\(name)' was replaced"
            }
            if field.isRequired, same?.isRequired != true { return "the column '\(name)' became required" }
            if let same, let inner = self.conflict(same.children, field.children, in: name + ".") { return inner }
        }
        return nil
    }

    /// Returns the column with the same name, which a restarted job would write, or else the renamed column.
    private func successor(of column: IdentifiedField) -> IdentifiedField? {
        (try? self.new.position(of: column.name)).map { self.new[$0] } ?? self.new.first { $0.id == column.id }
    }

    /// Converts rows of the old schema to the new one, or throws if a value would be lost or invalid.
    func convert(_ rows: ColumnBatch, to metadata: TableMetadata) throws(QueryError) -> ColumnBatch {
        do throws(QueryError) {
            var (fields, positions) = ([Field](), [Int]())
            for (position, column) in self.old.enumerated() {
                guard let successor = self.successor(of: column) else {
                    guard self.written.contains(column.id) else { continue }
                    let help = "add the column again, or remove it from the job, and resume"
                    throw QueryError(Self.code, "the job still writes '\(column.name)'", help: help)
                }
                guard
                    (0..<rows.count).contains(where: { !rows.columns[position].isNull($0) })
                        || self.written.contains(column.id)
                else { continue }
                // A cast could assign the members of a structure by their positions.
                guard !column.type.isNested || column.type == successor.type else {
                    throw QueryError(Self.code, "'\(column.name)' cannot be converted to \(successor.type)")
                }
                fields.append(Field(successor.name, column.type))
                positions.append(position)
            }
            return try RowConverter(fields, to: metadata).convert(rows.selecting(columns: positions))
        } catch {
            let help =
                error.code == Self.code && !error.help.isEmpty ? error.help : "undo the change, and resume the job"
            let message = "its schema has changed (\(self.conflict ?? "")): \(error.message)"
            throw QueryError(Self.code, message, help: help, cause: .permanent)
        }
    }
}
