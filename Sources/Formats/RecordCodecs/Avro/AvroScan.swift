internal import Columns

/// The instruction that reads or skips one value.
@safe struct AvroStep: BitwiseCopyable {
    enum Operation: UInt8 {
        /// A number in base 128.
        case number
        /// A boolean or a float of `size` bytes.
        case word
        case counted
        case fixed
        /// A value of the type `node` that contains other values, and whose bytes are decoded later.
        case nested
        case skipNumber, skipCounted, skipFixed, skipNested
    }

    var operation: Operation
    var size = 0

    /// The type of the value, or of the other branch of a union with null.
    var node = 0

    /// The position of null in a union of two branches, or -1 for any other type.
    var nullBranch = -1
    var values: UnsafeMutableRawPointer?
    var nulls: UnsafeMutableRawPointer?

    init(_ operation: Operation) { self.operation = operation }

    init(_ node: Int, of schema: AvroSchema, isRead: Bool = true) {
        self.init(isRead ? .nested : .skipNested)
        self.node = node
        let branches = schema.branches(of: node)
        if branches.count == 2, let null = branches.firstIndex(where: { schema[$0].kind == .null }) {
            (self.nullBranch, self.node) = (null, branches[1 - null])
        }
        self.size = schema[self.node].size ?? 0
        switch schema[self.node].kind {
        case .int, .long, .enum: self.operation = isRead ? .number : .skipNumber
        case .bytes, .string: self.operation = isRead ? .counted : .skipCounted
        case .boolean, .float, .double: self.operation = isRead ? .word : .skipFixed
        default: if schema[self.node].size != nil { self.operation = isRead ? .fixed : .skipFixed }
        }
    }

    /// The storage of the values that the step reads, or nil if it skips them.
    var storage: Storage? {
        switch self.operation {
        case .number, .word: .int64
        case .counted, .fixed, .nested: .bytes
        default: nil
        }
    }

    @inline(__always) func store<Value: BitwiseCopyable>(_ value: Value, at row: Int) {
        unsafe self.values.unsafelyUnwrapped.assumingMemoryBound(to: Value.self)[row] = value
    }
}

/// The types of a schema in flat memory, with which nested values are checked and skipped.
struct AvroLayout {
    fileprivate struct Shape: BitwiseCopyable {
        let kind: AvroSchema.Kind
        /// The size of every value, or -1.
        let size: Int
        /// The position of the shape of the first child.
        let first: Int
        let count: Int
    }

    /// The maximum number of values without bytes in one block or batch, beyond which the data is malformed.
    static var emptyValueLimit: Int { 1 << 22 }

    /// The shape of each type, followed by those of the children of each type.
    fileprivate let shapes: Buffer

    init(_ schema: AvroSchema) {
        var next = schema.nodes.count
        let own = schema.nodes.map { node in
            defer { next += node.children.count }
            return Shape(kind: node.kind, size: node.size ?? -1, first: next, count: node.children.count)
        }
        self.shapes = Buffer(byteCount: next * MemoryLayout<Shape>.stride)
        let all = own + schema.nodes.flatMap(\.children).map { own[$0] }
        for (index, shape) in all.enumerated() { self.shapes.cells(Shape.self)[index] = shape }
    }
}

extension BinaryCursor {
    @inline(__always) private mutating func skip(_ index: Int, in shapes: Cells<AvroLayout.Shape>, depth: Int) {
        guard shapes[index].size < 0 else { return self.skip(shapes[index].size) }
        switch shapes[index].kind {
        case .int, .long, .enum: _ = self.varint()
        case .bytes, .string: _ = self.counted()
        default: self = self.skipping(index, in: shapes, depth: depth)
        }
    }

    /// Returns the cursor after a nested value; a copy lets the caller keep its own cursor in registers.
    @inline(never) fileprivate func skipping(
        _ index: Int,
        in shapes: Cells<AvroLayout.Shape>,
        depth: Int
    ) -> BinaryCursor {
        var cursor = self
        let shape = shapes[index]
        if depth > Self.depthLimit { cursor.fail(.tooDeep) }
        guard cursor.isValid else { return cursor }
        switch shape.kind {
        case .record: for field in 0..<shape.count { cursor.skip(shape.first &+ field, in: shapes, depth: depth &+ 1) }
        case .union:
            let branch = cursor.count()
            if branch >= 0, branch < shape.count {
                cursor.skip(shape.first &+ branch, in: shapes, depth: depth)
            } else {
                cursor.fail(.unknownBranch)
            }
        default:
            let isMap = if case .map = shape.kind { true } else { false }
            while case var count = cursor.blockCount(), count > 0 {
                if !isMap, shapes[shape.first].size == 0 {
                    if count > AvroLayout.emptyValueLimit { cursor.fail(.tooMany) }
                    continue
                }
                while count > 0, cursor.isValid {
                    if isMap { _ = cursor.counted() }
                    cursor.skip(shape.first, in: shapes, depth: depth &+ 1)
                    count &-= 1
                }
            }
        }
        return cursor
    }
}

