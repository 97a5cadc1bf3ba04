internal import Columns

/// A writer for one column chunk, which buffers the compressed pages until the row group is complete.
final class ChunkWriter {
    /// The number of rows at which a page is closed.
    private static let pageRowCount = 32_768
    private static let pageBytes = 1 << 20

    /// The maximum dictionary size.
    ///
    /// Once it is exceeded, the writer falls back to plain encoding.
    private static let dictionaryByteLimit = 1 << 20

    private let name: String
    private let stored: StoredType
    private let pageWriter: PageWriter
    private var statistics = StatisticsBuilder()
    private var dictionary: ValueDictionary?
    private var dictionaryPage: Buffer?
    private var pages: [Buffer] = []
    private var indexPageCount = 0
    private var rowCount = 0
    private var compressedBytes = 0
    private var uncompressedBytes = 0

    /// The total length of the variable-length values.
    private var textBytes = 0

    /// The number of rows in the current page.
    ///
    /// Definition levels are buffered only if the page contains a NULL.
    private var pendingRowCount = 0
    private var levels = ByteSink()

    /// The buffered values of the current page, either plain-encoded or as 32-bit dictionary indexes or booleans.
    private var values = ByteSink()

    init(_ field: Field, _ pageWriter: PageWriter) {
        self.name = field.name
        self.stored = StoredType(field.type)
        self.pageWriter = pageWriter
        guard field.type != .boolean, field.type != .null else { return }
        self.dictionary = ValueDictionary(field.type.storage == .int128 ? .bytes : field.type.storage)
    }

    /// The memory that the writer holds, in bytes.
    var byteCount: Int {
        self.compressedBytes + self.levels.buffer.byteCount + self.values.buffer.byteCount
            + (self.dictionary?.byteCount ?? 0)
    }

    func append(_ column: Column) throws(QueryError) {
        precondition(column.storage == self.stored.type.storage, "a column must have the storage type of its field")
        let present = self.appendLevels(column)
        if present.count > 0 { try self.appendValues(present) }
        let isDictionaryFull = self.plainBytesOfDictionary > Self.dictionaryByteLimit
        if isDictionaryFull || self.pendingRowCount >= Self.pageRowCount || self.values.count >= Self.pageBytes {
            try self.finishPage()
        }
        if isDictionaryFull { try self.finishDictionary() }
    }

    /// Records which rows are NULL, and returns the non-NULL rows.
    private func appendLevels(_ column: Column) -> Column {
        defer {
            self.pendingRowCount += column.count
            self.rowCount += column.count
        }
        guard column.nulls != nil || self.levels.count > 0 || self.stored.type == .null else { return column }
        let missing = self.pendingRowCount - self.levels.count / 4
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
            self.textBytes += (0..<column.count).reduce(0) { $0 &+ texts[$1].count }
        }
        if column.storage != .bytes || self.dictionary == nil { self.statistics.add(column) }
        if self.stored.width == 4, case .int64(let low) = self.statistics.minimum,
            case .int64(let high) = self.statistics.maximum, low < Int32.min || high > Int32.max
        {
            throw QueryError(
                "unrepresentable-value",
                "a value does not fit in 32 bits",
                help: "cast it to a wider type"
            )
        }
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
        self.dictionary = nil
    }

    private func finishPage() throws(QueryError) {
        guard self.pendingRowCount > 0 else { return }
        self.dropUselessDictionary()
        let writer = self.pageWriter
        writer.body.append(0, count: 4)
        if self.levels.count > 0 {
            writer.body.appendHybrid(self.levels.buffer.cells(), count: self.pendingRowCount, width: 1)
        } else {
            writer.body.appendRepeatedRun(1, count: self.pendingRowCount, width: 1)
        }
        writer.body.buffer.cells(UInt32.self)[0] = UInt32(writer.body.count - 4)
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
        self.pages.append(try self.compress(.data, entryCount: self.pendingRowCount, encoding: encoding))
        (self.pendingRowCount, self.levels.count, self.values.count) = (0, 0, 0)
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
        writer.list(3, of: .binary, count: 1)
        writer.binary(Array(self.name.utf8))
        writer.int32(4, self.pageWriter.codec)
        writer.int64(5, self.rowCount)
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
