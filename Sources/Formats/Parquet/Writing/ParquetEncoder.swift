package import Columns

/// An encoder that writes batches as one Parquet file, and holds one row group in memory.
package final class ParquetEncoder: TableEncoder {
    /// The compression codec for pages.
    package enum Codec: String, CaseIterable, Hashable, Sendable {
        case zstd, snappy, gzip, none
    }

    /// The settings of an encoder.
    package struct Options: Hashable, Sendable {
        package var compression: Codec

        /// The level for zstd (1 to 22) or gzip (1 to 9), or nil for the default.
        package var compressionLevel: Int?

        /// The maximum number of rows in a row group.
        package var rowGroupRowCount: Int

        /// The memory use, in bytes, at which the encoder completes a row group.
        package var rowGroupBytes: Int

        /// Whether nested values are written as JSON text, and narrow types are widened.
        package var hasLegacyTypes = false

        /// The IDs and constraints of the fields, for which the caller must have validated the rows.
        package var layout: [IdentifiedField]?

        package init(
            compression: Codec = .zstd,
            compressionLevel: Int? = nil,
            rowGroupRowCount: Int = 131_072,
            rowGroupBytes: Int = 16 << 20
        ) {
            self.compression = compression
            self.compressionLevel = compressionLevel
            self.rowGroupRowCount = rowGroupRowCount
            self.rowGroupBytes = rowGroupBytes
        }
    }

    /// The maximum amount of text to encode at a time.
    ///
    /// Larger batches are split, so that pages stay small.
    private static let batchByteLimit = 2 << 20

    /// The number of row groups after which each column tries a dictionary for a whole page again.
    private static let fullTrialPeriod = 8

    private let columns: [WrittenNode]
    private let options: Options
    private let pageWriter: PageWriter
    private var chunks: [ChunkWriter] = []

    /// The leaf columns whose values were mostly distinct in the previous row group.
    private var distinctLeaves: [Int] = []
    private var groupRowCount = 0
    private var rowCount = 0
    private var offset = 0

    /// The encoded metadata of the completed row groups.
    private var groups = ThriftWriter()
    private var groupCount = 0

    /// The metrics of the completed row groups.
    package private(set) var metrics = FileMetrics()

    /// Creates an encoder, or throws an error if two fields have the same name or an option is invalid.
    package init(fields: [Field], options: Options = Options()) throws(QueryError) {
        var names: Set<String> = []
        for field in fields where !names.insert(field.name).inserted {
            throw QueryError(
                "duplicate-column",
                "cannot write Parquet: more than one column is named `\(field.name)`",
                help: "give the columns different names with AS"
            )
        }
        guard !fields.isEmpty else {
            throw QueryError(
                "no-columns",
                "cannot write Parquet: there are no columns",
                help: "select at least one column"
            )
        }
        let highest = options.compression == .zstd ? 22 : options.compression == .gzip ? 9 : 0
        if let level = options.compressionLevel, level < 1 || level > highest {
            throw QueryError(
                "invalid-option",
                "the compression `\(options.compression)` does not support level \(level)",
                help: highest == 0 ? "omit the compression level" : "use a level from 1 to \(highest)"
            )
        }
        guard (1...Int(Int32.max)).contains(options.rowGroupRowCount) else {
            throw QueryError(
                "invalid-option",
                "a row group cannot have \(options.rowGroupRowCount) rows",
                help: "use a size from 1 to \(Int32.max)"
            )
        }
        self.columns = fields.enumerated().map {
            WrittenNode($1, options.layout?[$0], isLegacy: options.hasLegacyTypes)
        }
        self.options = options
        self.pageWriter = PageWriter(options)
    }

    package func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        var start = 0
        while start < batch.count {
            var part = batch[start..<min(batch.count, start + self.options.rowGroupRowCount - self.groupRowCount)]
            while part.count > 1, part.columns.reduce(0, { $0 + $1.outOfLineByteCount }) > Self.batchByteLimit {
                part = part[0..<part.count / 2]
            }
            if self.chunks.isEmpty {
                self.chunks = self.columns.flatMap(\.leaves).map { ChunkWriter($0, self.pageWriter) }
                for index in self.distinctLeaves { self.chunks[index].expectsDistinctValues = true }
            }
            var chunks = self.chunks[...]
            for (node, column) in zip(self.columns, part.columns) {
                do {
                    try node.write(column, to: &chunks)
                } catch var error {
                    error.message = "cannot write the column `\(node.path[0])`: \(error.message)"
                    throw error
                }
            }
            start += part.count
            self.groupRowCount += part.count
            let byteCount = self.chunks.reduce(0) { $0 + $1.byteCount }
            if self.groupRowCount == self.options.rowGroupRowCount || byteCount >= self.options.rowGroupBytes {
                try self.finishRowGroup(to: output)
            }
        }
    }

    package func finish(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try self.finishRowGroup(to: output)
        var footer = ThriftWriter()
        footer.structure(self.describe)
        var tail = footer.output
        guard tail.count <= FooterBytes.byteLimit else {
            throw QueryError(
                "invalid-option",
                "cannot write Parquet: the footer for \(self.groupCount) row groups is too large",
                help: "use larger row groups"
            )
        }
        tail.append(UInt64(tail.count), count: 4)
        tail.append(FooterBytes.magic)
        try self.write(tail.buffer, count: tail.count, to: output)
    }

    private func write(_ buffer: Buffer, count: Int, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        defer { withExtendedLifetime(buffer) {} }
        try output(buffer.prefix(count))
        self.offset += count
    }

    private func finishRowGroup(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        if self.offset == 0 { try self.write(Buffer(copying: FooterBytes.magic), count: 4, to: output) }
        guard self.groupRowCount > 0 else { return }
        var (columns, start, uncompressedBytes) = (ThriftWriter(), self.offset, 0)
        for chunk in self.chunks {
            let finished = try chunk.finish(at: self.offset, describingTo: &columns)
            for page in finished.pages { try self.write(page, count: page.byteCount, to: output) }
            uncompressedBytes += finished.uncompressedBytes
        }
        self.groups.structure { group in
            group.list(1, of: .structure, count: self.chunks.count)
            group.append(columns)
            group.int64(2, uncompressedBytes)
            group.int64(3, self.groupRowCount)
            group.int64(5, start)
            group.int64(6, self.offset - start)
        }
        self.metrics.add(self.chunks, at: start)
        self.groupCount += 1
        let isTrialDue = self.groupCount % Self.fullTrialPeriod == 0
        self.distinctLeaves = isTrialDue ? [] : self.chunks.indices.filter { self.chunks[$0].hasDistinctValues }
        self.rowCount += self.groupRowCount
        (self.chunks, self.groupRowCount) = ([], 0)
    }

    /// Writes the fields of `FileMetaData`.
    private func describe(to footer: inout ThriftWriter) {
        var schema = ThriftWriter()
        let (leaves, elementCount) = (
            self.columns.flatMap(\.leaves), self.columns.reduce(1) { $0 + $1.describe(to: &schema) }
        )
        footer.int32(1, 1)
        footer.list(2, of: .structure, count: elementCount)
        footer.structure { root in
            root.binary(4, Array("schema".utf8))
            root.int32(5, self.columns.count)
        }
        footer.append(schema)
        footer.int64(3, self.rowCount)
        footer.list(4, of: .structure, count: self.groupCount)
        footer.append(self.groups)
        // Some readers ignore string statistics unless they can parse a version number from this field.
        footer.binary(6, Array("weir-parquet version 1.0.0".utf8))
        footer.list(7, of: .structure, count: leaves.count)
        for _ in leaves { footer.structure { $0.structure(1) } }
    }
}
