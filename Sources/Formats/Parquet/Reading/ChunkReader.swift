internal import Columns

/// The buffers of one column, which are reused from one row group to the next.
final class PageBuffers {
    var page: Buffer?
    var dictionary: Buffer?
}

/// A forward-only reader for a column chunk, which decodes only the pages and values that are requested.
///
/// An entry is a value, a NULL or an empty list. In a column that is not repeated, each row has one entry.
final class ChunkReader {
    /// The size of a dictionary above which its codes are not reported and its entries are not tested.
    private static let codedEntryLimit = 1 << 16

    let leaf: Leaf
    let entryCount: Int

    /// Whether ``read(rows:_:)`` reports the codes of a dictionary whose values repeat.
    var keepsCodes = false
    private let workspace: Workspace
    private let buffers: PageBuffers
    private var pages: PageStream

    /// The index of the next entry to decode, and the end index of the current page.
    private var position = 0
    private var pageEnd = 0
    private var dictionaryHeader: PageHeader?
    private var dictionary: Column?

    /// The dictionary followed by an entry for NULL, if codes are reported.
    private var codedDictionary: ColumnDictionary?
    private var hasIndexes = false

    private var repetitions = HybridDecoder(.none, width: 0)
    private var definitions = HybridDecoder(.none, width: 0)

    /// The decoded form of ``definitions``, which replaces it if the caller needs no levels.
    private var bitmap: NullBitmap?
    private var repackedLevels: [Buffer] = []
    private var encoded: (values: EncodedValues, encoding: Int)?

    /// The decoder of the current page, which is created on first use because a page of NULLs may have no values.
    private var decoder: (any ValueDecoder)?

    init(
        _ leaf: Leaf,
        pages: PageStream,
        entryCount: Int,
        workspace: Workspace,
        buffers: PageBuffers = PageBuffers()
    ) {
        self.leaf = leaf
        self.pages = pages
        self.entryCount = entryCount
        self.workspace = workspace
        self.buffers = buffers
    }

    /// Reads a range of rows, or only the selected rows in that range.
    ///
    /// The range must not start before the end of a previously read range.
    func read(rows: Range<Int>, _ selection: Selection?) throws(QueryError) -> Column {
        var column = Column(self.leaf.type.storage, count: selection?.count ?? rows.count)
        var codes = self.keepsCodes ? Buffer(byteCount: 4 * column.count) : nil
        var done = 0
        while done < column.count {
            let first = selection.map { Int($0.rows[done]) } ?? done
            try self.seek(to: rows.lowerBound + first, needsLevels: false)
            var end = min(self.pageEnd, rows.upperBound) - rows.lowerBound
            var (picks, wanted): (Picks?, Int) = (nil, end - first)
            if let chosen = selection?.rows {
                var last = column.count - 1
                while chosen[last] >= end { last -= 1 }
                (end, wanted) = (Int(chosen[last]) + 1, last + 1 - done)
                if wanted < end - first { picks = Picks(rows: chosen.dropping(done), count: wanted, base: first) }
            }
            if try self.takeIfAllDefined(end - first) {
                try self.values().read(end - first, picks, into: &column, at: done)
            } else {
                try self.readWithNulls(
                    end - first,
                    picks,
                    levels: self.workspace.levels.cells(),
                    into: &column,
                    at: done
                )
            }
            if !self.hasIndexes || self.codedDictionary == nil { codes = nil }
            if let codes { self.copyCodes(done..<done + wanted, of: column, to: codes.cells()) }
            self.position += end - first
            done += wanted
        }
        if let codes, let dictionary = self.codedDictionary { column.codes = DictionaryCodes(codes, in: dictionary) }
        return column
    }

    /// Copies the indexes that the decoder has left in the workspace for the non-NULL rows in a range.
    private func copyCodes(_ rows: Range<Int>, of column: Column, to codes: Cells<UInt32>) {
        guard let flags = column.nullFlags else {
            return codes.dropping(rows.lowerBound).copy(self.workspace.indexes.prefix(4 * rows.count))
        }
        let (indexes, null) = (self.workspace.indexes.cells(UInt32.self), UInt32(self.dictionary?.count ?? 0))
        var next = 0
        for row in rows {
            let isNull = UInt32(flags[row])
            codes[row] = indexes[next] & (isNull &- 1) | null & (0 &- isNull)
            next &+= Int(1 &- isNull)
        }
    }

