internal import Columns
internal import TableKit

/// A node of a Parquet schema, which describes a value that is assembled from one or more leaf columns.
struct SchemaNode: Sendable {
    enum Kind {
        case leaf
        case structure
        /// A list, whose only child is its element.
        case list
        /// A map, whose children are its key and its value.
        case map
    }

    let kind: Kind
    var name: String

    /// The lowest definition level at which the value is not NULL.
    ///
    /// A list or a map is non-empty at any higher level.
    let definitionLevel: Int

    /// The repetition level of the second and later entries of a list or a map.
    var repetitionLevel = 0
    let leaves: Range<Int>
    var children: [SchemaNode] = []
    var fieldID: Int?

    /// Returns the node for each child of the type as which this node is read, with nil for a missing member.
    func children(of type: SQLType) -> [SchemaNode?] {
        guard self.kind != .leaf else { return type.children.map { _ in nil } }
        guard let members = type.members else { return self.children }
        let positions = self.children.map { SQLType.Member($0.name, .null) }.positions(of: members)
        return members.indices.map { index in positions?[index].map { self.children[$0] } }
    }
}

/// The schema of a Parquet file.
struct Schema: Sendable {
    /// The maximum nesting depth of groups, beyond which the file is rejected.
    static let depthLimit = 100

    /// The top-level columns, whose names are distinct.
    private(set) var columns: [SchemaNode] = []
    private(set) var names: [String] = []
    private(set) var leaves: [Leaf] = []

    /// Whether the columns were matched by field ID, which has also checked their types.
    private(set) var isConformed = false

    /// A schema element with its children, before lists and maps are recognised.
    private struct Tree {
        let element: SchemaElement
        let definition: Int
        let repetition: Int
        let leaves: Range<Int>
        let children: [Tree]
    }

    init(_ elements: [SchemaElement], metadata: [String: String]) throws(QueryError) {
        var position = 0
        let root = try self.tree(elements, at: &position, definition: 0, repetition: 0, depth: 0)
        guard position == elements.count else { throw .damaged("the schema has elements outside its root") }
        for (index, leaf) in self.leaves.enumerated() {
            self.leaves[index].calendar = LegacyCalendar(of: leaf, metadata: metadata)
        }
        self.columns = root.children.map(Self.node)
        let written = Set(self.columns.map(\.name))
        var lastSuffix: [String: Int] = [:]
        for column in self.columns {
            var (name, suffix) = (column.name, lastSuffix[column.name])
            while let last = suffix, written.contains(name) {
                (name, suffix) = ("\(column.name)_\(last + 1)", last + 1)
            }
            lastSuffix[column.name] = suffix ?? 0
            self.names.append(name)
        }
    }

    func accepting(_ rounding: AcceptedRounding) -> Schema {
        var schema: Schema = self
        for (column, name) in zip(self.columns, self.names) {
            for leaf in column.leaves where rounding.includes(name, isTime: self.leaves[leaf].hasNanoseconds) {
                schema.leaves[leaf].acceptRounding()
            }
        }
        return schema
    }

    /// Returns the schema with only the given columns, under their current names.
    func conformed(to layout: [IdentifiedField]?) throws(QueryError) -> Schema {
        guard let layout else { return self }
        var (schema, matcher) = (self, try FieldMatcher(self, layout))
        schema.columns = try matcher.members(self.columns, as: layout, isNested: false)
        (schema.names, schema.leaves, schema.isConformed) = (schema.columns.map(\.name), matcher.leaves, true)
        return schema
    }

    /// Returns the type of a column, which is JSON if it is nested more deeply than a type can be.
    func type(ofColumn index: Int) -> SQLType {
        let type = self.type(of: self.columns[index])
        return type.depth > SQLType.depthLimit ? .json : type
    }

    func type(of node: SchemaNode) -> SQLType {
        switch node.kind {
        case .leaf: self.leaves[node.leaves.lowerBound].isAlwaysNull ? .null : self.leaves[node.leaves.lowerBound].type
        case .structure: .structure(node.children.map { .init($0.name, self.type(of: $0)) })
        case .list: .list(self.type(of: node.children[0]))
        case .map: .map(key: self.type(of: node.children[0]), value: self.type(of: node.children[1]))
        }
    }

