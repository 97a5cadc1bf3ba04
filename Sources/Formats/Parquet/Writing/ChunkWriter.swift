internal import CPageKernels
internal import Columns

/// A writer for one column chunk, which buffers the compressed pages until the row group is complete.
final class ChunkWriter {
    /// The number of entries at which a page is closed.
    private static let pageEntryCount = 32_768
    private static let pageBytes = 1 << 20

    /// The maximum dictionary size.
    ///
    /// Once it is exceeded, the writer falls back to plain encoding.
    private static let dictionaryByteLimit = 1 << 20

    /// The number of values after which the dictionary is assessed if the previous row group did not use one.
    private static let shortTrialCount = 4_096

    var expectsDistinctValues = false
    let node: WrittenNode
    private let stored: StoredType
    private let pageWriter: PageWriter
    private(set) var statistics = StatisticsBuilder()
    private var dictionary: ValueDictionary?
    private var dictionaryPage: Buffer?
    private var pages: [Buffer] = []
    private var indexPageCount = 0
    private var entryCount = 0
    private var compressedBytes = 0
    private var uncompressedBytes = 0

    /// The total length of the variable-length values.
    private var textBytes = 0

    /// The number of entries in the current page.
    ///
    /// The definition levels of a flat column are buffered only if the page contains a NULL.
    private var pendingEntryCount = 0
    private var levels = ByteSink()
    private var repetitions = ByteSink()

    /// The buffered values of the current page, either plain-encoded or as 32-bit dictionary indexes or booleans.
    private var values = ByteSink()

    init(_ node: WrittenNode, _ pageWriter: PageWriter) {
        self.node = node
        self.stored = node.stored
        self.pageWriter = pageWriter
        let storage = node.stored.narrow == .ubigint ? .int64 : node.stored.type.storage
        if storage != .byte { self.dictionary = ValueDictionary(storage == .int128 ? .bytes : storage) }
    }

    /// Whether the dictionary was dropped because most values were distinct.
    private(set) var hasDistinctValues = false

    /// The memory that the writer holds, in bytes.
    var byteCount: Int {
        self.compressedBytes + self.levels.buffer.byteCount + self.values.buffer.byteCount
            + self.repetitions.buffer.byteCount + (self.dictionary?.byteCount ?? 0)
    }

    /// Appends the rows of a flat column, or the levels of whole nested rows with the values that they define.
    func append(_ column: Column, _ entries: EntryLevels? = nil) throws(QueryError) {
        precondition(column.storage == self.stored.type.storage, "a column must have the storage type of its field")
        let present = entries == nil ? self.appendLevels(column) : column
        if let entries {
            self.levels.append(entries.definitions.prefix(entries.count * 4))
            if self.node.repetitionLevel > 0 { self.repetitions.append(entries.repetitions.prefix(entries.count * 4)) }
            self.statistics.nullCount += entries.count - column.count
            self.pendingEntryCount += entries.count
            self.entryCount += entries.count
        }
        if present.count > 0 { try self.appendValues(self.stored.narrowed(present)) }
        if self.expectsDistinctValues, self.values.count >= 4 * Self.shortTrialCount { self.dropUselessDictionary() }
        let isDictionaryFull = self.plainBytesOfDictionary > Self.dictionaryByteLimit
        if isDictionaryFull || self.pendingEntryCount >= Self.pageEntryCount || self.values.count >= Self.pageBytes {
            try self.finishPage()
        }
        if isDictionaryFull { try self.finishDictionary() }
    }

