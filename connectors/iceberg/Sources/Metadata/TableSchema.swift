internal import Columns
internal import Parquet
internal import RecordCodecs
internal import WireFormat

/// One version of a table's columns.
struct TableSchema: Sendable {
    /// The maximum number of fields at all levels, beyond which the schema is refused.
    private static let fieldLimit = 100_000

    private static let primitives: [(name: String, type: SQLType, narrow: NarrowType)] = [
        ("boolean", .boolean, .wide), ("int", .integer, .wide), ("long", .bigint, .wide), ("double", .double, .wide),
        ("float", .double, .widenedFloat), ("date", .date, .wide), ("time", .time, .wide),
        ("timestamp", .timestamp, .wide), ("timestamptz", .timestamptz, .wide), ("string", .text, .wide),
        ("uuid", .text, .uuid), ("binary", .bytea, .wide),
    ]

    let id: Int
    let document: JSONValue
    private(set) var columns: [IdentifiedField] = []
    private(set) var fieldIDs: Set<Int> = []

    /// Parses a schema, given the names that each field has in files without field IDs.
    init(_ document: JSONValue, aliases: [Int: [String]] = [:]) throws(QueryError) {
        self.id = try document.int("schema-id", or: 0)
        self.document = document
        self.columns = try self.members(of: document, aliases, depth: 0)
    }

    private mutating func members(
        of json: JSONValue,
        _ aliases: [Int: [String]],
        depth: Int
    ) throws(QueryError) -> [IdentifiedField] {
        var members: [IdentifiedField] = []
        for member in try json.list("fields") {
            let name = try member.string("name")
            guard member["initial-default"] == nil else {
                throw .unsupported("the default value of the column '\(name)'")
            }
            members.append(try self.field(name, of: member, isMember: true, aliases, depth: depth))
        }
        guard !members.isEmpty else { throw .unsupported("a structure without fields") }
        guard Set(members.map(\.name)).count == members.count else { throw .damaged("two fields have the same name") }
        return members
    }

    /// Parses a member of a structure, or the element, key or value of the type `owner`.
    private mutating func field(
        _ name: String,
        of owner: JSONValue,
        isMember: Bool,
        _ aliases: [Int: [String]],
        depth: Int
    ) throws(QueryError) -> IdentifiedField {
        let prefix = isMember ? "" : name + "-"
        var field = IdentifiedField(id: try owner.int(prefix + "id"), name: name, type: .null)
        guard Int32(exactly: field.id) != nil, self.fieldIDs.insert(field.id).inserted else {
            throw .damaged("the field ID \(field.id) is invalid or occurs twice")
        }
        guard depth < SQLType.depthLimit else { throw .typeTooDeep(at: nil) }
        guard self.fieldIDs.count <= Self.fieldLimit else { throw .unsupported("more than \(Self.fieldLimit) fields") }
        field.isRequired = prefix == "key-" || owner[prefix + "required"] == .boolean(true)
        field.aliases = aliases[field.id] ?? []
        let type: JSONValue = try owner.value(isMember ? "type" : name) { $0 }
        switch type["type"]?.stringValue {
        case "struct":
            field.children = try self.members(of: type, aliases, depth: depth + 1)
            field.type = .structure(field.children.map { .init($0.name, $0.type) })
        case "list", "map":
            for part in type["type"] == .string("list") ? ["element"] : ["key", "value"] {
                field.children.append(try self.field(part, of: type, isMember: false, aliases, depth: depth + 1))
            }
            let types = field.children.map(\.type)
            field.type = types.count == 1 ? .list(types[0]) : .map(key: types[0], value: types[1])
        default: try Self.parse(primitive: type.stringValue ?? type.text, into: &field)
        }
        return field
    }

