internal import Columns
internal import Parquet
internal import RecordCodecs
internal import WireFormat

/// A field of a manifest or a manifest list, which is read and written as one column.
struct AvroField: Sendable {
    let id: Int

    /// The number of the column, which for a partition value must differ from the IDs of all other fields.
    private(set) var key: Int
    var name: String
    var type: SQLType
    var schema: JSONValue
    var isOptional = false

    /// The format versions that have the field.
    var versions = 1...2

    init(_ id: Int, _ name: String, _ type: SQLType, versions: ClosedRange<Int> = 1...2) {
        (self.id, self.key, self.name, self.type, self.versions) = (id, id, name, type, versions)
        let names: [SQLType: String] = [
            .boolean: "boolean", .integer: "int", .bigint: "long", .double: "double", .text: "string",
        ]
        self.schema = .string(names[type] ?? "bytes")
    }

    init(_ id: Int, _ name: String, record fields: [AvroField]) {
        self.init(id, name, .structure(fields.map { .init($0.name, $0.type) }))
        self.schema = Self.record("r\(id)", fields)
    }

    init(_ id: Int, _ name: String, list element: AvroField, versions: ClosedRange<Int> = 1...2) {
        self.init(id, name, .list(element.type), versions: versions)
        self.schema = JSONValue(["type": .string("array"), "items": element.schema, "element-id": .count(element.id)])
        self.isOptional = true
    }

    /// Creates a map from field IDs to values, whose own ID follows `keyID`.
    init(_ id: Int, _ name: String, keyID: Int, value: SQLType) {
        self.init(id, name, .map(key: .integer, value: value))
        let entry = Self.record(
            "k\(keyID)_v\(keyID + 1)",
            [AvroField(keyID, "key", .integer), AvroField(keyID + 1, "value", value)]
        )
        self.schema = JSONValue(["type": .string("array"), "logicalType": .string("map"), "items": entry])
        self.isOptional = true
    }

    /// Creates the field of a partition value, whose times are plain numbers because writers annotate them differently.
    init(_ partition: PartitionField) {
        let result = partition.result
        let plain: SQLType =
            result.type == .date
            ? .integer : [.time, .timestamp, .timestamptz].contains(result.type) ? .bigint : result.type
        let name = partition.name.unicodeScalars.map {
            $0.isASCII && $0.properties.isXIDContinue ? String($0) : "_x" + String($0.value, radix: 16, uppercase: true)
        }.joined()
        self.init(partition.id, name.first?.isNumber == false ? name : "_" + name, plain)
        self.isOptional = true
        self.key = ~partition.id
        func fixed(_ size: Int, _ logical: String? = nil) -> JSONValue {
            JSONValue([
                "type": .string("fixed"), "name": .string("fixed_\(partition.id)"), "size": .count(size),
                "logicalType": logical.map(JSONValue.string),
            ])
        }
        switch result.type {
        case .date, .time:
            self.schema = JSONValue([
                "type": self.schema, "logicalType": .string(result.type == .date ? "date" : "time-micros"),
            ])
        case .timestamp, .timestamptz:
            self.schema = JSONValue([
                "type": self.schema, "logicalType": .string("timestamp-micros"),
                "adjust-to-utc": .boolean(result.type == .timestamptz),
            ])
        case .decimal(let precision, let scale):
            self.schema = fixed(PowersOfTen.wide(precision).minimalByteCount, "decimal")
            self.schema["precision"] = .count(precision)
            self.schema["scale"] = .count(scale)
        case .double where result.narrow != .wide: self.schema = .string("float")
        case .text where result.narrow == .uuid: self.schema = fixed(16, "uuid")
        case .bytea where result.fixedLength > 0: self.schema = fixed(result.fixedLength)
        default: break
        }
    }

    var optional: AvroField {
        var field = self
        field.isOptional = true
        return field
    }

    /// The column, which is named by its ID because writers disagree about some names.
    var column: Field { Field(String(self.key), self.type) }

    static func record(_ name: String, _ fields: [AvroField], isNamedByID: Bool = false) -> JSONValue {
        let members = fields.map { field in
            let type = field.isOptional ? JSONValue.array([.string("null"), field.schema]) : field.schema
            let name = JSONValue.string(isNamedByID ? String(field.key) : field.name)
            return JSONValue([
                "name": name, "type": type, "default": field.isOptional ? JSONValue.null : nil,
                "field-id": .count(field.id),
            ])
        }
        return JSONValue(["type": .string("record"), "name": .string(name), "fields": .array(members)])
    }

    /// Returns a value of this list or map, given its elements or the members of each element.
    func value(_ rows: [[Scalar]]) throws(QueryError) -> Scalar {
        let element = self.type.element ?? .null
        let types = element.isNested ? element.children : [element]
        let columns = types.enumerated().map { index, type in Column(type.storage, rows.map { $0[index] }) }
        let values = try element.isNested ? Column.structures(of: columns, types, count: rows.count) : columns[0]
        return try ListElements(values, ends: Selection([rows.count]), nulls: nil).lists(of: element)[0]
    }

