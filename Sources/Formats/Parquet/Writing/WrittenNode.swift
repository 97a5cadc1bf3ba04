internal import Columns

/// A value in the schema of a file that is being written.
///
/// Lists and maps have the three-level form of Parquet's `LogicalTypes.md`. The keys of maps are always required.
struct WrittenNode {
    private let type: SQLType
    private let isRequired: Bool
    let fieldID: Int?
    private var children: [WrittenNode] = []
    let path: [String]

    /// The representation of a leaf.
    let stored: StoredType

    /// The definition level of a value that is not NULL.
    let definitionLevel: Int

    /// The number of lists and maps that enclose the value.
    let repetitionLevel: Int

    /// Creates the node of a column, which in the legacy form has a wide type, or is JSON if it is nested.
    init(_ field: Field, _ identity: IdentifiedField?, isLegacy: Bool) {
        var narrow = isLegacy ? [] : field.narrow.fitted(to: field.type)[...]
        self.init(field.type, identity, path: [field.name], levels: (0, 0), isKey: false, isLeaf: isLegacy, &narrow)
    }

    private init(
        _ type: SQLType,
        _ identity: IdentifiedField?,
        path: [String],
        levels: (definition: Int, repetition: Int),
        isKey: Bool,
        isLeaf: Bool = false,
        _ narrow: inout ArraySlice<NarrowType>
    ) {
        let children = isLeaf ? [] : type.children
        self.type = type
        self.isRequired = isKey || identity?.isRequired == true
        self.fieldID = identity?.id
        self.path = path
        self.definitionLevel = levels.definition + (self.isRequired ? 0 : 1)
        self.repetitionLevel = levels.repetition
        // A required column cannot have the type NULL, which the keys of an empty map have.
        let leafType = type.isNested ? .json : isKey && type == .null ? .text : type
        self.stored = StoredType(
            leafType,
            narrow: children.isEmpty ? narrow.popFirst() ?? .wide : .wide,
            fixedLength: identity?.fixedLength ?? 0
        )
        let step = type.members == nil ? 1 : 0
        let inner = (self.definitionLevel + step, self.repetitionLevel + step)
        let names: [[String]] =
            type.members?.map { [$0.name] }
            ?? (type.isMap ? [["key_value", "key"], ["key_value", "value"]] : [["list", "element"]])
        for (index, child) in children.enumerated() {
            let isKey = type.isMap && index == 0
            self.children.append(
                WrittenNode(
                    child,
                    identity?.children[index],
                    path: path + names[index],
                    levels: inner,
                    isKey: isKey,
                    &narrow
                )
            )
        }
    }

    var leaves: [WrittenNode] { self.children.isEmpty ? [self] : self.children.flatMap(\.leaves) }

    /// Writes the `SchemaElement` structures of the node and its descendants, and returns their number.
    func describe(to writer: inout ThriftWriter) -> Int {
        let (name, repetition) = (
            self.path[self.path.count - 1], self.isRequired ? SchemaElement.Repetition.required : .optional
        )
        guard let first = self.children.first else {
            writer.structure { self.stored.describe(named: name, id: self.fieldID, repetition, to: &$0) }
            return 1
        }
        let isRepeated = self.type.members == nil
        writer.structure { group in
            group.int32(3, repetition.rawValue)
            group.binary(4, Array(name.utf8))
            group.int32(5, isRepeated ? 1 : self.children.count)
            if isRepeated { group.int32(6, self.type.isMap ? 1 : 3) }
            if let id = self.fieldID { group.int32(9, id) }
            guard isRepeated else { return }
            group.structure(10) { $0.structure(self.type.isMap ? 2 : 3) }
        }
        if isRepeated {
            writer.structure { group in
                group.int32(3, SchemaElement.Repetition.repeated.rawValue)
                group.binary(4, Array(first.path[self.path.count].utf8))
                group.int32(5, self.children.count)
            }
        }
        return self.children.reduce(isRepeated ? 2 : 1) { $0 + $1.describe(to: &writer) }
    }