    private func isRepetitive(_ dictionary: PageHeader) -> Bool {
        dictionary.entryCount <= min(Self.codedEntryLimit, self.entryCount / 2)
    }

    /// Returns whether all pages use the dictionary, and `rejects` returns true for each batch of its entries.
    ///
    /// No row may have been read yet.
    func dictionary(isRejectedBy rejects: (Column) -> Bool) throws(QueryError) -> Bool {
        var pages = self.pages
        let header = if let header = self.dictionaryHeader { header } else { try pages.next() }
        guard header.kind == .dictionary, self.isRepetitive(header) else { return false }
        (self.pages, self.dictionaryHeader) = (pages, header)
        let entries = try self.loadDictionary()
        for start in stride(from: 0, to: entries.count, by: ColumnBatch.rowLimit) {
            let codes = start..<min(start + ColumnBatch.rowLimit, entries.count)
            guard rejects(self.codedDictionary?.column(Selection(range: codes)) ?? entries[codes]) else { return false }
        }
        // The footer does not reliably show whether the writer has fallen back to another encoding.
        var count = 0
        while count < self.entryCount {
            let page = try pages.next()
            guard page.kind == .data || page.kind == .dataV2, Encoding(rawValue: page.encoding)?.usesDictionary == true
            else { return false }
            count += page.entryCount
        }
        return true
    }

    /// Reads up to `limit` entries of a nested column, with their repetition and definition levels.
    ///
    /// Returns an empty column at the end of the chunk.
    func readEntries(limit: Int, repetitions: Cells<UInt32>, definitions: Cells<UInt32>) throws(QueryError) -> Column {
        guard self.position < self.entryCount else { return Column(self.leaf.type.storage, count: 0) }
        try self.seek(to: self.position, needsLevels: true)
        var column = Column(self.leaf.type.storage, count: min(limit, self.pageEnd - self.position))
        let count = column.count
        if self.leaf.repetitionLevel > 0 {
            try self.repetitions.read(count, into: repetitions)
            guard repetitions.allAreBelow(self.leaf.repetitionLevel + 1, count: count) else { throw Self.invalidLevel }
        }
        if self.leaf.definitionLevel > 0 {
            try self.readWithNulls(count, nil, levels: definitions, into: &column, at: 0)
        } else {
            try self.values().read(count, nil, into: &column, at: 0)
        }
        self.position += count
        return column
    }

    private static var invalidLevel: QueryError {
        .damaged("a definition or repetition level is greater than the schema allows")
    }

    private func takeIfAllDefined(_ count: Int) throws(QueryError) -> Bool {
        guard self.leaf.definitionLevel > 0 else { return true }
        guard self.bitmap == nil else { return false }
        return try self.definitions.take(count, ifAll: self.leaf.definitionLevel)
    }

    /// Reads definition levels, and returns how many of the entries have a value.
    private func readDefinitions(_ count: Int, into levels: Cells<UInt32>) throws(QueryError) -> Int {
        try self.definitions.read(count, into: levels)
        guard levels.allAreBelow(self.leaf.definitionLevel + 1, count: count) else { throw Self.invalidLevel }
        let defined = UInt32(self.leaf.definitionLevel)
        var total: UInt32 = 0
        for index in 0..<count { total &+= levels[index] == defined ? 1 : 0 }
        return Int(total)
    }

