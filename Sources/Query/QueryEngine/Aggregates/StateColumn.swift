package import Columns

/// A growable array of trivial values that are updated in place.
struct GrowingCells<Element: BitwiseCopyable> {
    private(set) var buffer = Buffer(byteCount: 0)
    var count = 0

    /// The values, followed by the spare capacity.
    var cells: Cells<Element> { self.buffer.cells() }

    mutating func reserve(_ capacity: Int) {
        let stride = MemoryLayout<Element>.stride
        guard capacity * stride > self.buffer.byteCount else { return }
        let larger = Buffer(byteCount: max(capacity * stride, 2 * self.buffer.byteCount))
        unsafe larger.base.copyMemory(from: self.buffer.base, byteCount: self.count * stride)
        self.buffer = larger
    }

    /// Grows the array to `count` elements, filling the new bytes with `byte`.
    mutating func resize(_ count: Int, filling byte: UInt8 = 0) {
        guard count > self.count else { return }
        self.reserve(count)
        let stride = MemoryLayout<Element>.stride
        unsafe (self.buffer.base + self.count * stride)
            .initializeMemory(as: UInt8.self, repeating: byte, count: (count - self.count) * stride)
        self.count = count
    }
}

/// A column with one value for each group, which owns the memory of its strings.
///
/// Each value starts as NULL and is updated in place.
struct StateColumn {
    /// The amount of unused string memory below which the column is never compacted.
    private static let garbageBytesMinimum = 16 << 10

    let storage: Storage
    private var values = GrowingCells<UInt8>()
    private var nulls = GrowingCells<UInt8>()
    private var arena = TextArena()
    private var compactedBytes = 0

    init(_ storage: Storage) {
        self.storage = storage
    }

    var byteCount: Int { self.values.buffer.byteCount + self.nulls.buffer.byteCount + self.arena.byteCount }

    var column: Column {
        Column(
            self.storage,
            count: self.nulls.count,
            values: self.values.buffer,
            nulls: self.nulls.buffer,
            owners: self.arena.blocks
        )
    }

    mutating func resize(_ count: Int) {
        self.values.resize(count * self.storage.width)
        self.nulls.resize(count, filling: 1)
    }

    /// Copies each selected source row to its corresponding target group.
    ///
    /// If a group occurs twice, the later row wins.
    mutating func assign(_ source: Column, _ selection: Selection, to targets: Selection) {
        let (rows, groups, count) = (selection.rows, targets.rows, selection.count)
        func copy<Element>(_ from: Cells<Element>, _ to: Cells<Element>) {
            for index in 0..<count { to[Int(groups[index])] = from[Int(rows[index])] }
        }
        switch self.storage.width {
        case 1: copy(source.values.cells(UInt8.self), self.values.buffer.cells())
        case 8: copy(source.values.cells(UInt64.self), self.values.buffer.cells())
        default: copy(source.values.cells(TextView.self), self.values.buffer.cells())
        }
        let (from, to) = (source.nullFlags, self.nulls.cells)
        for index in 0..<count { to[Int(groups[index])] = from?[Int(rows[index])] ?? 0 }
        guard self.storage == .bytes else { return }
        let (texts, stored) = (source.texts, self.values.buffer.cells(TextView.self))
        for index in 0..<count {
            let view = stored[Int(groups[index])]
            guard !view.isInline, view.tail == texts[Int(rows[index])].tail else { continue }
            stored[Int(groups[index])] = self.arena.store(view.outOfLine)
        }
        let threshold = 2 * self.compactedBytes + self.values.count + Self.garbageBytesMinimum
        if self.arena.byteCount > threshold { self.compact() }
    }

    private mutating func compact() {
        var arena = TextArena()
        let stored = self.values.buffer.cells(TextView.self)
        for group in 0..<self.nulls.count where !stored[group].isInline {
            stored[group] = arena.store(stored[group].outOfLine)
        }
        self.arena = arena
        self.compactedBytes = arena.byteCount
    }
}

extension Column {
    /// Whether any value of a boolean column is true.
    var isAnyTrue: Bool {
        let flags = self.flags
        var union: UInt8 = 0
        for row in 0..<self.count { union |= flags[row] }
        return union != 0
    }

    /// The column without its null mask if no row is NULL, so that loops over it are faster.
    package var droppingUnusedNulls: Column {
        guard let nulls = self.nulls, !Column(.byte, count: self.count, values: nulls).isAnyTrue else { return self }
        var copy = self
        copy.nulls = nil
        return copy
    }

    /// Returns the column widened from 64-bit to 128-bit storage if `storage` requires that.
    package func extended(to storage: Storage) -> Column {
        guard self.storage == .int64, storage == .int128 else { return self }
        let narrow = self.int64s
        return .computed(.int128, count: self.count, nulls: self.nulls) { Int128(narrow[$0]) }
    }

    /// Builds a column by computing each row's value.
    ///
    /// NULL rows are set to zero.
    @inline(__always) static func computed<Element: BitwiseCopyable>(
        _ storage: Storage,
        count: Int,
        nulls: Buffer? = nil,
        _ value: (Int) -> Element
    ) -> Column {
        var result = Column(storage, count: count)
        let cells = result.values.cells(Element.self)
        for row in 0..<count { cells[row] = value(row) }
        result.setNulls(nulls)
        return result
    }

    /// Returns flags that are set for the rows that meet a condition.
    @inline(__always) static func flagBuffer(count: Int, _ condition: (Int) -> Bool) -> Buffer {
        Column.computed(.byte, count: count) { condition($0) ? UInt8(1) : 0 }.values
    }
}