/// A pass over one level of Avro data, which collects the numbers or bytes of the wanted values in columns.
struct AvroScan {
    private let layout: AvroLayout
    private let steps: Buffer
    private var columns: [Column]
    private var capacity = 0
    private(set) var count = 0

    init(_ steps: [AvroStep], _ layout: AvroLayout, capacity: Int) {
        self.layout = layout
        self.steps = Buffer(byteCount: steps.count * MemoryLayout<AvroStep>.stride)
        let empty = Buffer(byteCount: 0)
        self.columns = steps.compactMap { step in
            step.storage.map { Column($0, count: 0, values: empty, nulls: step.nullBranch < 0 ? nil : empty) }
        }
        for (index, step) in steps.enumerated() { self.steps.cells(AvroStep.self)[index] = step }
        self.grow(to: capacity)
    }

    private mutating func grow(to capacity: Int) {
        self.capacity = capacity
        self.columns = self.columns.map { $0.grown(to: capacity) }
        let steps = self.steps.cells(AvroStep.self)
        for (index, column) in zip((0..<steps.count).filter { steps[$0].storage != nil }, self.columns) {
            unsafe steps[index].values = unsafe column.values.base
            unsafe steps[index].nulls = unsafe column.nulls?.base
        }
    }

    /// Reads `added` rows, each of which has one value for each step.
    mutating func append(_ added: Int, from source: inout BinaryCursor) {
        if added > self.capacity &- self.count { self.grow(to: max(self.count + added, 2 * self.capacity)) }
        let (steps, shapes) = (self.steps.cells(AvroStep.self), self.layout.shapes.cells(AvroLayout.Shape.self))
        var cursor = source
        for row in self.count..<self.count &+ added {
            for index in 0..<steps.count {
                if steps[index].nullBranch >= 0 {
                    let branch = cursor.count()
                    if branch == steps[index].nullBranch {
                        unsafe steps[index].nulls?.storeBytes(of: 1, toByteOffset: row, as: UInt8.self)
                        continue
                    }
                    if branch & ~1 != 0 { cursor.fail(.unknownBranch) }
                }
                switch steps[index].operation {
                case .number: steps[index].store(cursor.varint().zigzagDecoded, at: row)
                case .word: steps[index].store(cursor.word(steps[index].size), at: row)
                case .counted: steps[index].store(TextView(padded: cursor.counted()), at: row)
                case .fixed: steps[index].store(TextView(padded: cursor.take(steps[index].size)), at: row)
                case .nested:
                    let start = cursor.offset
                    cursor = cursor.skipping(steps[index].node, in: shapes, depth: 1)
                    steps[index].store(TextView(padded: cursor.bytes(since: start)), at: row)
                case .skipNumber: _ = cursor.varint()
                case .skipCounted: _ = cursor.counted()
                case .skipFixed: cursor.skip(steps[index].size)
                case .skipNested: cursor = cursor.skipping(steps[index].node, in: shapes, depth: 1)
                }
            }
        }
        self.count &+= added
        source = cursor
    }

    /// Returns a column for each step that reads, given the buffers that hold the data.
    func finish(owners: [Buffer]) -> [Column] {
        self.columns.map { column in
            var column = column[0..<self.count]
            if column.storage == .bytes { column.owners = owners }
            column.setNulls(column.hasNull ? column.nulls : nil)
            return column
        }
    }

    /// Reads each value of a column as one row.
    static func rows(of values: Column, _ steps: [AvroStep], _ layout: AvroLayout) throws(QueryError) -> [Column] {
        var scan = AvroScan(steps, layout, capacity: values.count)
        let texts = values.texts
        for row in 0..<values.count {
            var cursor = BinaryCursor(texts.bytes(at: row))
            scan.append(1, from: &cursor)
            try cursor.finish()
        }
        return scan.finish(owners: values.owners)
    }
}