    private static func parse(primitive name: String, into field: inout IdentifiedField) throws(QueryError) {
        let numbers = name.split { "([, ])".contains($0) }.dropFirst().map { Int($0) ?? -1 }
        if let known = Self.primitives.first(where: { $0.name == name }) {
            (field.type, field.narrow) = (known.type, known.narrow)
        } else if name.hasPrefix("fixed["), numbers.count == 1, (1...TextView.lengthLimit).contains(numbers[0]) {
            (field.type, field.fixedLength) = (.bytea, numbers[0])
        } else if name.hasPrefix("decimal("), numbers.count == 2, (1...SQLType.precisionLimit).contains(numbers[0]),
            (0...numbers[0]).contains(numbers[1])
        {
            field.type = .decimal(precision: numbers[0], scale: numbers[1])
        } else {
            throw .unsupported("the type '\(name.prefix(60))' of the column '\(field.name)'")
        }
    }

    /// Creates the schema of a new table, in which every column is optional.
    init(creating fields: [Field]) throws(QueryError) {
        guard Set(fields.map { $0.name.lowercased() }).count == fields.count else {
            throw QueryError("duplicate-column", "two columns have the same name", help: "rename one of them with AS")
        }
        var (lastID, narrow) = (0, fields.flatMap { $0.narrow.fitted(to: $0.type) }[...])
        var document = try Self.describe(.structure(fields.map { .init($0.name, $0.type) }), "", &narrow, &lastID)
        document["schema-id"] = .integer(0)
        try self.init(document)
    }

    private static func describe(
        _ type: SQLType,
        _ name: String,
        _ narrow: inout ArraySlice<NarrowType>,
        _ lastID: inout Int
    ) throws(QueryError) -> JSONValue {
        let ids = type.children.indices.map { JSONValue.count(lastID + 1 + $0) }
        lastID += ids.count
        var types: [JSONValue] = []
        for (index, child) in type.children.enumerated() {
            types.append(try Self.describe(child, type.members?[index].name ?? name, &narrow, &lastID))
        }
        let (no, hint) = (JSONValue.boolean(false), type.isNested ? nil : narrow.popFirst())
        switch type {
        case .structure(let members):
            let fields = members.enumerated().map {
                JSONValue(["id": ids[$0], "name": .string($1.name), "required": no, "type": types[$0]])
            }
            return JSONValue(["type": .string("struct"), "fields": .array(fields)])
        case .list:
            return JSONValue([
                "type": .string("list"), "element-id": ids[0], "element": types[0], "element-required": no,
            ])
        case .map:
            return JSONValue([
                "type": .string("map"), "key-id": ids[0], "key": types[0], "value-id": ids[1], "value": types[1],
                "value-required": no,
            ])
        case .decimal(let precision, let scale): return .string("decimal(\(precision), \(scale))")
        case .json: return .string("string")
        default:
            let candidates = Self.primitives.filter { $0.type == type }
            guard
                let known = candidates.first(where: { $0.narrow == (hint == .real ? .widenedFloat : hint) })
                    ?? candidates.first
            else {
                throw QueryError(
                    "unsupported",
                    "Iceberg has no type \(type) for the column '\(name)'",
                    help: "cast it to another type"
                )
            }
            return .string(known.name)
        }
    }
}

extension [IdentifiedField] {
    /// Returns the position of a field, ignoring case unless there is an exact match.
    func position(of name: String) throws(QueryError) -> Int {
        let exact = self.firstIndex { $0.name == name }
        if let found = exact ?? self.firstIndex(where: { $0.name.lowercased() == name.lowercased() }) { return found }
        let help = "the columns are " + self.map(\.name).joined(separator: ", ")
        throw QueryError("unknown-column", "it has no column '\(name)'", help: help)
    }

    /// Finds a field that is a column or a member of nested structures.
    func find(_ id: Int) -> FieldPath? {
        for (index, field) in self.enumerated() {
            if field.id == id { return FieldPath(field: field, column: index, members: []) }
            guard field.type.members != nil, let inner = field.children.find(id) else { continue }
            let step = (inner.column, field.children[inner.column].type)
            return FieldPath(field: inner.field, column: index, members: [step] + inner.members)
        }
        return nil
    }
}

/// The place of a field in a row.
struct FieldPath: Sendable {
    let field: IdentifiedField
    let column: Int
    let members: [(position: Int, type: SQLType)]

    /// Extracts the field's values from its top-level column.
    func values(in column: Column) -> Column { self.members.reduce(column) { $0.member(at: $1.position, $1.type) } }
}