    /// Records which rows are NULL, and returns the non-NULL rows.
    private func appendLevels(_ column: Column) -> Column {
        defer {
            self.pendingEntryCount += column.count
            self.entryCount += column.count
        }
        guard column.nulls != nil || self.levels.count > 0 || self.stored.type == .null else { return column }
        let missing = self.pendingEntryCount - self.levels.count / 4
        let levels = self.levels.extend(by: missing + column.count, of: UInt32.self)
        for index in 0..<levels.count { levels[index] = self.stored.type == .null ? 0 : 1 }
        guard self.stored.type != .null else {
            self.statistics.nullCount += column.count
            return column[0..<0]
        }
        guard let flags = column.nullFlags else { return column }
        var present = Selection(capacity: column.count)
        let rows = present.rows
        for row in 0..<column.count {
            levels[missing &+ row] = UInt32(flags[row] ^ 1)
            rows[present.count] = UInt32(truncatingIfNeeded: row)
            present.count &+= Int(flags[row] ^ 1)
        }
        self.statistics.nullCount += column.count - present.count
        var values = column
        values.nulls = nil
        return present.count == column.count ? values : values.gathered(present)
    }

    private func appendValues(_ column: Column) throws(QueryError) {
        if column.storage == .bytes {
            let texts = column.texts
            // The values of sorted or joined rows are scattered in memory.
            unsafe weir_page_prefetch_texts(texts.base, column.count)
            self.textBytes += (0..<column.count).reduce(0) { $0 &+ texts[$1].count }
        }
        if column.storage != .bytes || self.dictionary == nil { self.statistics.add(column) }
        try self.stored.checkRange(of: self.statistics.minimum)
        try self.stored.checkRange(of: self.statistics.maximum)
        guard column.storage != .byte else {
            let (from, to) = (column.flags, self.values.extend(by: column.count, of: UInt32.self))
            for row in 0..<column.count { to[row] = UInt32(from[row]) }
            return
        }
        let values = column.storage == .int128 ? try self.stored.fixedBytes(column) : column
        guard let known = self.dictionary?.count else { return self.stored.appendPlain(values, to: &self.values) }
        let indexes = self.values.extend(by: values.count, of: UInt32.self)
        self.dictionary?.insert(values, indexes: indexes)
        if column.storage == .bytes, let entries = self.dictionary?.column { self.statistics.add(entries, from: known) }
    }

    private var plainBytesOfDictionary: Int {
        guard let dictionary = self.dictionary else { return 0 }
        return self.stored.width > 0
            ? dictionary.count * self.stored.width : dictionary.count * 4 + dictionary.textBytes
    }

    /// Rewrites the first page in the plain encoding if more than half of its values are distinct.
    ///
    /// Such values compress better without a dictionary, and are faster to read.
    private func dropUselessDictionary() {
        let count = self.values.count / 4
        guard self.indexPageCount == 0, let dictionary = self.dictionary, dictionary.count * 2 > count,
            self.textBytes <= 4 * Self.pageBytes + dictionary.textBytes
        else { return }
        var rows = Selection(capacity: count)
        rows.rows.copy(self.values.bytes)
        rows.count = count
        self.values.count = 0
        self.stored.appendPlain(dictionary.column.gathered(rows), to: &self.values)
        (self.dictionary, self.hasDistinctValues) = (nil, true)
    }

    private func finishPage() throws(QueryError) {
        guard self.pendingEntryCount > 0 else { return }
        self.dropUselessDictionary()
        let writer = self.pageWriter
        self.write(self.repetitions, maximum: self.node.repetitionLevel)
        self.write(self.levels, maximum: self.node.definitionLevel)
        var encoding = Encoding.plain
        if let dictionary = self.dictionary, dictionary.count > 0 {
            let width = max(HybridDecoder.width(ofMaximum: dictionary.count - 1), 1)
            writer.body.append(UInt8(width))
            writer.body.appendHybrid(self.values.buffer.cells(), count: self.values.count / 4, width: width)
            encoding = .rleDictionary
            self.indexPageCount += 1
        } else if self.stored.physicalType == .boolean {
            writer.body.appendPacked(self.values.buffer.cells(), count: self.values.count / 4, width: 1)
        } else {
            writer.body.append(self.values.bytes)
            // Some readers do not expect a dictionary-encoded page after a plain page, such as an all-NULL first page.
            self.dictionary = nil
        }
        self.pages.append(try self.compress(.data, entryCount: self.pendingEntryCount, encoding: encoding))
        (self.pendingEntryCount, self.levels.count, self.repetitions.count, self.values.count) = (0, 0, 0, 0)
    }

