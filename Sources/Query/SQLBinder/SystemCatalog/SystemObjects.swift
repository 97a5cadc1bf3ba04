internal import Columns
internal import Expressions
internal import SQLSyntax

/// The objects that one statement sees in the system catalogs.
struct SystemObjects: Sendable {
    struct Function: Sendable {
        let oid: Int
        let definition: FunctionDefinition
        var isBuiltIn: Bool { self.oid < ListedRelation.storedOIDs.lowerBound }
    }

    /// The role that owns all objects, since Weir does not record who created them.
    static let owner = (oid: 10, name: "weir")

    /// The conversion functions that `pg_type` refers to, by whose names drivers choose their decoders.
    private static let typeFunctions: [Function] = {
        let prefixes = Set(PostgresType.all.map(\.functionPrefix)).sorted()
        let names = prefixes.flatMap { prefix in ["in", "out", "recv", "send"].map { prefix + $0 } }
        return zip(7_000..., names).map {
            Function(oid: $0, definition: FunctionDefinition(name: $1, parameters: [], type: .bytea, body: $1))
        }
    }()

    static let typeFunctionOIDs = Dictionary(
        uniqueKeysWithValues: Self.typeFunctions.map { ($0.definition.name, $0.oid) }
    )

    let session: SessionDescription
    var relations: [ListedRelation] = []
    private(set) var functions = Self.typeFunctions
    private(set) var schemas = ["pg_catalog": 11, "public": 2_200, "information_schema": 13_000]

    /// The existing schemas that are searched for a table, in order, without an implicit `pg_catalog`.
    private(set) var path: [String] = []
    private var positionsByOID: [Int: Int] = [:]
    private var positionsByName: [String: [Int]] = [:]
    private var derivedOIDs: Set<Int> = []

    init(_ catalog: Catalog, stored: StoredListing) {
        self.session = catalog.session
        for entry in catalog.entries {
            let schema = catalog.environment.schema(of: entry.name)
            let name = schema == "public" ? entry.name : String(entry.name.dropFirst(schema.count + 1))
            let oid = self.deriveOID("relation " + entry.name)
            var relation = ListedRelation(oid: oid, schema: schema, name: name, kind: .table, fields: [])
            switch entry {
            case .table(let table, _):
                relation.fields = table.marking(table.fields)
                for column in table.computed where !table.fields.isEmpty {
                    relation.fields.insert(column.field, at: min(column.position, relation.fields.count))
                }
            case .view(let view):
                relation.kind = .view
                relation.definition = String(decoding: view.source[view.query.range], as: UTF8.self)
            }
            self.add(relation)
        }
        for relation in stored.relations { self.add(relation) }
        for relation in SystemRelation.all { self.add(relation.listed) }
        for schema in stored.schemas + catalog.environment.schemas { self.add(schema: schema) }
        let functions =
            catalog.functions.values.map(\.definition) + stored.functions.filter { catalog.functions[$0.name] == nil }
        for definition in functions.sorted(by: { $0.name < $1.name }) {
            self.functions.append(Function(oid: self.deriveOID("function " + definition.name), definition: definition))
        }
        for written in catalog.environment.searchPath + ["public"] {
            let schema = CatalogEnvironment.isDefault(written) ? "public" : written
            if self.schemas[schema] != nil, !self.path.contains(schema) { self.path.append(schema) }
        }
    }

    /// Adds a relation, unless an earlier one hides it.
    private mutating func add(_ relation: ListedRelation) {
        let key = relation.name.lowercased()
        guard self.positionsByName[key]?.contains(where: { self.relations[$0].schema == relation.schema }) != true
        else { return }
        self.add(schema: relation.schema)
        self.positionsByOID[relation.oid] = self.relations.count
        self.positionsByName[key, default: []].append(self.relations.count)
        self.relations.append(relation)
    }

    private mutating func add(schema: String) {
        if self.schemas[schema] == nil { self.schemas[schema] = self.deriveOID("schema " + schema) }
    }

    /// Returns an unused OID from the FNV hash of a name, so that successive statements agree on it.
    private mutating func deriveOID(_ name: String) -> Int {
        let hash = name.utf8.reduce(UInt32(2_166_136_261)) { ($0 ^ UInt32($1)) &* 16_777_619 }
        var oid = ListedRelation.storedOIDs.upperBound + Int(hash >> 2)
        while !self.derivedOIDs.insert(oid).inserted { oid += 1 }
        return oid
    }

    var roles: [(oid: Int, name: String)] {
        [Self.owner] + (self.session.user == Self.owner.name ? [] : [(oid: 100, name: self.session.user)])
    }

    func relation(_ oid: Int) -> ListedRelation? { self.positionsByOID[oid].map { self.relations[$0] } }