    /// Appends a column to the chunks of its leaves, which are removed from the start of `chunks`.
    func write(_ column: Column, to chunks: inout ArraySlice<ChunkWriter>) throws(QueryError) {
        guard !self.children.isEmpty else { return try chunks.removeFirst().append(self.leafValues(column)) }
        try self.write(column, EntryLevels(count: column.count), to: &chunks)
    }

    private func leafValues(_ column: Column) throws(QueryError) -> Column {
        guard column.count > 0 else { return Column(self.stored.type.storage, count: 0) }
        return self.type.isNested ? try TextConversion.json(column, self.type) : column
    }

    /// Appends a column that has a row for each entry in which the node's parent is defined.
    private func write(
        _ column: Column,
        _ outer: EntryLevels,
        to chunks: inout ArraySlice<ChunkWriter>
    ) throws(QueryError) {
        var (values, entries) = (column, outer)
        if !self.isRequired {
            values = entries.define(column, at: UInt32(self.definitionLevel))
        } else if (0..<column.count).contains(where: column.isNull) {
            throw QueryError("unrepresentable-value", "a map has a NULL key", help: "cast the column to JSON")
        }
        guard !self.children.isEmpty else { return try chunks.removeFirst().append(self.leafValues(values), entries) }
        if let element = self.type.element {
            let lists = ListElements(of: values, element)
            values = lists.values
            entries = entries.repeating(lists, at: UInt32(self.definitionLevel), UInt32(self.repetitionLevel + 1))
        }
        for (child, part) in zip(self.children, self.type.isList ? [values] : values.members(self.type.children)) {
            try child.write(part, entries, to: &chunks)
        }
    }
}

/// The repetition and definition levels of some rows, down to one node of the schema.
struct EntryLevels {
    let repetitions: Buffer
    private(set) var definitions: Buffer
    private(set) var count: Int

    fileprivate init(count: Int) {
        self.repetitions = Buffer(byteCount: count * 4, isZeroed: true)
        self.definitions = Buffer(byteCount: count * 4, isZeroed: true)
        self.count = count
    }

    /// Raises the entries whose values are not NULL to `level`, and returns those values.
    ///
    /// The column has a row for each entry at the level below.
    fileprivate mutating func define(_ column: Column, at level: UInt32) -> Column {
        let raised = Buffer(byteCount: self.count * 4)
        var (present, row) = (Selection(capacity: column.count), 0)
        defer { withExtendedLifetime(present) {} }
        let (from, to) = (self.definitions.cells(UInt32.self), raised.cells(UInt32.self))
        let (rows, flags) = (present.rows, column.nullFlags)
        for index in 0..<self.count {
            to[index] = from[index]
            guard from[index] &+ 1 == level else { continue }
            if flags?[row] != 1 {
                (to[index], rows[present.count]) = (level, UInt32(truncatingIfNeeded: row))
                present.count &+= 1
            }
            row &+= 1
        }
        self.definitions = raised
        var values = column
        values.nulls = nil
        return present.count == column.count ? values : values.gathered(present)
    }

    /// Returns the levels of the elements of lists, of which there is one for each entry at `level`.
    fileprivate func repeating(_ lists: ListElements, at level: UInt32, _ repetition: UInt32) -> EntryLevels {
        var result = EntryLevels(count: self.count + lists.values.count)
        let (repeated, defined) = (self.repetitions.cells(UInt32.self), self.definitions.cells(UInt32.self))
        let (repetitions, definitions) = (result.repetitions.cells(UInt32.self), result.definitions.cells(UInt32.self))
        let ends = lists.ends.rows
        var (count, row) = (0, 0)
        for index in 0..<self.count {
            let length = defined[index] == level ? ends.range(at: row).count : 0
            row &+= defined[index] == level ? 1 : 0
            for offset in 0..<max(length, 1) {
                repetitions[count] = offset == 0 ? repeated[index] : repetition
                definitions[count] = length == 0 ? defined[index] : level &+ 1
                count &+= 1
            }
        }
        result.count = count
        return result
    }
}
