internal import Columns
internal import Parquet
internal import RecordCodecs
internal import WireFormat

/// One entry of a manifest or a manifest list.
struct AvroRecord: Sendable {
    private var values: [Int: Scalar] = [:]

    subscript(field: AvroField) -> Scalar {
        get { self.values[field.key] ?? .null }
        set { self.values[field.key] = newValue }
    }

    /// Returns a number, which is 0 if the format version lacks the field.
    func number(_ field: AvroField) -> Int { self[field].number ?? 0 }

    /// Encodes records as a file whose header declares the given schema.
    static func file(
        _ records: [AvroRecord],
        fields: [AvroField],
        declaring schema: JSONValue,
        metadata: [String: String]
    ) throws(QueryError) -> [UInt8] {
        let flat = try AvroSchema(AvroField.record("flat", fields, isNamedByID: true))
        let header = metadata.merging(["avro.schema": schema.text]) { $1 }
        let writer = try AvroFileWriter(flat, fields: fields.map(\.column), codec: .deflate, metadata: header)
        var bytes: [UInt8] = []
        for start in stride(from: 0, to: records.count, by: ColumnBatch.rowLimit) {
            let part = records[start...].prefix(ColumnBatch.rowLimit)
            let columns = fields.map { field in Column(field.type.storage, part.map { $0[field] }) }
            try writer.encode(ColumnBatch(columns, count: part.count)) { bytes += $0.array }
        }
        try writer.finish { bytes += $0.array }
        return bytes
    }
}

/// A reader of manifests or manifest lists, which converts only the columns and rows that its caller asks for.
///
/// Isolation: one thread.
final class AvroRecords {
    /// Some rows of a file, which are valid until the reader continues.
    struct Batch {
        fileprivate let reader: AvroRecords
        fileprivate let file: AvroFileReader
        private(set) var rows: Selection

        var count: Int { self.rows.count }

        func column(_ field: AvroField) throws(QueryError) -> Column {
            guard self.count > 0, let position = self.reader.fields.firstIndex(where: { $0.key == field.key }) else {
                return Column(field.type.storage, repeating: .null, count: self.count)
            }
            return try self.file.column(position, rows: self.rows)
        }

        mutating func keep(where isKept: (Int) -> Bool) {
            self.rows = self.rows.selecting(Selection((0..<self.count).filter(isKept)))
        }

        func records(_ fields: [AvroField]) throws(QueryError) -> [AvroRecord] {
            var records = [AvroRecord](repeating: AvroRecord(), count: self.count)
            for field in fields {
                let column = try self.column(field)
                for row in records.indices where !column.isNull(row) { records[row][field] = column[row] }
            }
            return records
        }

        /// Returns the range of a column in each entry of a manifest.
        func ranges(of field: IdentifiedField) throws(QueryError) -> [ValueRange] {
            let (lower, upper) = try (self.values(.lowerBounds, field.id), self.values(.upperBounds, field.id))
            let nans = field.type == .double ? try self.values(.nanCounts, field.id) : nil
            let (nulls, counts) = try (self.values(.nullCounts, field.id), self.column(.recordCount))
            return (0..<self.count).map { row in
                if lower[row] == .null, nulls[row] != .null, nulls[row] == counts[row] {
                    return ValueRange(constant: .null)
                }
                return field.range(lower: lower[row].data, upper: upper[row].data, mayHaveNaN: nans?[row] != .int64(0))
            }
        }

        private func values(_ map: AvroField, _ id: Int) throws(QueryError) -> [Scalar] {
            let entries = ListElements(of: try self.column(map), map.type.element ?? .null)
            let members = entries.values.members(map.type.children)
            defer { extendLifetime((entries, members)) }
            let (ends, keys) = (entries.ends.rows, members[0].int64s)
            return (0..<self.count).map {
                ends.range(at: $0).first { keys[$0] == Int64(id) }.map { members[1][$0] } ?? .null
            }
        }
    }

    let fields: [AvroField]
    private let required: [AvroField]
    private let partition: [AvroField]
    private var last: (schema: [UInt8], decoder: AvroDecoder)?

    /// Creates a reader of manifest lists.
    init() {
        (self.fields, self.partition) = (AvroField.manifestList(version: 2), [])
        self.required = [.manifestPath, .specID]
    }

    /// Creates a reader of the manifests of a partition spec.
    init(_ spec: PartitionSpec) {
        (self.fields, self.partition) = (AvroField.manifest(spec, version: 2), spec.fields.map { AvroField($0) })
        self.required =
            [.status, .path, .format, .recordCount, .fileBytes]
            + spec.fields.filter { $0.transform != .void }.map { AvroField($0) }
    }

    static func open(_ bytes: [UInt8]) throws(QueryError) -> AvroFileReader {
        try AvroFileReader(byteCount: bytes.count) { offset, buffer in
            unsafe UnsafeMutableRawBufferPointer(mutating: buffer.bytes.raw).copyBytes(
                from: bytes[offset..<offset + buffer.byteCount]
            )
        }
    }

    func read(_ bytes: [UInt8], _ body: (inout Batch) throws(QueryError) -> Void) throws(QueryError) {
        let file = try Self.open(bytes)
        let decoder = try self.decoder(for: file.schemaText)
        while case let count = try file.advance(with: decoder), count > 0 {
            var batch = Batch(reader: self, file: file, rows: Selection(range: 0..<count))
            try body(&batch)
        }
    }

    private func decoder(for text: [UInt8]) throws(QueryError) -> AvroDecoder {
        if let last = self.last, last.schema == text { return last.decoder }
        var document = try JSONValue(parsing: text)
        document["fields"] = .array(try self.flattened(document))
        let decoder = try AvroDecoder(writer: AvroSchema(document), fields: self.fields.map(\.column))
        if let field = self.required.first(where: { decoder.missingNames.contains($0.column.name) }) {
            throw .damaged("the field '\(field.name)' is missing")
        }
        self.last = (text, decoder)
        return decoder
    }

    /// Returns the fields of a writer's record with the nested records dissolved, and with the names of the columns.
    private func flattened(_ record: JSONValue, isPartition: Bool = false) throws(QueryError) -> [JSONValue] {
        let members = try record.list("fields")
        // Version 1 numbers partition fields by position, and some writers omit all IDs.
        let isPositional =
            isPartition && members.count == self.partition.count
            && Set(members.compactMap { $0["field-id"]?.integerValue }) != Set(self.partition.map(\.id))
        let candidates = isPartition ? self.partition : self.fields.filter { $0.key == $0.id }
        var result: [JSONValue] = []
        for (index, member) in members.enumerated() {
            let (name, id) = (try member.string("name"), member["field-id"]?.integerValue)
            if let type = member["type"], type["type"] == .string("record") {
                result += try self.flattened(type, isPartition: name == "partition")
                continue
            }
            let known =
                isPositional ? candidates[index] : candidates.first { id == nil ? $0.name == name : $0.id == id }
            result.append(
                JSONValue(["name": .string(known?.column.name ?? "\(name) \(isPartition)"), "type": member["type"]])
            )
        }
        return result
    }
}