    /// Reverses ``value(_:)``.
    func rows(of value: Scalar) -> [[Scalar]] {
        let element = self.type.element ?? .null
        let values = ListElements(of: Column(.bytes, [value]), element).values
        let columns = element.isNested ? values.members(element.children) : [values]
        return (0..<values.count).map { row in columns.map { $0[row] } }
    }
}

/// The fields of a manifest list.
extension AvroField {
    static let manifestPath = AvroField(500, "manifest_path", .text)
    static let manifestLength = AvroField(501, "manifest_length", .bigint)
    static let specID = AvroField(502, "partition_spec_id", .integer)
    static let manifestContent = AvroField(517, "content", .integer, versions: 2...2)
    static let manifestSequence = AvroField(515, "sequence_number", .bigint, versions: 2...2)
    static let minimumSequence = AvroField(516, "min_sequence_number", .bigint, versions: 2...2)
    static let addedSnapshot = AvroField(503, "added_snapshot_id", .bigint)
    static let addedFiles = AvroField(504, "added_files_count", .integer)
    static let existingFiles = AvroField(505, "existing_files_count", .integer)
    static let deletedFiles = AvroField(506, "deleted_files_count", .integer)
    static let addedRows = AvroField(512, "added_rows_count", .bigint)
    static let existingRows = AvroField(513, "existing_rows_count", .bigint)
    static let deletedRows = AvroField(514, "deleted_rows_count", .bigint)
    static let partitions = AvroField(507, "partitions", list: AvroField(508, "", record: Self.summary))
    static let manifestKey = AvroField(519, "key_metadata", .bytea).optional

    private static let summary = [
        AvroField(509, "contains_null", .boolean), AvroField(518, "contains_nan", .boolean).optional,
        AvroField(510, "lower_bound", .bytea).optional, AvroField(511, "upper_bound", .bytea).optional,
    ]

    static let counts: [AvroField] = [
        .addedFiles, .existingFiles, .deletedFiles, .addedRows, .existingRows, .deletedRows,
    ]

    static func manifestList(version: Int) -> [AvroField] {
        let start: [AvroField] = [
            .manifestPath, .manifestLength, .specID, .manifestContent, .manifestSequence, .minimumSequence,
            .addedSnapshot,
        ]
        let counts = version == 1 ? Self.counts.map(\.optional) : Self.counts
        return start.filter { $0.versions.contains(version) } + counts + [.partitions, .manifestKey]
    }
}

/// The fields of a manifest.
extension AvroField {
    static let status = AvroField(0, "status", .integer)
    static let snapshotID = AvroField(1, "snapshot_id", .bigint)
    static let sequence = AvroField(3, "sequence_number", .bigint).optional
    static let fileSequence = AvroField(4, "file_sequence_number", .bigint).optional
    static let content = AvroField(134, "content", .integer, versions: 2...2)
    static let path = AvroField(100, "file_path", .text)
    static let format = AvroField(101, "file_format", .text)
    static let recordCount = AvroField(103, "record_count", .bigint)
    static let fileBytes = AvroField(104, "file_size_in_bytes", .bigint)
    static let blockBytes = AvroField(105, "block_size_in_bytes", .bigint, versions: 1...1)
    static let valueCounts = AvroField(109, "value_counts", keyID: 119, value: .bigint)
    static let nullCounts = AvroField(110, "null_value_counts", keyID: 121, value: .bigint)
    static let nanCounts = AvroField(137, "nan_value_counts", keyID: 138, value: .bigint)
    static let lowerBounds = AvroField(125, "lower_bounds", keyID: 126, value: .bytea)
    static let upperBounds = AvroField(128, "upper_bounds", keyID: 129, value: .bytea)
    static let fileKey = AvroField(131, "key_metadata", .bytea).optional
    static let splitOffsets = AvroField(132, "split_offsets", list: AvroField(133, "", .bigint))
    static let equalityIDs = AvroField(135, "equality_ids", list: AvroField(136, "", .integer), versions: 2...2)
    static let referencedFile = AvroField(143, "referenced_data_file", .text, versions: 2...2).optional

    /// Returns the fields of a manifest, either as the file declares them or with the nested records dissolved.
    ///
    /// Avro encodes a record as the concatenation of its fields, so both forms describe the same bytes.
    static func manifest(_ spec: PartitionSpec, version: Int, isFlat: Bool = true) -> [AvroField] {
        let partition = spec.fields.map { AvroField($0) }
        var file: [AvroField] = [.content, .path, .format]
        file += isFlat ? partition : [AvroField(102, "partition", record: partition)]
        file += [.recordCount, .fileBytes, .blockBytes, AvroField(108, "column_sizes", keyID: 117, value: .bigint)]
        file += [.valueCounts, .nullCounts, .nanCounts, .lowerBounds, .upperBounds, .fileKey, .splitOffsets]
        file += [.equalityIDs, AvroField(140, "sort_order_id", .integer).optional, .referencedFile]
        file.removeAll { !$0.versions.contains(version) }
        let entry: [AvroField] =
            version == 1 ? [.status, .snapshotID] : [.status, .snapshotID.optional, .sequence, .fileSequence]
        return entry + (isFlat ? file : [AvroField(2, "data_file", record: file)])
    }
}
