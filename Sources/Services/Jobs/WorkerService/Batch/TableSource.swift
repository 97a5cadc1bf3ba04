package import ConnectorKit
package import Engine
package import JobPlan
internal import ObjectStorage
internal import Platform

/// The source of one lookup table.
package struct TableSource: Sendable {
    private enum Origin {
        case records(RecordTable)
        case map(@Sendable (_ bytesLimit: Int64) -> any LiveTable)
    }

    private let origin: Origin

    package init(_ definition: TableDefinition, source: any Source, warnings: DataWarnings? = nil) {
        self.origin = .records(RecordTable(definition: definition, source: source, warnings: warnings))
    }

    /// Creates a source for a distributed map.
    ///
    /// The closure receives the size limit of the map's cache.
    package init(map: @escaping @Sendable (_ bytesLimit: Int64) -> any LiveTable) { self.origin = .map(map) }

    /// Whether the table has a memory limit of its own.
    var hasOwnLimit: Bool {
        if case .records(let table) = self.origin { table.definition.memoryBytes != nil } else { false }
    }

    /// The name of the table's input if it is in an object store.
    package var remoteSummary: String? {
        guard case .records(let table) = self.origin, ObjectURL(table.source.summary) != nil else { return nil }
        return table.source.summary
    }

    /// Loads all tables, blocking on I/O.
    ///
    /// `bytesLimit` applies to each table that has no limit of its own. The method throws if a source cannot be read or
    /// contains data that is invalid for a table, and the message gives the location.
    package static func read(_ tables: [Self], bytesLimit: Int64) throws(ConnectorError) -> [LookupTable] {
        var read: [LookupTable] = []
        for table in tables {
            switch table.origin {
            case .records(let records): read.append(try records.read(bytesLimit: bytesLimit))
            case .map(let open): read.append(LookupTable(open(bytesLimit)))
            }
        }
        return read
    }
}

/// A table that is built once from the records of a source.
private struct RecordTable: Sendable {
    let definition: TableDefinition
    let source: any Source
    let warnings: DataWarnings?

    private static let blockBytes = 256 << 10
    private static let lineBytesLimit = 16 << 20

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

    fileprivate func read(bytesLimit: Int64) throws(ConnectorError) -> LookupTable {
        let limit = Int(clamping: self.definition.memoryBytes ?? bytesLimit)
        var builder = LookupTableBuilder(self.definition, bytesLimit: limit, warnings: self.warnings)
        if let source = self.source as? any StreamSource {
            try self.read(source, into: &builder)
            return builder.finish()
        }
        let block = SourceBlock(capacity: Self.blockBytes)
        // Read whole files in name order, so that the last record with a given key wins.
        let splits = try self.source.enumerateSplits(framing: self.framing, targetBytes: .max)
        let readAhead = ReadAhead()
        try readAhead.visit(splits) { split throws(ConnectorError) in
            try self.read(split, into: &builder, block)
        }
        return builder.finish()
    }

    private func read(
        _ split: Split,
        into builder: inout LookupTableBuilder,
        _ block: SourceBlock
    ) throws(ConnectorError) {
        let reader = try self.records.makeReader(for: split, framing: self.framing)
        defer { reader.close() }
        builder.beginSplit(at: self.source.place(of: split))
        while try reader.poll(into: block) == .block {
            try self.add(&builder) { builder throws(LookupTableError) in try builder.add(block, of: split) }
        }
        try self.add(&builder) { builder throws(LookupTableError) in try builder.endSplit() }
    }

    /// Reads a topic from the beginning up to the end offsets that the reader first reports.
    private func read(
        _ source: any StreamSource,
        into builder: inout LookupTableBuilder
    ) throws(ConnectorError) {
        let wakeup = Wakeup()
        let reader = try source.makeStreamReader { wakeup.signal() }
        defer { reader.close() }
        let splits = try source.discoverLaterSplits()
        try reader.add(splits)
        var progress = TopicProgress(splits)
        let block = MessageBlock(capacity: Self.blockMessages)
        let clock = SystemMonotonicClock()
        var lastMessageAt = clock.now
        while !progress.isComplete(reader) {
            try reader.poll(into: block)
            for index in 0..<block.count {
                let message = block[index]
                progress.note(message)
                try self.add(&builder) { builder throws(LookupTableError) in
                    try builder.add(message, ofSplit: splits[message.split].name)
                }
            }
            guard block.count == 0, !progress.isComplete(reader) else {
                lastMessageAt = clock.now
                continue
            }
            guard clock.now - lastMessageAt < Self.silenceTimeout else { throw self.silence(reader) }
            wakeup.wait(milliseconds: Self.pauseMilliseconds)
        }
    }

    private func silence(_ reader: any StreamReader) -> ConnectorError {
        let reason = reader.warning.map { " (\($0))" } ?? ""
        let message =
            "cannot load a table from \(self.source.summary): no data arrived for "
            + "\(Self.silenceTimeout.components.seconds) s\(reason); check that it is reachable, and run the job "
            + "again"
        return ConnectorError(.external, retry: .never, message)
    }

    private static let blockMessages = 1_024

    /// The timeout for receiving the next message before the end of the topic has been reached.
    ///
    /// `pauseMilliseconds` is the polling interval while no message arrives.
    private static let silenceTimeout = Duration.seconds(60)
    private static let pauseMilliseconds: Int64 = 200

    private func add(
        _ builder: inout LookupTableBuilder,
        _ body: (inout LookupTableBuilder) throws(LookupTableError) -> Void
    ) throws(ConnectorError) {
        do throws(LookupTableError) {
            try body(&builder)
        } catch {
            throw ConnectorError(.user, retry: .never, "cannot build a table from \(self.source.summary): \(error)")
        }
    }
}

/// The current and target read positions of a topic's splits.
private struct TopicProgress {
    private var next: [Int64]

    /// The end position that was first reported for each split.
    private var ends: [Int64?]

    init(_ splits: [StreamSplit]) {
        self.next = splits.map(\.position)
        self.ends = splits.map { _ in nil }
    }

    mutating func note(_ message: StreamMessage) { self.next[message.split] = message.position + 1 }

    mutating func isComplete(_ reader: any StreamReader) -> Bool {
        self.next.indices.allSatisfy { split in
            guard let end = reader.endPosition(of: split) else { return false }
            let target = min(self.ends[split] ?? end, end)
            self.ends[split] = target
            return self.next[split] >= target
        }
    }
}
