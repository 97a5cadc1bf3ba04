internal import Columns

/// A cursor over the entries of one leaf column of a nested column.
final class LeafCursor {
    /// The maximum amount of text to convert to JSON at a time.
    ///
    /// A limit is needed because dictionary encoding can repeat a very long value many times.
    private static let conversionByteLimit = 1 << 20

    private let reader: ChunkReader
    private let limit: Int
    private let repetitions: Buffer
    private let definitions: Buffer
    private var values: Column

    /// A slice of the values converted to JSON text.
    ///
    /// Conversion is lazy, so skipped rows are cheap.
    private var json = Column(.bytes, count: 0)
    private var jsonEntries = 0..<0
    private var index = 0

    /// Creates a cursor that decodes at most `limit` entries at a time.
    init(_ reader: ChunkReader, limit: Int) throws(QueryError) {
        self.reader = reader
        self.limit = limit
        self.repetitions = Buffer(byteCount: limit * 4, isZeroed: true)
        self.definitions = Buffer(byteCount: limit * 4, isZeroed: true)
        self.values = Column(.byte, count: 0)
        try self.refill()
    }

    var isAtEnd: Bool { self.values.count == 0 }

    /// The repetition level of the current entry, or 0 at the end.
    var repetition: Int { self.isAtEnd ? 0 : Int(self.repetitions.cells(UInt32.self)[self.index]) }

    /// The definition level of the current entry, or -1 at the end.
    var definition: Int { self.isAtEnd ? -1 : Int(self.definitions.cells(UInt32.self)[self.index]) }

    /// Returns the JSON text of the current value, which is valid until the cursor advances.
    func text() throws(QueryError) -> Bytes {
        if self.index >= self.jsonEntries.upperBound {
            var part = self.values[self.index..<self.values.count]
            while part.count > 1, part.outOfLineByteCount > Self.conversionByteLimit { part.count /= 2 }
            self.json = try TextConversion.json(self.reader.leaf.validated(part), self.reader.leaf.type)
            self.jsonEntries = self.index..<self.index + part.count
        }
        return self.json.texts.bytes(at: self.index &- self.jsonEntries.lowerBound)
    }

    @inline(__always) func advance() throws(QueryError) {
        guard !self.isAtEnd else { throw NestedReader.inconsistent }
        self.index &+= 1
        if self.index == self.values.count { try self.refill() }
    }

    private func refill() throws(QueryError) {
        (self.jsonEntries, self.values.owners, self.index) = (0..<0, [], 0)
        self.values = try self.reader.readEntries(
            limit: self.limit,
            repetitions: self.repetitions.cells(),
            definitions: self.definitions.cells()
        )
    }
}

/// A reader that assembles the lists, maps and structures of one column in one row group as JSON text.
///
/// The text must not change, because the checkpoints of FluentAI streams store offsets into it.
final class NestedJSONReader {
    /// The maximum size of the JSON text of one batch, beyond which the file is rejected.
    private static let batchByteLimit = 256 << 20

    /// A schema node, prepared for writing.
    private struct Node {
        let kind: SchemaNode.Kind
        let definitionLevel: Int
        let repetitionLevel: Int
        let cursors: Range<Int>
        var children = 0..<0

        /// The byte range in `names` that holds the node's JSON-quoted name.
        let name: Range<Int>
    }

    private let cursors: [LeafCursor]
    private let rowCount: Int
    private var nodes: [Node] = []
    private var names = ByteSink()
    private var output = ByteSink()
    private var row = 0

    init(_ root: SchemaNode, readers: [ChunkReader], rowCount: Int) throws(QueryError) {
        // To bound memory use, decode fewer entries per field if the structure has many fields.
        let limit = min(max(65_536 / readers.count, 64), ColumnBatch.rowLimit)
        self.cursors = try readers.map { reader throws(QueryError) in try LeafCursor(reader, limit: limit) }
        self.rowCount = rowCount
        var pending = [root]
        while self.nodes.count < pending.count {
            let node = pending[self.nodes.count]
            let (name, start) = (Buffer(copying: TextConversion.json(name: node.name)), self.names.count)
            withExtendedLifetime(name) { self.names.append(name.bytes) }
            let first = node.leaves.lowerBound - root.leaves.lowerBound
            self.nodes.append(
                Node(
                    kind: node.kind,
                    definitionLevel: node.definitionLevel,
                    repetitionLevel: node.repetitionLevel,
                    cursors: first..<first + node.leaves.count,
                    children: pending.count..<pending.count + node.children.count,
                    name: start..<self.names.count
                )
            )
            pending += node.children
        }
    }

