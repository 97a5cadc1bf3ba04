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

    /// The stored fragments of the next page, and the number of rows that it still lacks.
    private var fragments: [ChangeBatch] = []
    private(set) var missingCount = ColumnBatch.rowLimit

    init(_ layout: ViewLayout, in space: RunSpace) {
        (self.layout, self.memory) = (layout, RunSpace.Reservation(space))
        self.totals = RunTotals(columnCount: layout.storages.count)
    }

    var isMapped: Bool { self.file != nil }

    /// Adds at most ``missingCount`` rows, which the caller must not use again.
    mutating func append(_ rows: ChangeBatch, ownsText: Bool = false) throws(QueryError) {
        if !self.pages.isEmpty, self.fragments.isEmpty {
            if self.fences == nil { self.fences = BatchBuilder(self.layout.storages) }
            self.fences?.append(rows.rows, Selection(range: 0..<1))
        }
        for var fragment in rows.fragments() {
            if !ownsText || fragment.count < rows.count { fragment.copyText() }
            self.totals.add(fragment)
            let fits = !self.isMapped && self.memory.extend(by: fragment.byteCount)
            self.fragments.append(fits ? fragment : try self.write(fragment, movesText: true))
        }
        self.missingCount -= rows.count
        if self.missingCount == 0 { try self.finishPage() }
    }

    mutating func finish() throws(QueryError) -> ViewRun {
        try self.finishPage()
        self.file?.finishWriting()
        return ViewRun(self)
    }

    /// Joins the fragments into a page, and leaves their text where it is.
    private mutating func finishPage() throws(QueryError) {
        let fragments = exchange(&self.fragments, with: [])
        self.missingCount = ColumnBatch.rowLimit
        guard fragments.count > 1 else { return self.pages += fragments }
        let directories = fragments.map { RowDirectory([$0]) }
        defer { extendLifetime(directories) }
        var builder = PageBuilder(self.layout.storages)
        for rows in directories.map(\.rows) {
            for position in 0..<rows.count { builder.append(rows[position], weight: rows[position].weight) }
        }
        var page = builder.takeBorrowingText()
        if self.isMapped { page = try self.write(page, movesText: false) }
        for index in page.rows.columns.indices {
            page.rows.columns[index].owners = fragments.flatMap { $0.rows.columns[index].owners }
        }
        self.pages.append(page)
    }

    /// Returns a copy of some rows whose columns are in the file, in the same layout as in memory.
    private mutating func write(_ page: ChangeBatch, movesText: Bool) throws(QueryError) -> ChangeBatch {
        guard let disk = self.memory.space.disk else { return page }
        let columns = page.rows.columns + (page.weights.map { [$0] } ?? [])
        let size = columns.reduce(0) { size, column in
            let textBytes: Int = movesText ? column.outOfLineByteCount : 0
            return size + Self.aligned(page.count * column.storage.width) + Self.aligned(textBytes)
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
            guard movesText, column.storage == .bytes else { return copy }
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
