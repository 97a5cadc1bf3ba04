/// The encoding of the values or levels in a page.
enum Encoding: Int {
    case plain = 0
    case plainDictionary = 2
    case rle, bitPacked, deltaBinaryPacked, deltaLengthByteArray, deltaByteArray, rleDictionary, byteStreamSplit

    var usesDictionary: Bool { self == .plainDictionary || self == .rleDictionary }
}

/// The statistics of a column chunk.
///
/// The minimum and maximum are stored as byte ranges in the footer.
struct ChunkStatistics {
    var minimum: Range<Int>?
    var maximum: Range<Int>?

    /// Whether the minimum and maximum come from the deprecated fields, which were computed by signed comparison.
    var isDeprecated = false
    var isMinimumExact: Bool?
    var isMaximumExact: Bool?
    var nullCount: Int?
    var distinctCount: Int?
    var nanCount: Int?

    init() {}

    init(_ reader: inout ThriftReader) {
        var (field, oldMinimum, oldMaximum): (Int?, Range<Int>?, Range<Int>?) = (nil, nil, nil)
        while reader.next(&field) {
            switch field {
            case 1: oldMaximum = reader.binary()
            case 2: oldMinimum = reader.binary()
            case 3: self.nullCount = reader.integer()
            case 4: self.distinctCount = reader.integer()
            case 5: self.maximum = reader.binary()
            case 6: self.minimum = reader.binary()
            case 7: self.isMaximumExact = reader.boolean()
            case 8: self.isMinimumExact = reader.boolean()
            case 9: self.nanCount = reader.integer()
            default: reader.skip()
            }
        }
        if self.minimum == nil, self.maximum == nil {
            (self.minimum, self.maximum, self.isDeprecated) = (oldMinimum, oldMaximum, true)
        }
    }
}

/// The metadata of a column chunk, which holds one leaf column's pages in one row group.
struct ColumnChunk {
    /// The offset of the first page.
    ///
    /// It is validated when the chunk is read.
    private(set) var offset = 0
    private(set) var compressedBytes = 0
    private(set) var uncompressedBytes = 0

    /// The number of entries, including those for NULLs and empty lists.
    private(set) var entryCount = 0
    private(set) var codec = 0
    private(set) var physicalType: PhysicalType?
    private(set) var statistics = ChunkStatistics()

    /// The total length of the variable-length values, if the writer recorded it.
    private(set) var valueBytes: Int?

    /// Whether the chunk is known to contain a data page that is not dictionary-encoded.
    private(set) var hasPlainPages = false
    private(set) var isEncrypted = false
    private(set) var isInOtherFile = false

    /// The largest size or count that is accepted, so that sums of them cannot overflow.
    static let sizeLimit = 1 << 40

    init(_ reader: inout ThriftReader) {
        var field: Int?
        while reader.next(&field) {
            switch field {
            case 1: self.isInOtherFile = !reader.binary().isEmpty
            case 3: self.readMetadata(&reader)
            case 8, 9:
                self.isEncrypted = true
                reader.skip()
            default: reader.skip()
            }
        }
        let smallest = min(self.compressedBytes, self.uncompressedBytes, self.entryCount)
        let largest = max(self.compressedBytes, self.uncompressedBytes, self.entryCount)
        if smallest < 0 || largest > Self.sizeLimit { reader.fail("a column chunk has an invalid size") }
        if self.physicalType == nil, !self.isEncrypted { reader.fail("a column chunk has no type") }
    }

    private mutating func readMetadata(_ reader: inout ThriftReader) {
        var (field, dictionaryOffset): (Int?, Int) = (nil, 0)
        while reader.next(&field) {
            switch field {
            case 1: self.physicalType = PhysicalType(rawValue: reader.integer())
            case 4: self.codec = reader.integer()
            case 5: self.entryCount = reader.integer()
            case 6: self.uncompressedBytes = reader.integer()
            case 7: self.compressedBytes = reader.integer()
            case 9: self.offset = reader.integer()
            case 11: dictionaryOffset = reader.integer()
            case 12: self.statistics = ChunkStatistics(&reader)
            case 13: reader.list { self.readPageCount(&$0) }
            case 16:
                var inner: Int?
                while reader.next(&inner) {
                    if inner == 1 { self.valueBytes = reader.integer() } else { reader.skip() }
                }
            default: reader.skip()
            }
        }
        // Some writers store a dictionary offset of 0 if there is no dictionary.
        if dictionaryOffset > 0, dictionaryOffset < self.offset { self.offset = dictionaryOffset }
    }

    private mutating func readPageCount(_ reader: inout ThriftReader) {
        var (field, kind, encoding): (Int?, Int, Encoding?) = (nil, 0, nil)
        while reader.next(&field) {
            switch field {
            case 1: kind = reader.integer()
            case 2: encoding = Encoding(rawValue: reader.integer())
            default: reader.skip()
            }
        }
        if kind != PageHeader.Kind.dictionary.rawValue, encoding?.usesDictionary != true { self.hasPlainPages = true }
    }
}

/// A Parquet row group, which has one column chunk for each leaf column.
struct RowGroup {
    /// The maximum number of rows, beyond which the file is considered corrupt.
    static let rowLimit = 1 << 32

    private(set) var rowCount = -1
    private(set) var chunks: [ColumnChunk] = []

    /// The number of rows in the preceding row groups.
    var firstRow = 0

    init(_ reader: inout ThriftReader) {
        var field: Int?
        while reader.next(&field) {
            switch field {
            case 1: reader.list { self.chunks.append(ColumnChunk(&$0)) }
            case 3: self.rowCount = reader.integer()
            default: reader.skip()
            }
        }
        if self.rowCount < 0 || self.rowCount > Self.rowLimit { reader.fail("a row group has an invalid row count") }
    }
}