    /// Reads a range of rows, or only the selected rows in that range.
    ///
    /// The range must not start before the end of a previously read range.
    func read(rows: Range<Int>, _ selection: Selection?) throws(QueryError) -> Column {
        let count = selection?.count ?? rows.count
        var column = Column(.bytes, count: count)
        let (ends, nulls) = (Buffer(byteCount: count * 8), Buffer(byteCount: count, isZeroed: true))
        self.output = ByteSink()
        for index in 0..<count {
            try self.skip(to: rows.lowerBound + (selection.map { Int($0.rows[index]) } ?? index))
            for cursor in self.cursors where cursor.isAtEnd || cursor.repetition != 0 {
                throw NestedReader.inconsistent
            }
            let (start, isNull) = (self.output.count, self.cursors[0].definition < self.nodes[0].definitionLevel)
            try self.write(0, parentLevel: 0)
            if isNull {
                self.output.count = start
                nulls.cells(UInt8.self)[index] = 1
                column.nulls = nulls
            }
            ends.cells(Int.self)[index] = self.output.count
            self.row += 1
        }
        for cursor in self.cursors where cursor.repetition != 0 || cursor.isAtEnd != (self.row == self.rowCount) {
            throw NestedReader.inconsistent
        }
        var start = 0
        for index in 0..<count {
            let end = ends.cells(Int.self)[index]
            column.texts[index] = TextView(padded: self.output.bytes[start..<end])
            start = end
        }
        column.owners = [self.output.buffer]
        return withExtendedLifetime(ends) { column }
    }

    private func skip(to row: Int) throws(QueryError) {
        guard row > self.row else { return }
        for cursor in self.cursors {
            for _ in self.row..<row { repeat { try cursor.advance() } while cursor.repetition != 0 }
        }
        self.row = row
    }

    /// Writes the next value of a node.
    ///
    /// The definition level of its entries must be at least `parentLevel`.
    private func write(_ index: Int, parentLevel: Int) throws(QueryError) {
        let node = self.nodes[index]
        let cursor = self.cursors[node.cursors.lowerBound]
        guard cursor.definition >= parentLevel else { throw NestedReader.inconsistent }
        guard self.output.count <= Self.batchByteLimit else {
            throw .unsupported(
                "the nested values of one batch take more than \(Self.batchByteLimit >> 20) MiB as JSON",
                help: "split the values into more rows, or do not select the column"
            )
        }
        guard cursor.definition >= node.definitionLevel else {
            self.output.append(0x6C6C_756E, count: 4)  // "null"
            return try self.skipEntry(of: node)
        }
        switch node.kind {
        case .leaf:
            self.output.append(try cursor.text())
            try cursor.advance()
        case .structure:
            for child in node.children {
                self.output.append(UInt8(ascii: child == node.children.lowerBound ? "{" : ","))
                self.output.append(self.names.bytes[self.nodes[child].name])
                self.output.append(UInt8(ascii: ":"))
                try self.write(child, parentLevel: node.definitionLevel)
            }
            self.output.append(UInt8(ascii: "}"))
        case .list, .map:
            self.output.append(UInt8(ascii: node.kind == .list ? "[" : "{"))
            if cursor.definition == node.definitionLevel {
                try self.skipEntry(of: node)
            } else {
                try self.writeElements(node)
            }
            self.output.append(UInt8(ascii: node.kind == .list ? "]" : "}"))
        }
    }

    /// Skips a NULL or an empty collection, which occupies one entry in each leaf column.
    private func skipEntry(of node: Node) throws(QueryError) {
        let level = self.cursors[node.cursors.lowerBound].definition
        for index in node.cursors {
            guard self.cursors[index].definition == level else { throw NestedReader.inconsistent }
            try self.cursors[index].advance()
        }
    }

    private func writeElements(_ node: Node) throws(QueryError) {
        let cursor = self.cursors[node.cursors.lowerBound]
        while true {
            let start = self.output.count
            try self.write(node.children.lowerBound, parentLevel: node.definitionLevel + 1)
            if node.kind == .map {
                if self.output.bytes[start] != UInt8(ascii: "\"") { self.quote(from: start) }
                self.output.append(UInt8(ascii: ":"))
                try self.write(node.children.lowerBound + 1, parentLevel: node.definitionLevel + 1)
            }
            let level = cursor.repetition
            for index in node.cursors where self.cursors[index].repetition != level { throw NestedReader.inconsistent }
            guard level >= node.repetitionLevel else { return }
            guard level == node.repetitionLevel else { throw NestedReader.inconsistent }
            self.output.append(UInt8(ascii: ","))
        }
    }

    /// Turns the JSON text at the end of the output into a string, because JSON object keys must be strings.
    private func quote(from start: Int) {
        let length = self.output.count - start
        _ = self.output.reserve(length * 2 + 2)
        let cells = self.output.buffer.cells(UInt8.self).dropping(start)
        var end = 1
        cells.dropping(length + 2).copy(self.output.bytes.dropping(start))
        cells[0] = UInt8(ascii: "\"")
        for index in 0..<length {
            let byte = cells[length + 2 + index]
            if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") {
                cells[end] = UInt8(ascii: "\\")
                end += 1
            }
            cells[end] = byte < 0x20 ? UInt8(ascii: " ") : byte
            end += 1
        }
        cells[end] = UInt8(ascii: "\"")
        self.output.count = start + end + 1
    }
}

extension Leaf {
    /// Checks that a JSON column contains valid JSON, because the JSON functions rely on that.
    func validated(_ column: Column) throws(QueryError) -> Column {
        guard self.type == .json else { return column }
        do {
            return try TextConversion.parse(column, as: .json, isLenient: false)
        } catch {
            throw .invalidValue(error.message)
        }
    }
}
