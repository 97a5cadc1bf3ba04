internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import ObjectStorage

/// A table that is built from the records of a source.
struct RecordTable: Sendable {
    let definition: TableDefinition
    let source: any Source
    let warnings: DataWarnings?
    /// Whether the source's rows can change without any change in its splits.
    let isDatabase: Bool
    /// Whether a malformed message is omitted.
    let skipsErrors: Bool

    private static let blockBytes: Int = 256 << 10
    private static let lineBytesLimit: Int = 16 << 20

    private var framing: Framing {
        switch self.definition.format {
        case .text, .json, .typed: .lines(lengthLimit: Self.lineBytesLimit)
        case .csv, .bytes, .stored: .stream
        }
    }

    /// The source, read as records with named fields, one of which is the key.
    private var records: any Source {
        guard case .json = self.definition.format else { return self.source }
        return JSONDocumentSource(self.source, use: .fields)
    }

    func read(bytesLimit: Int64, for use: TableSource.Use) throws(ConnectorError) -> LookupTable {
        let (limit, hasVersions) = (
            Int(clamping: self.definition.memoryBytes ?? bytesLimit), self.definition.validFrom != nil
        )
        guard use != .batch || !hasVersions else {
            let message = "a table with :valid-from needs the event times of a stream; use a define-stream-processor"
            throw ConnectorError(.user, retry: .never, message)
        }
        let feed: any TableFeed
        if let source = self.source as? any StreamSource {
            let isCaptured: Bool = source.capabilities.transactions != nil
            guard !isCaptured || !hasVersions else {
                let message: String =
                    "a table over captured changes cannot have :valid-from, because a restart finds only the current "
                    + "rows; read the versions from a topic, or from a table that keeps them"
                throw ConnectorError(.user, retry: .never, message)
            }
            let log = try LogFeed(self, source, bytesLimit: limit)
            guard use == .following, !source.isBounded else { return log.closed() }
            feed =
                isCaptured
                ? CapturedFeed(self, log) { () throws(ConnectorError) in try LogFeed(self, source, bytesLimit: limit) }
                : log
        } else {
            guard use == .following else { return try self.read(self.splits(), bytesLimit: limit) }
            feed = try FileFeed(self, bytesLimit: limit)
        }
        return LookupTable(following: try FollowedTable(feed), hasVersions: hasVersions)
    }

    /// Lists whole files in name order, so that the last record with a given key wins.
    func splits() throws(ConnectorError) -> [Split] {
        try self.source.enumerateSplits(framing: self.framing, targetBytes: .max)
    }

    func read(_ splits: [Split], bytesLimit: Int) throws(ConnectorError) -> LookupTable {
        var builder = LookupTableBuilder(self.definition, bytesLimit: bytesLimit, warnings: self.warnings)
        let block = SourceBlock(capacity: Self.blockBytes)
        try ReadAhead().visit(splits) { split throws(ConnectorError) in try self.read(split, into: &builder, block) }
        do { return try builder.finish() } catch { throw self.failure(error) }
    }

    private func read(
        _ split: Split,
        into builder: inout LookupTableBuilder,
        _ block: SourceBlock
    ) throws(ConnectorError) {
        let reader: any SourceReader = try self.records.makeReader(for: split, framing: self.framing)
        defer { reader.close() }
        builder.beginSplit(at: self.source.place(of: split))
        while try reader.poll(into: block) == .block {
            do { try builder.add(block, of: split) } catch { throw self.failure(error) }
        }
        do { try builder.endSplit() } catch { throw self.failure(error) }
    }

    func reportOldRows(_ reason: String, about subject: String) {
        self.warnings?.report("a lookup table keeps its old rows: \(reason)", about: "old rows of \(subject)")
    }

    func failure(_ error: LookupTableError) -> ConnectorError {
        ConnectorError(.user, retry: .never, "cannot build a table from \(self.source.summary): \(error)")
    }
}