    private func readWithNulls(
        _ count: Int,
        _ picks: Picks?,
        levels: Cells<UInt32>,
        into column: inout Column,
        at offset: Int
    ) throws(QueryError) {
        let entries = self.position..<self.position + count
        let valueCount =
            if let bitmap = self.bitmap { bitmap.valueCount(in: entries) } else {
                try self.readDefinitions(count, into: levels)
            }
        guard valueCount < count else { return try self.values().read(count, picks, into: &column, at: offset) }
        let nulls = column.nulls ?? Buffer(byteCount: column.count, isZeroed: true)
        let (flags, defined) = (nulls.cells(UInt8.self).dropping(offset), UInt32(self.leaf.definitionLevel))
        var valuePicks: Picks?
        if let bitmap = self.bitmap {
            valuePicks = bitmap.read(entries, picks, flags: flags, rows: self.workspace.picks.cells())
        } else if let picks {
            let rows = self.workspace.picks.cells(UInt32.self)
            var (entry, rank, found): (Int, UInt32, Int) = (0, 0, 0)
            for index in 0..<picks.count {
                while entry < picks[index] {
                    rank &+= levels[entry] == defined ? 1 : 0
                    entry &+= 1
                }
                flags[index] = levels[entry] == defined ? 0 : 1
                rows[found] = rank
                found &+= 1 &- Int(flags[index])
            }
            valuePicks = Picks(rows: rows, count: found, base: 0)
        } else {
            for index in 0..<count { flags[index] = levels[index] == defined ? 0 : 1 }
        }
        if valueCount > 0 { try self.values().read(valueCount, valuePicks, into: &column, at: offset) }
        column.nulls = nulls
        let (wanted, found, values) = (picks?.count ?? count, valuePicks?.count ?? valueCount, column.values)
        switch column.storage.width {
        case 1: Self.spread(values.cells(UInt8.self).dropping(offset), found, flags, wanted) { $0 & ($1 &- 1) }
        case 8: Self.spread(values.cells(UInt64.self).dropping(offset), found, flags, wanted) { $0 & (UInt64($1) &- 1) }
        default:
            Self.spread(values.cells(SIMD2<UInt64>.self).dropping(offset), found, flags, wanted) {
                $0 & (UInt64($1) &- 1)
            }
        }
    }

    /// Moves densely packed values to the non-NULL rows, and uses `masked` to zero the NULL rows.
    @inline(__always) private static func spread<Value>(
        _ values: Cells<Value>,
        _ valueCount: Int,
        _ flags: Cells<UInt8>,
        _ count: Int,
        masked: (Value, UInt8) -> Value
    ) {
        var (from, to) = (valueCount, count)
        while to > from {
            to &-= 1
            from &-= 1 &- Int(flags[to])
            values[to] = masked(values[from], flags[to])
        }
    }

    /// Seeks to an entry, skipping the bodies of the preceding pages.
    private func seek(to entry: Int, needsLevels: Bool) throws(QueryError) {
        precondition(entry >= self.position, "a column must be read only once for each batch")
        while entry >= self.pageEnd {
            let header = try self.pages.next()
            if header.kind == .dictionary {
                guard self.dictionaryHeader == nil else { throw .damaged("the column chunk has two dictionaries") }
                self.dictionaryHeader = header
            }
            guard header.kind == .data || header.kind == .dataV2 else { continue }
            (self.position, self.pageEnd) = (self.pageEnd, self.pageEnd + header.entryCount)
            guard self.pageEnd <= self.entryCount else {
                throw .damaged("the column chunk has more values than the footer states")
            }
            guard entry < self.pageEnd else { continue }
            try self.load(header)
            self.bitmap = needsLevels ? nil : self.definitions.nullBitmap(entries: self.position..<self.pageEnd)
        }
        var valueCount = 0
        if let bitmap = self.bitmap {
            (valueCount, self.position) = (bitmap.valueCount(in: self.position..<entry), entry)
        }
        while self.position < entry {
            let step =
                self.leaf.definitionLevel == 0
                ? entry - self.position : min(entry - self.position, ColumnBatch.rowLimit)
            let isAllDefined = try self.takeIfAllDefined(step)
            valueCount += isAllDefined ? step : try self.readDefinitions(step, into: self.workspace.levels.cells())
            self.position += step
        }
        if valueCount > 0 { try self.values().skip(valueCount) }
    }

