/// The header that precedes each page of a column chunk.
struct PageHeader {
    enum Kind: Int {
        case data, index, dictionary, dataV2
    }

    /// The kind of the page, or nil if it is unknown.
    private(set) var kind: Kind?
    private(set) var uncompressedBytes = -1
    private(set) var compressedBytes = -1
    private(set) var checksum: UInt32?

    /// The number of entries in a data page, or the number of values in a dictionary page.
    private(set) var entryCount = -1
    private(set) var encoding = -1
    private(set) var definitionEncoding = Encoding.rle.rawValue
    private(set) var repetitionEncoding = Encoding.rle.rawValue

    /// The byte lengths of the definition and repetition levels in a version 2 data page.
    ///
    /// The levels precede the values and are not compressed.
    private(set) var definitionBytes = 0
    private(set) var repetitionBytes = 0
    private(set) var isCompressed = true

    /// The offset of the page's body in the file.
    var bodyOffset = 0

    init(_ reader: inout ThriftReader) {
        var field: Int?
        while reader.next(&field) {
            switch (field, self.kind) {
            case (1, _): self.kind = Kind(rawValue: reader.integer())
            case (2, _): self.uncompressedBytes = reader.integer()
            case (3, _): self.compressedBytes = reader.integer()
            case (4, _): self.checksum = UInt32(truncatingIfNeeded: reader.integer())
            case (5, .data), (7, .dictionary), (8, .dataV2): self.readDetails(&reader)
            default: reader.skip()
            }
        }
        let entries = self.kind == nil || self.kind == .index ? 0 : self.entryCount
        let (first, second) = (self.repetitionBytes, self.definitionBytes)
        guard min(self.uncompressedBytes, self.compressedBytes, entries, first, second) >= 0,
            max(self.uncompressedBytes, self.compressedBytes, entries, first, second) <= Int32.max,
            first + second <= min(self.uncompressedBytes, self.compressedBytes)
        else {
            reader.fail("it has an invalid size")
            return
        }
    }

    private mutating func readDetails(_ reader: inout ThriftReader) {
        var field: Int?
        while reader.next(&field) {
            switch (field, self.kind) {
            case (1, _): self.entryCount = reader.integer()
            case (2, .data), (2, .dictionary), (4, .dataV2): self.encoding = reader.integer()
            case (3, .data): self.definitionEncoding = reader.integer()
            case (4, .data): self.repetitionEncoding = reader.integer()
            case (5, .dataV2): self.definitionBytes = reader.integer()
            case (6, .dataV2): self.repetitionBytes = reader.integer()
            case (7, .dataV2): self.isCompressed = reader.boolean()
            default: reader.skip()
            }
        }
    }
}