    func function(_ oid: Int) -> FunctionDefinition? { self.functions.first { $0.oid == oid }?.definition }

    private func relationOID(_ name: String, in schema: String?) -> Int? {
        let candidates = self.positionsByName[name.lowercased()] ?? []
        func find(_ schema: String) -> Int? {
            candidates.first { self.relations[$0].schema == schema }.map { self.relations[$0].oid }
        }
        if let schema { return find(CatalogEnvironment.isDefault(schema) ? "public" : schema) }
        for schema in self.path { if let oid = find(schema) { return oid } }
        return find("pg_catalog")
    }

    func isVisible(_ relation: ListedRelation) -> Bool { self.relationOID(relation.name, in: nil) == relation.oid }

    /// Returns the text of a value such as a `regclass`.
    func name(of oid: Int, _ kind: OIDAlias) -> String {
        let name: String? =
            switch kind {
            case .regclass:
                self.relation(oid).map {
                    (self.isVisible($0) ? "" : Self.quoted($0.schema) + ".") + Self.quoted($0.name)
                }
            case .regtype: PostgresType(oid: UInt32(clamping: oid))?.displayName
            case .regproc: self.function(oid).map { Self.quoted($0.name) }
            case .regnamespace: self.schemas.first { $0.value == oid }.map { Self.quoted($0.key) }
            case .regrole: self.roles.first { $0.oid == oid }.map { Self.quoted($0.name) }
            }
        return name ?? (oid == 0 ? "-" : String(oid))
    }

    /// Returns the OID of the object that a possibly quoted and qualified name refers to.
    func oid(of text: String, _ kind: OIDAlias) -> Int? {
        if kind == .regtype { return PostgresType(named: text).map { Int($0.oid) } }
        // Functions are not overloaded, so their argument types do not matter.
        let text = kind == .regproc ? String(text.prefix { $0 != "(" }) : text
        guard var parts = SQLParser.identifiers(in: text), let name = parts.popLast(),
            parts.count < 2 || parts.count == 2 && parts[0] == self.session.database
        else { return nil }
        switch kind {
        case .regproc: return self.functions.last { $0.definition.name == name }?.oid
        case .regnamespace: return parts.isEmpty ? self.schemas[name.lowercased()] : nil
        case .regrole: return self.roles.first { parts.isEmpty && $0.name == name }?.oid
        default: return self.relationOID(name, in: parts.last?.lowercased())
        }
    }

    private static func quoted(_ name: String) -> String {
        (try? Expression.makeCall("quote_ident", [.literal(.text(name), .text)]))?.folded().stringValue ?? name
    }
}

extension PostgresType {
    /// Finds a type by any of its names, ignoring its modifier.
    init?(named text: String) {
        let parts = text.lowercased().split { $0 == "(" || $0 == ")" }
        var name = (parts.prefix(1) + parts.dropFirst(2)).joined().split(separator: " ").joined(separator: " ")
        if name == "char" { name = "bpchar" }
        name.removeAll { $0 == "\"" }
        if name.hasPrefix("pg_catalog.") { name.removeFirst("pg_catalog.".count) }
        let isArray = name.hasSuffix("[]")
        while name.hasSuffix("[]") { name.removeLast(2) }
        let element =
            Self.all.first { $0.name == name || $0.displayName == name }
            ?? (try? SQLParser.type(named: name)).map { Self($0) }
        guard let type = isArray ? element?.array : element else { return nil }
        self = type
    }

    /// The start of the names of the type's conversion functions, such as `int8recv` and `date_recv`.
    var functionPrefix: String {
        guard self.elementOID == 0 else { return "array_" }
        let isSeparated = ["D", "T", "P", "U"].contains(self.category) && self != .bytea || self == .numeric
        return isSeparated ? self.name + "_" : self.name
    }

    var isPassedByValue: Bool { (1...8).contains(self.length) }
    var storageCode: String { self.length != -1 ? "p" : self == .numeric ? "m" : "x" }

    /// Returns the result of `format_type`.
    func formatted(modifier: Int) -> String {
        if let element = self.element { return element.formatted(modifier: modifier) + "[]" }
        switch self {
        case .numeric where modifier >= 4: return "numeric(\((modifier - 4) >> 16),\((modifier - 4) & 0xFFFF))"
        case .varchar where modifier > 4, .bpchar where modifier > 4: return "\(self.displayName)(\(modifier - 4))"
        case _ where modifier >= 0 && self.name.hasPrefix("time"):
            return "\(self.displayName.prefix { $0 != " " })(\(modifier))\(self.displayName.drop { $0 != " " })"
        default: return self.displayName
        }
    }
}
