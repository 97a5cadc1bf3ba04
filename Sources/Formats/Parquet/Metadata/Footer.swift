internal import Columns
private import Compression
internal import ConnectorKit
internal import TableKit

/// The bytes of a file's footer, before they are parsed.
struct FooterBytes {
    /// The maximum size of a footer, beyond which the file is rejected.
    static let byteLimit = 256 << 20
    static let magic = Array("PAR1".utf8)

    let buffer: Buffer
    let checksum: UInt32
    let fileSize: Int
    let version: String?

    init(_ file: any ByteRangeFile) throws(QueryError) {
        self.fileSize = Int(file.size)
        self.version = file.remote?.version
        let tail = Buffer(byteCount: 8, isZeroed: true)
        if self.fileSize >= 12 { try file.read(at: self.fileSize - 8, count: 8, into: tail) }
        let (length, magic) = withExtendedLifetime(tail) {
            (Int(tail.bytes.load(UInt32.self, at: 0)), tail.bytes.dropping(4).array)
        }
        guard magic != Array("PARE".utf8) else { throw .encrypted }
        guard magic == Self.magic else {
            throw QueryError(
                "parquet-damaged",
                self.fileSize == 0 ? "the file is empty" : "the file does not end with the Parquet signature `PAR1`",
                help: "check that it is a Parquet file and that it has been written completely"
            )
        }
        guard length <= self.fileSize - 12 else { throw .damaged("the footer is longer than the file") }
        guard length <= Self.byteLimit else {
            throw .unsupported(
                "the footer is larger than \(Self.byteLimit >> 20) MiB",
                help: "write the data with larger row groups or in several files"
            )
        }
        self.buffer = Buffer(byteCount: length)
        try file.read(at: self.fileSize - 8 - length, count: length, into: self.buffer)
        self.checksum = unsafe CRC32.checksum(self.buffer.bytes.pointer)
    }
}

/// The parsed metadata of a file, which is immutable and shared by its readers.
///
/// Source: `parquet.thrift` in the Apache Parquet format repository.
final class Footer: Sendable {
    let source: FooterBytes
    let schema: Schema
    let rowGroups: [RowGroup]

    /// The `ColumnOrder` ID of each leaf column, or an empty list if the file does not record them.
    let columnOrders: [Int]
    let createdBy: String
    let arrowSchema: ArrowSchema?

    /// Parses a footer, or throws an error that names the file.
    init(
        _ source: FooterBytes,
        fileName: String,
        layout: [IdentifiedField]? = nil,
        rounding: AcceptedRounding = AcceptedRounding()
    ) throws(QueryError) {
        var reader = ThriftReader(source.buffer.bytes)
        var (elements, groups, orders): ([SchemaElement], [RowGroup], [Int]) = ([], [], [])
        var (field, createdBy, rowCount): (Int?, String, Int) = (nil, "", 0)
        var (metadata, arrow): ([String: String], Range<Int>?) = ([:], nil)
        while reader.next(&field) {
            switch field {
            case 2: reader.list { elements.append(SchemaElement(&$0)) }
            case 3: rowCount = reader.integer()
            case 4: reader.list { groups.append(RowGroup(&$0)) }
            case 5: reader.list { Self.readEntry(&$0, into: &metadata, arrow: &arrow) }
            case 6: createdBy = reader.string()
            case 7: reader.list { orders.append($0.union()) }
            default: reader.skip()
            }
        }
        var firstRow = 0
        for index in groups.indices where reader.failure == nil {
            groups[index].firstRow = firstRow
            firstRow += groups[index].rowCount
        }
        // Some old writers leave the total row count at 0.
        if rowCount > firstRow { reader.fail("its row groups contain fewer rows than the total that it states") }
        do throws(QueryError) {
            if let failure = reader.failure { throw .damaged("the footer is invalid because \(failure)") }
            self.schema = try Schema(elements, metadata: metadata).accepting(rounding).conformed(to: layout)
        } catch {
            throw error.located(file: fileName)
        }
        self.source = source
        self.rowGroups = groups
        self.columnOrders = orders.count == self.schema.leaves.count ? orders : []
        self.createdBy = createdBy
        self.arrowSchema = arrow.map { ArrowSchema($0, in: source.buffer) }
        for index in groups.indices { try self.check(rowGroup: index, fileName: fileName) }
    }

    /// Reads an entry of the key-value metadata, and keeps Spark's entries and the position of Arrow's schema.
    private static func readEntry(
        _ reader: inout ThriftReader,
        into metadata: inout [String: String],
        arrow: inout Range<Int>?
    ) {
        var (field, key, value): (Int?, String, String) = (nil, "", "")
        var isWanted: Bool { key.hasPrefix("org.apache.spark.") }
        while reader.next(&field) {
            switch field {
            case 1: key = reader.string()
            case 2 where isWanted: value = reader.string()
            case 2 where key == ArrowSchema.key && reader.isAtBinary: arrow = reader.binary()
            default: reader.skip()
            }
        }
        if isWanted { metadata[key] = value }
    }

    /// The file offset at which the data ends and the footer starts.
    var dataEnd: Int { self.source.fileSize - 8 - self.source.buffer.byteCount }

    /// An estimate of the memory that the footer occupies, in bytes.
    var byteCount: Int {
        let perLeaf = self.rowGroups.count * MemoryLayout<ColumnChunk>.stride + 256
        return self.source.buffer.byteCount + self.schema.leaves.count * perLeaf + 512
    }

    /// Checks a row group against the schema, so that its row count can be used without reading a page.
    private func check(rowGroup index: Int, fileName: String) throws(QueryError) {
        let (group, leaves) = (self.rowGroups[index], self.schema.leaves)
        guard group.chunks.count == leaves.count, !leaves.isEmpty || group.rowCount == 0 else {
            throw QueryError.damaged(
                "the row group has \(group.chunks.count) columns, but the schema has \(leaves.count)"
            )
            .located(file: fileName, rowGroup: index)
        }
        for (position, chunk) in group.chunks.enumerated() where !chunk.isEncrypted {
            let (entries, rows) = (chunk.entryCount, group.rowCount)
            let reason: String
            if chunk.physicalType != leaves[position].physicalType {
                reason = "the type of the column chunk differs from the schema"
            } else if leaves[position].repetitionLevel == 0 ? entries != rows : entries < rows {
                reason = "the column chunk has \(entries) values for \(rows) rows"
            } else {
                continue
            }
            let name = self.schema.columns.first { $0.leaves.contains(position) }?.name
            throw QueryError.damaged(reason).located(file: fileName, column: name, rowGroup: index)
        }
    }
}
