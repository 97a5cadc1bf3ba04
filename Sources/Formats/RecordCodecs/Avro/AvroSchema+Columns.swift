package import Columns
internal import WireFormat

extension AvroSchema.Node {
    /// The SQL type of the values, or nil if they contain other values.
    var scalarType: SQLType? {
        if let logical = self.logical { return logical.type }
        return switch self.kind {
        case .null: .null
        case .boolean: .boolean
        case .int: .integer
        case .long: .bigint
        case .float, .double: .double
        case .bytes, .fixed: .bytea
        case .string, .enum: .text
        case .record, .array, .map, .union: nil
        }
    }
}

/// The mapping between Avro's types and the types of columns.
extension AvroSchema {
    /// Whether the top-level values are records, whose fields are the columns.
    var hasRecords: Bool {
        let kinds = self.nonNullBranches(of: self.root).map { self[$0].kind }
        if self.namesAllBranches, kinds.count > 1 { return false }
        return kinds.contains(.record) && kinds.allSatisfy { [.record, .enum, .fixed].contains($0) }
    }

    /// Returns the columns, of which there is only one, named `value`, unless the top-level values are records.
    package func fields() throws(QueryError) -> [Field] {
        var budget = Conversions.memberLimit
        guard self.hasRecords else {
            var field = try self.field(self.root, depth: 0, budget: &budget)
            field.name = "value"
            return [field]
        }
        var fields: [Field]?
        for branch in self.branches(of: self.root) {
            let own = try self.fields(of: branch, depth: 0, budget: &budget)
            fields = try fields?.united(with: own) ?? own
        }
        return fields ?? []
    }

    private func fields(of record: Int, depth: Int, budget: inout Int) throws(QueryError) -> [Field] {
        try zip(self[record].members, self[record].children).map { member, child throws(QueryError) in
            var field = try self.field(child, depth: depth, budget: &budget)
            field.name = member.name
            return field
        }
    }

    func field(_ index: Int, depth: Int, budget: inout Int) throws(QueryError) -> Field {
        budget -= 1
        guard budget > 0 else { throw Self.tooLarge }
        let node = self[index]
        var result = Field("", node.scalarType ?? .json, isNullable: node.kind == .null)
        if node.scalarType != nil {
            result.narrow = node.kind == .float ? [.widenedFloat] : node.logical == .uuid ? [.uuid] : []
        } else if node.kind == .union {
            let branches = self.nonNullBranches(of: index)
            let types = Set(branches.map { self[$0].scalarType ?? .json })
            result.type = types == [.integer, .bigint] ? .bigint : types.count > 1 ? .json : types.first ?? .null
            if self.namesAllBranches, branches.count > 1 { result.type = .json }
            if branches.count == 1 { result = try self.field(branches[0], depth: depth, budget: &budget) }
            result.isNullable = branches.count < node.children.count
        } else if depth >= SQLType.depthLimit {
            return result
        } else if node.kind != .record {
            let element = try self.field(node.children[0], depth: depth + 1, budget: &budget)
            guard node.kind == .map else { return Field(.list(element.type), of: [element]) }
            return Field(.map(key: .text, value: element.type), of: [Field("", .text), element])
        } else if !node.members.isEmpty, !descendants(of: index, children: { self[$0].children }).contains(index) {
            return Field(structureOf: try self.fields(of: index, depth: depth + 1, budget: &budget))
        }
        return result
    }

    /// Creates the schema of a record with the given columns, whose nested records are named after their paths.
    package init(for fields: [Field], name: String = "Row") throws(QueryError) {
        var narrow = fields.flatMap { $0.narrow.fitted(to: $0.type) }[...]
        try self.init(Self.record(fields, name: name, narrow: &narrow))
    }

    private static func record(
        _ fields: [Field],
        name: String,
        narrow: inout ArraySlice<NarrowType>
    ) throws(QueryError) -> JSONValue {
        let members = try fields.map { field throws(QueryError) -> JSONValue in
            guard field.name.first?.isNumber == false,
                field.name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") })
            else {
                let help = "rename it with ASCII letters, digits and underscores, and do not start with a digit"
                throw QueryError("invalid-schema", "'\(field.name)' is not a valid name for an Avro field", help: help)
            }
            let type = try self.type(
                field.type,
                isNullable: field.isNullable,
                name: "\(name)_\(field.name).Value",
                narrow: &narrow
            )
            return JSONValue([
                "name": .string(field.name), "type": type, "default": field.isNullable ? JSONValue.null : nil,
            ])
        }
        return JSONValue(["type": .string("record"), "name": .string(name), "fields": .array(members)])
    }

    private static func type(
        _ type: SQLType,
        isNullable: Bool = true,
        name: String,
        narrow: inout ArraySlice<NarrowType>
    ) throws(QueryError) -> JSONValue {
        func annotated(_ base: String, _ logical: String, _ more: KeyValuePairs<String, JSONValue?> = [:]) -> JSONValue
        {
            .object(
                [.init("type", .string(base)), .init("logicalType", .string(logical))]
                    + (JSONValue(more).objectMembers ?? [])
            )
        }
        let hint = type.isNested ? nil : narrow.popFirst()
        let json: JSONValue
        switch type {
        case .null: return .string("null")
        case .boolean: json = .string("boolean")
        case .integer: json = .string("int")
        case .bigint: json = .string("long")
        case .double: json = .string(hint == .real || hint == .widenedFloat ? "float" : "double")
        case .text: json = hint == .uuid ? annotated("string", "uuid") : .string("string")
        case .bytea: json = .string("bytes")
        case .json: json = JSONValue(["type": .string("string"), "sqlType": .string("JSON")])
        case .decimal(let precision, let scale):
            json = annotated("bytes", "decimal", ["precision": .count(precision), "scale": .count(scale)])
        case .date: json = annotated("int", "date")
        case .time: json = annotated("long", "time-micros")
        case .timestamp: json = annotated("long", "local-timestamp-micros")
        case .timestamptz: json = annotated("long", "timestamp-micros")
        case .interval: json = annotated("fixed", "duration", ["name": .string(name), "size": .integer(12)])
        case .structure(let members):
            json = try self.record(members.map { Field($0.name, $0.type) }, name: name, narrow: &narrow)
        case .list(let element):
            json = JSONValue(["type": .string("array"), "items": try self.type(element, name: name, narrow: &narrow)])
        case .map(let key, let value):
            narrow = narrow.dropFirst(key.leaves.count)
            json = JSONValue(["type": .string("map"), "values": try self.type(value, name: name, narrow: &narrow)])
        }
        return isNullable ? .array([.string("null"), json]) : json
    }
}