    /// Returns the index of a column's leaf, or nil if the column is nested.
    func flatLeaf(ofColumn index: Int) -> Int? {
        self.columns[index].kind == .leaf ? self.columns[index].leaves.lowerBound : nil
    }

    /// Returns the file's column index for each field name, with nil for missing columns.
    ///
    /// A name without an exact match is matched to the first unmatched column that differs from it only in case.
    func match(_ fieldNames: [String]) -> [Int?] {
        guard fieldNames != self.names else { return self.names.indices.map { $0 } }
        var exact = Dictionary(self.names.enumerated().map { ($1, $0) }) { first, _ in first }
        let matches = fieldNames.map { exact.removeValue(forKey: $0) }
        var folded = Dictionary(exact.map { ($0.key.lowercased(), $0.value) }, uniquingKeysWith: min)
        return zip(fieldNames, matches).map { $1 ?? folded.removeValue(forKey: $0.lowercased()) }
    }

    private mutating func tree(
        _ elements: [SchemaElement],
        at position: inout Int,
        definition: Int,
        repetition: Int,
        depth: Int
    ) throws(QueryError) -> Tree {
        guard position < elements.count else { throw .damaged("the schema is incomplete") }
        guard depth <= Self.depthLimit else {
            throw .unsupported("the schema has more than \(Self.depthLimit) levels", help: "flatten the data")
        }
        let (element, first) = (elements[position], self.leaves.count)
        position += 1
        let definition = definition + (depth > 0 && element.repetition != .required ? 1 : 0)
        let repetition = repetition + (depth > 0 && element.repetition == .repeated ? 1 : 0)
        if depth > 0, let physical = element.physicalType {
            self.leaves.append(try Leaf(element, physical, definition: definition, repetition: repetition))
        }
        var children: [Tree] = []
        for _ in 0..<element.childCount {
            let child = try self.tree(
                elements,
                at: &position,
                definition: definition,
                repetition: repetition,
                depth: depth + 1
            )
            // A group without leaf columns stores no data.
            if !child.leaves.isEmpty { children.append(child) }
        }
        let leaves = first..<self.leaves.count
        return Tree(
            element: element,
            definition: definition,
            repetition: repetition,
            leaves: leaves,
            children: children
        )
    }

    /// Returns the schema node for a field, wrapped in a list if the field is repeated.
    private static func node(_ tree: Tree) -> SchemaNode {
        var node = self.value(tree)
        if tree.element.repetition == .repeated {
            node = self.collection(.list, named: node.name, repeated: tree, [node])
        }
        node.fieldID = tree.element.fieldID
        return node
    }

    /// Returns the schema node for a single value of a field, following the compatibility rules in Parquet's
    /// `LogicalTypes.md`.
    private static func value(_ tree: Tree) -> SchemaNode {
        let (name, annotation) = (tree.element.name, tree.element.annotation)
        if tree.children.count == 1, let inner = tree.children.first, inner.element.repetition == .repeated {
            if annotation == .map, inner.children.count == 1 || inner.children.count == 2 {
                let kind: SchemaNode.Kind = inner.children.count == 2 ? .map : .list
                return self.collection(kind, named: name, repeated: inner, inner.children.map(self.node))
            }
            if annotation == .list {
                let isElement =
                    inner.children.count != 1 || inner.children[0].element.repetition == .repeated
                    || inner.element.name == "array" || inner.element.name == name + "_tuple"
                let element = isElement ? self.value(inner) : self.node(inner.children[0])
                return self.collection(.list, named: name, repeated: inner, [element])
            }
        }
        return SchemaNode(
            kind: tree.children.isEmpty ? .leaf : .structure,
            name: name,
            definitionLevel: tree.definition,
            leaves: tree.leaves,
            children: tree.children.map(self.node)
        )
    }

    private static func collection(
        _ kind: SchemaNode.Kind,
        named name: String,
        repeated: Tree,
        _ children: [SchemaNode]
    ) -> SchemaNode {
        SchemaNode(
            kind: kind,
            name: name,
            definitionLevel: repeated.definition - 1,
            repetitionLevel: repeated.repetition,
            leaves: repeated.leaves,
            children: children
        )
    }
}