    /// Appends levels to the page, after their length.
    private func write(_ levels: ByteSink, maximum: Int) {
        guard maximum > 0 else { return }
        let (writer, width) = (self.pageWriter, HybridDecoder.width(ofMaximum: maximum))
        writer.body.append(0, count: 4)
        let start = writer.body.count
        if levels.count > 0 {
            writer.body.appendHybrid(levels.buffer.cells(), count: self.pendingEntryCount, width: width)
        } else {
            writer.body.appendRepeatedRun(UInt32(maximum), count: self.pendingEntryCount, width: width)
        }
        let (bytes, length) = (writer.body.buffer.cells(UInt8.self), writer.body.count - start)
        for index in 0..<4 { bytes[start - 4 + index] = UInt8(truncatingIfNeeded: length >> (8 * index)) }
    }

    private func finishDictionary() throws(QueryError) {
        guard let dictionary = self.dictionary else { return }
        self.dictionary = nil
        guard self.indexPageCount > 0 else { return }
        self.stored.appendPlain(dictionary.column, to: &self.pageWriter.body)
        self.dictionaryPage = try self.compress(.dictionary, entryCount: dictionary.count, encoding: .plain)
    }

    private func compress(_ kind: PageHeader.Kind, entryCount: Int, encoding: Encoding) throws(QueryError) -> Buffer {
        let (page, size) = try self.pageWriter.finish(kind, entryCount: entryCount, encoding: encoding)
        self.compressedBytes += page.byteCount
        self.uncompressedBytes += size
        return page
    }

    /// Completes the chunk, writes its `ColumnChunk` structure, and returns the pages to store at `offset`.
    func finish(
        at offset: Int,
        describingTo writer: inout ThriftWriter
    ) throws(QueryError) -> (pages: [Buffer], uncompressedBytes: Int) {
        try self.finishPage()
        let distinctCount = self.stored.type == .double ? nil : self.dictionary?.count
        try self.finishDictionary()
        writer.structure { chunk in
            chunk.int64(2, 0)
            chunk.structure(3) { self.describe(at: offset, distinctCount: distinctCount, to: &$0) }
        }
        return ((self.dictionaryPage.map { [$0] } ?? []) + self.pages, self.uncompressedBytes)
    }

    /// Writes the fields of `ColumnMetaData`.
    private func describe(at offset: Int, distinctCount: Int?, to writer: inout ThriftWriter) {
        let encodings: [Encoding] = self.dictionaryPage == nil ? [.plain, .rle] : [.plain, .rle, .rleDictionary]
        writer.int32(1, self.stored.physicalType.rawValue)
        writer.list(2, of: .int32, count: encodings.count)
        for encoding in encodings { writer.integer(encoding.rawValue) }
        writer.list(3, of: .binary, count: self.node.path.count)
        for name in self.node.path { writer.binary(Array(name.utf8)) }
        writer.int32(4, self.pageWriter.codec)
        writer.int64(5, self.entryCount)
        writer.int64(6, self.uncompressedBytes)
        writer.int64(7, self.compressedBytes)
        writer.int64(9, offset + (self.dictionaryPage?.byteCount ?? 0))
        if self.dictionaryPage != nil { writer.int64(11, offset) }
        writer.structure(12) { self.statistics.describe(self.stored, distinctCount: distinctCount, to: &$0) }
        let counts: [(kind: PageHeader.Kind, encoding: Encoding, count: Int)] = [
            (.dictionary, .plain, self.dictionaryPage == nil ? 0 : 1),
            (.data, .rleDictionary, self.indexPageCount),
            (.data, .plain, self.pages.count - self.indexPageCount),
        ]
        writer.list(13, of: .structure, count: counts.count { $0.count > 0 })
        for entry in counts where entry.count > 0 {
            writer.structure { pages in
                pages.int32(1, entry.kind.rawValue)
                pages.int32(2, entry.encoding.rawValue)
                pages.int32(3, entry.count)
            }
        }
        if self.stored.physicalType == .byteArray { writer.structure(16) { $0.int64(1, self.textBytes) } }
    }
}
