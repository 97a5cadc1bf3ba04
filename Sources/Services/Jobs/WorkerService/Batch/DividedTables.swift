internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import Locks

/// A source of CSV files that several subtasks read in parallel.
///
/// A file may be split at any byte. A part starts with the first record that starts within it. Since quoted fields may
/// contain line breaks, that record is found by scanning all preceding bytes for quotes, once for all parts.
struct DividedTables: ForwardingSource {
    let base: any Source
    private let starts: RecordStarts

    init(_ source: any Source, _ parts: TableParts) {
        self.base = source
        self.starts = RecordStarts(source, parts)
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        // The positions in a topic are not bytes, and each of its splits starts with a record.
        guard split.start > 0 || split.end != nil, !self.base.capabilities.decodesRecords else {
            return try self.base.makeReader(for: split, framing: framing)
        }
        return TablePartReader(self.base, split, self.starts)
    }
}

/// A reader for one part of a CSV file.
///
/// It first returns the beginning of the file, which determines the format, and then the part's records.
private final class TablePartReader: SourceReader {
    private let source: any Source
    private let split: Split
    private let starts: RecordStarts
    private var reader: (any SourceReader)?

    /// The end offset of the part's records, or nil until the end of the part has been reached.
    private var end: Int64?
    private var hasHead = false

    init(_ source: any Source, _ split: Split, _ starts: RecordStarts) {
        self.source = source
        self.split = split
        self.starts = starts
    }

    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        if self.reader == nil {
            guard let start = try self.open() else { return self.finish(block) }
            if start > 0, !self.hasHead {
                self.hasHead = true
                return try self.readHead(into: block)
            }
            self.reader = try self.source.makeReader(for: self.split.beginning(at: start), framing: .stream)
        }
        guard self.end == nil, let reader = self.reader, try reader.poll(into: block) == .block else {
            return self.finish(block)
        }
        guard let cut = self.split.end, block.position + Int64(block.count) > cut else { return .block }
        let end = try self.starts.first(atOrAfter: cut, in: self.split.resource)
        guard block.position + Int64(block.count) >= end else { return .block }
        self.end = end
        block.count = Int(max(end - block.position, 0))
        return block.count > 0 ? .block : self.finish(block)
    }

    /// Returns the offset of the part's first record, or nil if no record starts in it.
    private func open() throws(ConnectorError) -> Int64? {
        guard self.split.start > 0 else { return 0 }
        let start = try self.starts.first(atOrAfter: self.split.start, in: self.split.resource)
        return start < self.split.end ?? .max ? start : nil
    }

    private func readHead(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        let reader = try self.source.makeReader(for: self.split.beginning(at: 0), framing: .stream)
        defer { reader.close() }
        let reply = try reader.poll(into: block)
        // These bytes are counted by the reader of the part that contains them.
        block.consumedBytes = 0
        return reply
    }

    private func finish(_ block: SourceBlock) -> SourcePoll {
        block.count = 0
        return .end
    }

    func close() {
        self.reader?.close()
        self.reader = nil
    }
}

/// A cache of record boundaries in the files of one job, computed on demand.
///
/// Isolation: a lock is held while a file is scanned, since other callers need the result too.
private final class RecordStarts: Sendable {
    private struct Table {
        let beginning: TableParts.Beginning
        /// The known record offsets, in ascending order.
        var starts: [Int64]
        /// The first record offset at or after each split point.
        var found: [Int64: Int64] = [:]
    }

    private let source: any Source
    private let parts: TableParts
    private let tables = Mutex<[String: Table]>([:])

    private static let blockBytes = 256 << 10

    init(_ source: any Source, _ parts: TableParts) {
        self.source = source
        self.parts = parts
    }

    /// Returns the offset of the first record that starts at or after `edge`, or `Int64.max` if there is none.
    func first(atOrAfter edge: Int64, in resource: String) throws(ConnectorError) -> Int64 {
        try self.tables.withLock { tables throws(ConnectorError) in
            var table: Table
            if let known = tables[resource] { table = known } else { table = try self.table(resource) }
            defer { tables[resource] = table }
            if let found = table.found[edge] { return found }
            let start = try self.find(edge, in: resource, table)
            table.found[edge] = start
            if start < .max, let last = table.starts.last, start > last { table.starts.append(start) }
            return start
        }
    }

    private func table(_ resource: String) throws(ConnectorError) -> Table {
        let block = SourceBlock(capacity: Self.blockBytes)
        let reader = try self.source.makeReader(for: Split.part(of: resource, from: 0, to: nil), framing: .stream)
        defer { reader.close() }
        _ = try reader.poll(into: block)
        let place = self.source.place(of: Split.part(of: resource, from: 0, to: nil))
        let beginning = self.parts.beginning(in: block, place: place)
        return Table(beginning: beginning, starts: beginning.firstRecord.map { [$0] } ?? [])
    }

    private func find(_ edge: Int64, in resource: String, _ table: Table) throws(ConnectorError) -> Int64 {
        // If the header line does not end in the first block, the first part covers the whole file.
        guard let first = table.beginning.firstRecord else { return .max }
        guard let before = table.starts.last(where: { $0 <= edge }) else { return first }
        if before == edge { return edge }
        let block = SourceBlock(capacity: Self.blockBytes)
        let reader = try self.source.makeReader(for: .part(of: resource, from: before, to: edge), framing: .stream)
        defer { reader.close() }
        var scan = CSVRecordStarts(table.beginning.syntax)
        while try reader.poll(into: block) == .block {
            if let start = scan.scan(block, edge: edge) { return start }
        }
        return .max
    }
}

extension Split {
    fileprivate static func part(of resource: String, from start: Int64, to end: Int64?) -> Split {
        Split(id: SplitID(rawValue: 0), resource: resource, start: start, end: end, weightBytes: 0)
    }

    fileprivate func beginning(at start: Int64) -> Split {
        Split(id: self.id, resource: self.resource, start: start, end: self.end, weightBytes: self.weightBytes)
    }
}