    private func load(_ header: PageHeader) throws(QueryError) {
        (self.encoded, self.decoder, self.repackedLevels) = (nil, nil, [])
        var (page, bytes) = try self.pages.body(of: header, reusing: &self.buffers.page, workspace: self.workspace)
        self.repetitions = try self.levels(header, isRepetition: true, from: &bytes)
        self.definitions = try self.levels(header, isRepetition: false, from: &bytes)
        let values = EncodedValues(leaf: self.leaf, bytes: bytes, page: page, workspace: self.workspace)
        self.encoded = (values, header.encoding)
        self.hasIndexes = Encoding(rawValue: header.encoding)?.usesDictionary == true
    }

    /// Consumes the repetition or definition levels at the start of a page, and returns their decoder.
    private func levels(
        _ header: PageHeader,
        isRepetition: Bool,
        from bytes: inout Bytes
    ) throws(QueryError) -> HybridDecoder {
        let width = HybridDecoder.width(ofMaximum: isRepetition ? self.leaf.repetitionLevel : self.leaf.definitionLevel)
        let encoding = Encoding(rawValue: isRepetition ? header.repetitionEncoding : header.definitionEncoding)
        var (start, size) = (0, isRepetition ? header.repetitionBytes : header.definitionBytes)
        if header.kind == .data, width > 0 {
            switch encoding {
            case .rle: (start, size) = (4, Int(bytes.load(UInt32.self, at: 0)))
            case .bitPacked: size = (header.entryCount * width + 7) / 8
            default: throw .damaged("the definition or repetition levels of a page have an unknown encoding")
            }
        }
        guard start + size <= bytes.count else {
            throw .damaged("the definition or repetition levels extend beyond the end of their page")
        }
        let levels = bytes.slice(at: start, count: size)
        bytes = bytes.dropping(start + size)
        guard encoding == .bitPacked, width > 0 else { return HybridDecoder(levels, width: width) }
        // The deprecated `BIT_PACKED` encoding stores bits most significant first, within both bytes and levels.
        let repacked = Buffer(byteCount: size, isZeroed: true)
        let to = repacked.cells(UInt8.self)
        for bit in 0..<header.entryCount * width where levels[bit / 8] & (0x80 >> UInt8(bit % 8)) != 0 {
            let target = bit + width - 1 - 2 * (bit % width)
            to[target / 8] |= 1 << UInt8(target % 8)
        }
        self.repackedLevels.append(repacked)
        return HybridDecoder(packed: repacked.bytes, width: width)
    }

    private func values() throws(QueryError) -> any ValueDecoder {
        if let decoder = self.decoder { return decoder }
        guard let (values, code) = self.encoded else {
            preconditionFailure("a page must be loaded before its values are read")
        }
        guard let encoding = Encoding(rawValue: code) else {
            throw .unsupported("the encoding \(code) is not supported", help: "write the column with another encoding")
        }
        let decoder =
            encoding.usesDictionary
            ? try DictionaryDecoder(values, dictionary: self.loadDictionary()) : try values.decoder(for: encoding)
        self.decoder = decoder
        return decoder
    }

    private func loadDictionary() throws(QueryError) -> Column {
        if let dictionary = self.dictionary { return dictionary }
        guard let header = self.dictionaryHeader else { throw .damaged("a page refers to a missing dictionary") }
        guard header.encoding == Encoding.plain.rawValue || header.encoding == Encoding.plainDictionary.rawValue else {
            throw .damaged("the dictionary page has the invalid encoding \(header.encoding)")
        }
        let (page, bytes) = try self.pages.body(
            of: header,
            reusing: &self.buffers.dictionary,
            workspace: self.workspace
        )
        let values = EncodedValues(leaf: self.leaf, bytes: bytes, page: page, workspace: self.workspace)
        let dictionary = try DictionaryDecoder.dictionary(values, count: header.entryCount)
        self.dictionary = dictionary
        if self.keepsCodes, self.isRepetitive(header) {
            var entries = Selection(range: 0..<dictionary.count)
            entries.rows[entries.count] = Selection.noRow
            entries.count += 1
            self.codedDictionary = ColumnDictionary(dictionary.gatheredOrNull(entries))
        }
        return dictionary
    }
}
