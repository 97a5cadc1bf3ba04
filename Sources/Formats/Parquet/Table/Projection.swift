internal import Columns

/// The correspondence between a value of a table and the schema nodes that store it in one file.
struct Projection {
    /// The node, or nil if the value is read as NULL.
    private(set) var node: SchemaNode?
    let type: SQLType

    /// The type that is assembled from the children, which differs from ``type`` if the result is JSON text.
    private(set) var assembled: SQLType
    var children: [Projection] = []

    /// Creates the projection of the value at `path` inside a node that is read as `type`.
    ///
    /// `used` has the meaning of ``MemberScan/Part/used``.
    init(_ node: SchemaNode?, as type: SQLType, path: [Int] = [], used: [[Int]] = [[]], _ schema: Schema) {
        var (found, type) = (node, type)
        for position in path { (found, type) = (found?.children(of: type)[position], type.children[position]) }
        self.type = type
        self.assembled = type
        guard let node = found, node.kind != .leaf || schema.type(of: node) != .null else { return }
        self.node = node
        guard node.kind != .leaf else { return }
        if !type.isNested { self.assembled = schema.type(of: node) }
        let types = self.assembled.children
        self.children = node.children(of: self.assembled).enumerated().map { position, child in
            let inner = used.filter { $0.first ?? position == position }.map { Array($0.dropFirst()) }
            return Projection(inner.isEmpty ? nil : child, as: types[position], used: inner, schema)
        }
    }

    /// The leaf columns to read.
    ///
    /// If no child is read, one leaf is still needed, because its levels show the NULLs and the lengths of lists.
    var leaves: [Int] {
        let leaves = self.children.flatMap(\.leaves)
        return leaves.isEmpty ? self.node.map { [$0.leaves.lowerBound] } ?? [] : leaves
    }
}
