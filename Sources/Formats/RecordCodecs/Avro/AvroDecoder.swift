package import Columns

/// A decoder of Avro records, which is compiled for one writer's schema and skips the fields that are not wanted.
///
/// Isolation: one thread.
package final class AvroDecoder: BinaryDecoder {
    package let missingNames: [String]
    private let fields: [Field]
    private let resolver: AvroResolver
    private let plan: AvroRecordPlan
    private let isBare: Bool

    /// Compiles a decoder.
    ///
    /// `reader` supplies default values and aliases. If `isStrict` is set, the writer's schema must also resolve to it.
    /// After the frame of a registry, a value of the top-level type `bytes` has no length. A top-level value that is
    /// not a record fills the field `valueName`. The values of the fields `exactNames` must not be rounded.
    package init(
        writer: AvroSchema,
        reader: AvroSchema? = nil,
        isStrict: Bool = true,
        isFramed: Bool = false,
        fields: [Field],
        valueName: String = "value",
        exactNames: Set<String> = []
    ) throws(QueryError) {
        let resolver = AvroResolver(writer: writer, reader: reader ?? writer, isStrict: isStrict && reader != nil)
        resolver.exactNames = exactNames
        var plan = AvroRecordPlan(steps: [AvroStep(writer.root, of: writer)])
        if writer[writer.root].kind == .record {
            let read = try resolver.branch(of: reader?.root, for: writer.root, name: "value")
            plan = try resolver.record(writer.root, read, members: fields.map { .init($0.name, $0.type) }, prefix: "")
        } else {
            for field in fields {
                guard writer.hasRecords || field.name.lowercased() == valueName.lowercased() else {
                    resolver.missingNames.append(field.name)
                    plan.origins.append(.constant(.null, field.type.storage))
                    continue
                }
                let type = writer.hasRecords ? SQLType.structure([.init(field.name, field.type)]) : field.type
                var convert = try resolver.conversion(plan.steps[0], reader?.root, to: type, name: "value")
                if writer.hasRecords { convert = Conversions.chain(convert) { $0.member(at: 0, field.type) } }
                plan.origins.append(.scanned(0, convert))
            }
        }
        self.isBare = isFramed && writer[writer.root].kind == .bytes
        (self.fields, self.resolver, self.plan, self.missingNames) = (fields, resolver, plan, resolver.missingNames)
    }

    package func decode(_ records: Column) throws(QueryError) -> [Column] {
        let scanned = try self.isBare ? [records] : AvroScan.rows(of: records, self.plan.steps, self.resolver.layout)
        return try self.fields.indices.map { position throws(QueryError) in
            try self.column(position, of: scanned, count: records.count, rows: nil)
        }
    }

    func makeScan() -> AvroScan { AvroScan(self.plan.steps, self.resolver.layout, capacity: ColumnBatch.rowLimit) }

    func column(_ position: Int, of scanned: [Column], count: Int, rows: Selection?) throws(QueryError) -> Column {
        let column: Column
        do { column = try self.plan.column(position, of: scanned, count: count, rows: rows) } catch {
            throw error.isIncompatibleSchema
                ? error : error.prefixed(with: "the field '\(self.fields[position].name)' is invalid")
        }
        return try column.checkedForNulls(of: self.fields[position])
    }
}
