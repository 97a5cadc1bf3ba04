internal import Columns

/// A builder of a run, which keeps its pages in memory while the space has room, and then writes them to mapped files.
struct RunBuilder {
    /// The largest address range of a file, unless one page needs more.
    private static let fileBytesLimit = 256 << 20

    let layout: ViewLayout
    let memory: RunSpace.Reservation
    private(set) var pages: [ChangeBatch] = []
    private(set) var totals: RunTotals

    /// The first row of each page after the first.
    private(set) var fences: BatchBuilder?
    private var file: (any RunFile)?
    private var offset = 0

    init(_ layout: ViewLayout, in space: RunSpace) {
        (self.layout, self.memory) = (layout, RunSpace.Reservation(space))
        self.totals = RunTotals(columnCount: layout.storages.count)
    }

    var isMapped: Bool { self.file != nil }

    mutating func append(_ page: ChangeBatch) throws(QueryError) {
        self.totals.add(page)
        if !self.pages.isEmpty {
            if self.fences == nil { self.fences = BatchBuilder(self.layout.storages) }
            self.fences?.append(page.rows, Selection(range: 0..<1))
        }
        guard self.isMapped || !self.memory.extend(by: page.byteCount), let disk = self.memory.space.disk else {
            return self.pages.append(page)
        }
        self.pages.append(try self.write(page, to: disk))
    }

    func finish() -> ViewRun {
        self.file?.finishWriting()
        return ViewRun(self)
    }

    /// Returns a copy of a page whose columns are in the file, in the same layout as in memory.
    private mutating func write(_ page: ChangeBatch, to disk: any RunDisk) throws(QueryError) -> ChangeBatch {
        let columns = page.rows.columns + (page.weights.map { [$0] } ?? [])
        let size = columns.reduce(0) { size, column in
            size + Self.aligned(page.count * column.storage.width) + Self.aligned(column.outOfLineByteCount)
                + (column.nulls == nil ? 0 : Self.aligned(page.count))
        }
        let image = Buffer(byteCount: size + Buffer.padding, isZeroed: true)
        defer { extendLifetime(image) }
        let file = try self.file(withRoomFor: image.byteCount, on: disk)
        let target = file.contents[self.offset..<self.offset + size]
        var end = 0
        func put(_ bytes: Bytes) -> Bytes {
            unsafe (image.base + end).copyMemory(from: bytes.base, byteCount: bytes.count)
            end += bytes.count
            return target[end - bytes.count..<end]
        }
        func section(from start: Int) -> Buffer {
            defer { end = Self.aligned(end) }
            return Buffer(borrowing: target[start..<end], from: file)
        }
        var copies = columns.map { column -> Column in
            let valuesStart = end
            _ = put(column.values.bytes[0..<page.count * column.storage.width])
            var copy = Column(column.storage, count: page.count, values: section(from: valuesStart))
            if case let start = end, let nulls = column.nulls {
                _ = put(nulls.bytes[0..<page.count])
                copy.nulls = section(from: start)
            }
            guard column.storage == .bytes else { return copy }
            let (textStart, views) = (end, unsafe Cells<TextView>(image.base + valuesStart, count: page.count))
            for row in 0..<page.count where !views[row].isInline {
                views[row].tail = unsafe UInt64(UInt(bitPattern: put(views[row].outOfLine).base))
            }
            if end > textStart { copy.owners = [section(from: textStart)] }
            return copy
        }
        try file.write(image.bytes, at: self.offset)
        self.offset += size
        let weights = page.weights == nil ? nil : copies.removeLast()
        return ChangeBatch(ColumnBatch(copies, count: page.count), weights: weights)
    }

    private mutating func file(withRoomFor byteCount: Int, on disk: any RunDisk) throws(QueryError) -> any RunFile {
        if let file = self.file, self.offset + byteCount <= file.contents.count { return file }
        self.file?.finishWriting()
        let file = try disk.makeFile(capacity: max(min(4 * self.totals.byteCount, Self.fileBytesLimit), byteCount))
        (self.file, self.offset) = (file, 0)
        return file
    }

    private static func aligned(_ count: Int) -> Int { (count + 15) & ~15 }
}

/// The sums and ranges of a run's pages.
struct RunTotals {
    /// The size of the pages, whether they are in memory or on disk.
    private(set) var byteCount = 0

    /// The sum of the weights, and of the out-of-line text multiplied by the weights.
    private(set) var count = Int128(0)
    private(set) var textBytes = Int128(0)

    /// The lowest and highest weight, extended to include 1.
    private(set) var weights: ClosedRange<Int64> = 1...1

    /// The range of each column that is stored as 64-bit integers.
    private(set) var ranges: [ClosedRange<Int64>?]

    init(columnCount: Int) { self.ranges = Array(repeating: nil, count: columnCount) }

    mutating func add(_ page: ChangeBatch) {
        self.byteCount += page.byteCount
        for (index, column) in page.rows.columns.enumerated() where column.storage == .int64 {
            self.ranges[index] = Self.range(self.ranges[index], including: column)
        }
        guard let column = page.weights else {
            self.count += Int128(page.count)
            for column in page.rows.columns { self.textBytes += Int128(column.outOfLineByteCount) }
            return
        }
        self.weights = Self.range(self.weights, including: column) ?? self.weights
        let weights = column.int64s
        for row in 0..<page.count { self.count &+= Int128(weights[row]) }
        for column in page.rows.columns where !column.owners.isEmpty {
            let texts = column.texts
            for row in 0..<page.count where !texts[row].isInline {
                self.textBytes &+= Int128(weights[row]) &* Int128(texts[row].count)
            }
        }
    }

    private static func range(_ range: ClosedRange<Int64>?, including column: Column) -> ClosedRange<Int64>? {
        var (lowest, highest) = (range?.lowerBound ?? .max, range?.upperBound ?? .min)
        let (values, nulls) = (column.int64s, column.nullFlags)
        for row in 0..<column.count where nulls?[row] != 1 {
            (lowest, highest) = (min(lowest, values[row]), max(highest, values[row]))
        }
        return lowest <= highest ? lowest...highest : nil
    }
}

extension ChangeBatch {
    var byteCount: Int { self.rows.byteCount + (self.weights?.byteCount ?? 0) }
}
