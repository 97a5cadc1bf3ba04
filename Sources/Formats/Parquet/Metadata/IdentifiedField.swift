package import Columns

/// A column or a part of one that files identify by a field ID, so that it can be renamed without rewriting them.
package struct IdentifiedField: Hashable, Sendable {
    package var id: Int
    package var name: String
    package var type: SQLType
    package var narrow = NarrowType.wide
    package var isRequired = false

    /// The length of every value of a binary type, or 0 if it varies.
    package var fixedLength = 0

    /// The names of the field in files that have no field IDs.
    package var aliases: [String] = []

    /// The fields of the type's children.
    package var children: [IdentifiedField] = []

    package init(id: Int, name: String, type: SQLType) { (self.id, self.name, self.type) = (id, name, type) }

    /// The column as queries see it.
    package var field: Field {
        var field = Field(self.name, self.type, isNullable: !self.isRequired)
        field.narrow = self.narrowTypes.unlessWide
        return field
    }

    /// The column as a ``ParquetTable`` reads it, with its members named by ID because names match regardless of case.
    var scannedField: Field {
        var field = self.field
        let types = self.children.map(\.scannedField.type)
        switch self.type {
        case .list: field.type = .list(types[0])
        case .map: field.type = .map(key: types[0], value: types[1])
        case .structure: field.type = .structure(zip(self.children, types).map { .init(String($0.id), $1) })
        default: break
        }
        return field
    }

    private var narrowTypes: [NarrowType] {
        self.children.isEmpty ? [self.narrow] : self.children.flatMap(\.narrowTypes)
    }
}

/// A reader that reports what row-level deletions need to know about its file.
package protocol PositionedReader: TableReader {
    /// The zero-based position of the current batch in its file.
    var firstRow: Int { get }

    /// Returns whether the open file stores a requested column.
    func stores(_ position: Int) -> Bool
}

/// The matching of a file's schema with identified fields.
struct FieldMatcher {
    /// The leaves, with the annotations that their writer omitted.
    private(set) var leaves: [Leaf]
    private let hasIDs: Bool

    init(_ schema: Schema, _ layout: [IdentifiedField]) throws(QueryError) {
        self.leaves = schema.leaves
        self.hasIDs = schema.columns.contains { $0.fieldID != nil }
        guard self.hasIDs || layout.contains(where: { !$0.aliases.isEmpty }) else {
            throw .unsupported("its columns have no field IDs", help: "give the table a name mapping")
        }
    }

    /// Returns those nodes that store one of the fields.
    mutating func members(
        _ nodes: [SchemaNode],
        as fields: [IdentifiedField],
        isNested: Bool
    ) throws(QueryError) -> [SchemaNode] {
        let identified = Dictionary(nodes.map { ($0.fieldID, $0) }) { first, _ in first }
        var result: [SchemaNode] = []
        for field in fields {
            let named = { nodes.first { field.aliases.contains($0.name) } }
            guard var node = self.hasIDs ? identified[field.id] : named() else { continue }
            try self.conform(&node, to: field)
            node.name = isNested ? String(field.id) : field.name
            result.append(node)
        }
        return result
    }

    private mutating func conform(_ node: inout SchemaNode, to field: IdentifiedField) throws(QueryError) {
        switch (node.kind, field.type) {
        case (.structure, .structure):
            guard !self.hasIDs || node.children.allSatisfy({ $0.fieldID != nil }) else {
                throw .damaged("the members of the column `\(field.name)` have no field IDs")
            }
            node.children = try self.members(node.children, as: field.children, isNested: true)
        case (.list, .list), (.map, .map):
            for index in node.children.indices { try self.conform(&node.children[index], to: field.children[index]) }
        default:
            guard node.kind == .leaf, Self.conform(&self.leaves[node.leaves.lowerBound], to: field) else {
                throw .damaged("the column `\(field.name)` does not have the table's type \(field.type)")
            }
        }
    }

    private static func conform(_ leaf: inout Leaf, to field: IdentifiedField) -> Bool {
        switch (leaf.type, field.type) {
        case (.bytea, .text), (.json, .text):
            (leaf.annotation, leaf.type) = (field.narrow == .uuid && leaf.width == 16 ? .uuid : .text, .text)
        case (.text, .bytea): (leaf.annotation, leaf.type) = (.none, .bytea)
        case (.timestamptz, .timestamp): leaf.type = .timestamp
        default: break
        }
        return leaf.isAlwaysNull || Widening.common(field.type, leaf.type) == field.type
    }
}
