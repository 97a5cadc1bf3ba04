internal import Columns
internal import ConnectorKit
internal import Locks
internal import StreamQuery
internal import TableKit
internal import Engine
internal import TableFormats

/// The messages that a log contains when a batch query starts.
final class LogTable: ChangeLog, RejectingTable {
    /// The ranges, which are listed only once so that all scans of a query read the same messages.
    final class Listing: Sendable {
        fileprivate let source: any LogSource
        private let ranges = Mutex<[LogRange]?>(nil)

        init(_ source: any LogSource) { self.source = source }

        fileprivate func list(warn: (String) -> Void) throws(QueryError) -> [LogRange] {
            if let known = self.ranges.withLock({ $0 }) { return known }
            let found: [LogRange]
            do { found = try self.source.ranges(isWhole: false, noting: warn) } catch { throw QueryError(error) }
            return self.ranges.withLock { known in
                known = known ?? found
                return known ?? found
            }
        }
    }

    let table: StreamInputTable
    private let listing: Listing

    init(_ table: StreamInputTable, _ listing: Listing) {
        self.table = table
        self.listing = listing
    }

    func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        let ranges = try self.listing.list(warn: self.table.layout.warn)
        let splits = LogRange.splits(of: ranges).map {
            TableSplit(resource: $0.resource, start: $0.start, end: $0.end, weightBytes: $0.weightBytes)
        }
        guard self.table.isOrdered, !splits.isEmpty else { return splits }
        // One reader applies all changes, so the name of its split lists the ranges.
        let name = ranges.map { "\($0.name) \($0.offsets.lowerBound) \($0.offsets.upperBound)" }.joined(separator: ",")
        return [TableSplit(resource: name, start: 0, end: nil, weightBytes: splits.reduce(0) { $0 + $1.weightBytes })]
    }

    func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        guard !self.table.isOrdered else { return LatestRowReader(self, columns: request.columns) }
        return try Reader(self.table, source: self.listing.source, columns: request.columns)
    }

    func apply(_ split: TableSplit, to rows: inout LatestRows) throws(QueryError) -> Int64 {
        let reader = try Reader(self.table, source: self.listing.source, columns: rows.fields)
        try reader.open(split)
        while let decoded = try reader.next() {
            try rows.apply(decoded.changes, records: decoded.records, of: reader.cursor?.block)
        }
        return reader.rejectedCount
    }

    func makeRejectionReader() throws(QueryError) -> (any RejectionReader)? {
        try Reader(self.table, source: self.listing.source, columns: [])
    }

    private final class Reader: TableReader, RejectionReader {
        private let table: StreamInputTable
        private let source: any LogSource
        private let decoder: ChangeDecoder
        private(set) var cursor: LogCursor?
        private var rows = ColumnBatch([], count: 0)
        private var records: Selection?
        private(set) var consumedBytes: Int64 = 0
        private(set) var rejectedCount: Int64 = 0

        init(_ table: StreamInputTable, source: any LogSource, columns: [Int]) throws(QueryError) {
            self.table = table
            self.source = source
            self.decoder = try table.makeDecoder(fields: columns)
        }

        func open(_ split: TableSplit) throws(QueryError) {
            var ranges = split.end.map { [LogRange(split.resource, split.start..<$0)] } ?? []
            for words in split.resource.split(separator: ",").map({ $0.split(separator: " ") }) where words.count == 3 {
                guard let start = Int64(words[1]), let end = Int64(words[2]), start < end else { continue }
                ranges.append(LogRange(String(words[0]), start..<end))
            }
            (self.cursor, self.records) = (nil, nil)
            let cursor: LogCursor
            do { cursor = try LogCursor(self.source, ranges, warn: self.table.layout.warn) } catch {
                throw QueryError(error)
            }
            self.cursor = cursor
            self.decoder.begin(cursor.block)
        }

        func advance() throws(QueryError) -> Int {
            let decoded = try self.next()
            (self.rows, self.records) = (decoded?.changes.rows ?? ColumnBatch([], count: 0), decoded?.records)
            return self.rows.count
        }

        /// Returns the next changes, of which there is at least one.
        func next() throws(QueryError) -> DecodedChanges? {
            while let decoded = try self.decode() { if decoded.changes.count > 0 { return decoded } }
            return nil
        }

        func nextRejected() throws(QueryError) -> [RejectedRecord]? {
            guard let decoded = try self.decode(), let cursor = self.cursor else { return nil }
            return decoded.rejected.map {
                let place = RecordPlace(resource: cursor.name(of: $0.record), offset: cursor.block[$0.record].position)
                let key: [UInt8]? = unsafe cursor.block[$0.record].key.map { unsafe Array($0) }
                return RejectedRecord(place: place, bytes: $0.bytes, key: key, reason: $0.reason, range: nil)
            }
        }

        private func decode() throws(QueryError) -> DecodedChanges? {
            while let cursor = self.cursor {
                guard let decoded = try self.decoder.next() else {
                    do { if try !cursor.advance() { self.cursor = nil } } catch { throw QueryError(error) }
                    self.consumedBytes += Int64(cursor.block.count) * LogRange.messageBytes
                    self.decoder.begin(cursor.block)
                    continue
                }
                try decoded.check(self.table.onError, place: cursor.place)
                self.rejectedCount += Int64(decoded.rejected.count)
                return decoded
            }
            return nil
        }

        func column(_ position: Int, rows: Selection?) -> Column {
            rows.map(self.rows.columns[position].gathered) ?? self.rows.columns[position]
        }

        func location(ofRow row: Int) -> String? { self.records.flatMap { self.cursor?.place(of: Int($0.rows[row])) } }
    }
}
