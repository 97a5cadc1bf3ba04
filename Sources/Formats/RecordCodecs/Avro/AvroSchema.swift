package import Columns
package import WireFormat

/// An Avro schema, as a graph of types that refer to each other by index.
///
/// Source: the Apache Avro specification, version 1.12.
package struct AvroSchema: Sendable {
    enum Kind: String, BitwiseCopyable {
        case null, boolean, int, long, float, double, bytes, string
        case record, `enum`, array, map, union, fixed
    }

    /// A field of a record.
    struct Member {
        let name: String
        let aliases: [String]
        let defaultValue: JSONValue?
    }

    struct Node {
        let kind: Kind
        /// The full name and the full aliases of a named type.
        var names: [String] = []
        var logical: AvroLogicalType?
        /// The types of the fields, the branches or the elements.
        var children: [Int] = []
        var members: [Member] = []
        var symbols: [String] = []
        var defaultSymbol: String?
        /// The size of every value in bytes, or nil if it varies.
        var size: Int?
        /// The number of values that a record always contains, at any depth.
        var valueCount = 1
        /// The number of levels of records that a value always has.
        var depth = 0
    }

    /// The maximum size of a schema's text, beyond which it is refused.
    package static let bytesLimit = 8 << 20

    private static let primitives: [Kind] = [.null, .boolean, .int, .long, .float, .double, .bytes, .string]
    private static let sizes: [Kind: Int] = [.null: 0, .boolean: 1, .float: 4, .double: 8]

    package let document: JSONValue
    private(set) var nodes: [Node] = []
    private(set) var root = 0
    private var named: [String: Int] = [:]

    /// Whether every union of several types other than `null` is JSON, in which each value names its branch.
    var namesAllBranches = false

    /// Parses a schema, which may use the named types of `references`; each of these may use the earlier ones.
    package init(_ document: JSONValue, references: [JSONValue] = []) throws(QueryError) {
        self.document = document
        for part in references + [document] { self.root = try self.add(part, namespace: "") }
    }

    package init(parsing text: [UInt8]) throws(QueryError) { try self.init(JSONValue(parsing: text)) }

    subscript(node: Int) -> Node { self.nodes[node] }

    /// Returns the branches of a union, or any other type as a single branch.
    func branches(of node: Int) -> [Int] { self[node].kind == .union ? self[node].children : [node] }

    func nonNullBranches(of node: Int) -> [Int] { self.branches(of: node).filter { self[$0].kind != .null } }

    private mutating func append(_ node: Node) throws(QueryError) -> Int {
        guard self.nodes.count < Conversions.memberLimit else { throw Self.tooLarge }
        self.nodes.append(node)
        return self.nodes.count - 1
    }

    static let tooLarge = QueryError.invalidSchema("the schema has more than \(Conversions.memberLimit) types")

    private mutating func add(_ json: JSONValue, namespace: String) throws(QueryError) -> Int {
        if let branches = json.arrayElements {
            var node = Node(kind: .union)
            for branch in branches { node.children.append(try self.add(branch, namespace: namespace)) }
            guard node.children.allSatisfy({ self[$0].kind != .union }) else {
                throw .invalidSchema("a union cannot contain another union")
            }
            return try self.append(node)
        }
        let type = json.stringValue == nil ? try json.required("type") : json
        guard let name = type.stringValue else { return try self.add(type, namespace: namespace) }
        guard let kind = Kind(rawValue: name == "error" ? "record" : name), kind != .union,
            json.stringValue == nil || Self.primitives.contains(kind)
        else {
            if let known = self.named[Self.fullName(name, in: namespace)] ?? self.named[name] { return known }
            throw .invalidSchema("the type '\(name)' is not defined")
        }
        var node = Node(kind: kind, size: Self.sizes[kind])
        if kind == .array || kind == .map {
            node.children = [try self.add(json.required(kind == .array ? "items" : "values"), namespace: namespace)]
        } else if kind == .enum {
            node.symbols = try json.required("symbols").strings
            node.defaultSymbol = json[member: "default"]?.stringValue
        } else if kind == .fixed {
            guard let size = try json.required("size").integerValue, (0...TextView.lengthLimit).contains(size) else {
                throw .invalidSchema("the size of a fixed type must be a number of bytes")
            }
            node.size = size
        }
        node.logical = AvroLogicalType(json, kind: kind, size: node.size)
        let index = try self.append(node)
        if [.record, .enum, .fixed].contains(kind) { try self.define(index, json, namespace: namespace) }
        return index
    }

    private static func fullName(_ name: String, in namespace: String) -> String {
        name.contains(".") ? String(name.drop { $0 == "." }) : namespace.isEmpty ? name : "\(namespace).\(name)"
    }

    private mutating func define(_ index: Int, _ json: JSONValue, namespace: String) throws(QueryError) {
        let name = Self.fullName(try json.name(), in: json[member: "namespace"]?.stringValue ?? namespace)
        self.named[name] = index
        let inner = name.split(separator: ".").dropLast().joined(separator: ".")
        self.nodes[index].names = [name] + (json[member: "aliases"]?.strings ?? []).map { Self.fullName($0, in: inner) }
        var node = self[index]
        guard node.kind == .record else { return }
        guard let fields = try json.required("fields").arrayElements else {
            throw .invalidSchema("the fields of '\(name)' must be a list")
        }
        var taken: Set<String> = []
        for field in fields {
            let (own, aliases) = (try field.name(), field[member: "aliases"]?.strings ?? [])
            guard taken.insert(own).inserted else { throw .invalidSchema("'\(name)' has two fields named '\(own)'") }
            node.members.append(Member(name: own, aliases: aliases, defaultValue: field[member: "default"]))
            node.children.append(try self.add(field.required("type"), namespace: inner))
        }
        node.valueCount = node.children.reduce(1) { $0 + self[$1].valueCount }
        guard node.valueCount <= Conversions.memberLimit else { throw Self.tooLarge }
        let sizes = node.children.compactMap { self[$0].size }
        if sizes.count == fields.count { node.size = sizes.reduce(0, +) }
        node.depth = 1 + (node.children.map { self[$0].depth }.max() ?? 0)
        guard node.depth <= BinaryCursor.depthLimit else { throw .invalidSchema("'\(name)' is nested too deeply") }
        if name == "io.debezium.data.VariableScaleDecimal", node.children.map({ self[$0].kind }) == [.int, .bytes] {
            node.logical = .variableDecimal
        }
        self.nodes[index] = node
    }

    /// Returns the candidate that corresponds to a type of another schema, or nil if that is ambiguous.
    ///
    /// The full name takes precedence over aliases, and these over names without their namespaces.
    func counterpart(of node: Node, among candidates: [Int]) -> Int? {
        guard candidates.count > 1 else { return candidates.first }
        guard let name = node.names.first else { return nil }
        if let same = candidates.first(where: { self[$0].names.first == name }) { return same }
        if let alias = candidates.first(where: { self[$0].names.contains(where: node.names.contains) }) { return alias }
        let similar = candidates.filter { self[$0].shortNames.contains(where: node.shortNames.contains) }
        return similar.count == 1 ? similar[0] : nil
    }

    /// Returns whether a type may be read as one of another schema, which has the same kind.
    ///
    /// A single record may have been renamed, but the records of one union are different kinds of values.
    func isReadable(_ index: Int, as other: Node) -> Bool {
        let node = self[index]
        guard !node.names.isEmpty, !node.shortNames.contains(where: other.shortNames.contains) else { return true }
        return !self.nodes.contains { union in
            union.kind == .union && union.children.contains(index)
                && union.children.count { self[$0].kind == node.kind } > 1
        }
    }

    package var hasFieldAliases: Bool { self.nodes.contains { $0.members.contains { !$0.aliases.isEmpty } } }

    /// The other names of the top-level fields.
    package var columnAliases: [String] { self[self.root].members.flatMap(\.aliases) }

    /// Renames the fields whose names are aliases in another schema, and returns whether there were any.
    ///
    /// A field is not renamed if `declared` contains only its old name, in lower case.
    package mutating func adoptNames(of other: AvroSchema, declared: Set<String>) -> Bool {
        var (pending, seen, isChanged) = ([(self.root, other.root)], Set<[Int]>(), false)
        while seen.count < Conversions.memberLimit, let (index, counterpart) = pending.popLast() {
            guard seen.insert([index, counterpart]).inserted else { continue }
            let node = self[index]
            guard node.kind != .union else {
                pending += node.children.map { ($0, counterpart) }
                continue
            }
            let alike = other.branches(of: counterpart).filter { other[$0].kind == node.kind }
            guard let newer = other.counterpart(of: node, among: alike).map({ other[$0] }) else { continue }
            if node.kind != .record { pending += Array(zip(node.children, newer.children)) }
            let names = NameIndex(newer.members.map(\.name), aliases: newer.members.map(\.aliases))
            for (position, member) in node.members.enumerated() {
                guard let found = names[member.name] ?? member.aliases.compactMap({ names[$0] }).first else { continue }
                pending.append((node.children[position], newer.children[found]))
                let name = newer.members[found].name
                guard newer.members[found].aliases.contains(member.name),
                    !self[index].members.contains(where: { $0.name == name }),
                    !declared.contains(member.name.lowercased()) || declared.contains(name.lowercased())
                else { continue }
                self.nodes[index].members[position] = Member(
                    name: name,
                    aliases: member.aliases + [member.name],
                    defaultValue: member.defaultValue
                )
                isChanged = true
            }
        }
        return isChanged
    }

    /// Returns the encoded default value of a record's field, or nil if it has no valid one.
    func encodedDefault(of field: Int, in record: Int) -> Scalar? {
        let member = self[record].members[field]
        guard let value = member.defaultValue else { return nil }
        var (writer, json) = (TextWriter(), AvroJSONWriter(self, encodings: nil, budget: Conversions.memberLimit))
        guard json.append(value, as: self[record].children[field], to: &writer) else {
            return nil
        }
        return withExtendedLifetime(writer) { .bytes(writer.bytes.array) }
    }
}

extension JSONValue {
    fileprivate var strings: [String] { self.arrayElements?.map { $0.stringValue ?? $0.text } ?? [] }

    fileprivate func required(_ name: String) throws(QueryError) -> JSONValue {
        guard let value = self[member: name] else {
            throw .invalidSchema("\"\(name)\" is missing in \(self.text.prefix(80))")
        }
        return value
    }

    fileprivate func name() throws(QueryError) -> String {
        guard let name = try self.required("name").stringValue else { throw .invalidSchema("a name must be a string") }
        return name
    }
}

extension AvroSchema.Node {
    /// The name and the aliases without their namespaces.
    fileprivate var shortNames: [Substring] { self.names.compactMap { $0.split(separator: ".").last } }
}
