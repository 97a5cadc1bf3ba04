internal import Columns
internal import ConnectorKit
internal import Engine
internal import Expressions
internal import Platform
internal import StreamFormats
internal import StreamOperators
internal import StreamQuery
internal import TableFormats
internal import TableKit

/// A source subtask's table decoder, together with the table's outgoing edge.
final class QuerySource: ExternalSource {
    private enum Input {
        case lines(SourceBlock, resource: String)
        case messages(MessageBlock, name: (Int) -> String)
    }

    private let decoder: ChangeDecoder
    /// A separate decoder for the first record of each file, so that decoding of the current block is not affected.
    private let probe: ChangeDecoder
    private let edge: OutgoingEdge
    private let tap: RowTap
    /// The evaluator for the event-time expression, or nil if the table has no watermark.
    private let time: Evaluator?
    private let requiresTime: Bool
    private let skipsErrors: Bool
    private let errors: QueryErrors

    /// The names of the fields that the query reads, and of those from which the event time is computed.
    private let expected: (all: [String], time: [String])

    /// The last ``sample``, which is recomputed only if the number of keys has changed.
    private var sampled = (keyCount: -1, flow: StepFlow())

    /// The positions of the primary key if a temporal join needs the times of deletions, or nil otherwise.
    private let versionKeys: [Int]?

    /// Whether the timestamp of a message is the time at which a database has committed its change.
    private let hasCommitTimes: Bool
    private let eventTime: (_ instant: Int64) -> Int64
    private var latest: (Int) -> Int64 = { _ in .min }

    /// The size of batches if the edge calls user-defined functions, and the work on the current batch so far.
    private var pace: BatchPace?
    private var work: (recordCount: Int, milliseconds: Int64) = (0, 0)

    /// The test of whether the first records may stop the stream, until they have been judged.
    private var isBeforeOutput: (() -> Bool)?

    private var input: Input?
    private var consumed = 0
    /// The offset of the first unread line in the block.
    ///
    /// An earlier run has read the lines before it.
    private var firstRecord = 0
    /// Whether the outgoing edge still has rows to process.
    private var isBusy = false
    /// The buffers that the last result points to, which are retained until the next result.
    private var shown: (times: Column?, records: Selection)?

    init(
        _ table: StreamInputTable,
        fields: [Int],
        isVersioned: Bool,
        isPaced: Bool,
        edge: OutgoingEdge,
        tap: RecordTap,
        errors: QueryErrors
    ) throws(QueryError) {
        self.decoder = try table.makeDecoder(fields: fields)
        self.probe = try table.makeDecoder(fields: fields)
        self.versionKeys = isVersioned ? table.streaming.primaryKey.compactMap(fields.firstIndex) : nil
        (self.hasCommitTimes, self.eventTime) = (table.connector.traits.hasTypedRows, table.eventTime)
        self.edge = edge
        self.pace = isPaced ? BatchPace() : nil
        self.tap = RowTap(tap: tap, fields: fields.map { table.fields[$0] })
        self.errors = errors
        self.skipsErrors = table.onError != .fail
        // A deletion carries only its key.
        self.requiresTime = table.streaming.changes == .appends
        let timeFields = table.streaming.watermark.map { $0.expression?.columnIDs.sorted() ?? [$0.field] } ?? []
        self.expected = (table.expectedNames(of: fields), table.expectedNames(of: timeFields))
        self.time = try table.streaming.watermark.map { watermark throws(QueryError) in
            let time = watermark.expression ?? .column(watermark.field, table.fields[watermark.field].type)
            return try Evaluator([
                time.replacingColumns { id, type in fields.firstIndex(of: id).map { .column($0, type) } }
            ])
        }
    }

    var sample: StepFlow {
        guard let seen = self.decoder.seenKeys, seen.recordCount > 0 else { return StepFlow() }
        if seen.keyCount != self.sampled.keyCount {
            self.sampled.keyCount = seen.keyCount
            for (index, name) in self.expected.all.enumerated() where !seen.lacks(name) {
                self.sampled.flow.seenFields |= 1 << index
            }
            self.sampled.flow.exampleFields = seen.examples(missing: self.expected.all.filter(seen.lacks))
        }
        self.sampled.flow.examined = seen.recordCount
        return self.sampled.flow
    }

    func begin(_ block: SourceBlock, of split: Split, number: Int, firstOffset: Int64) {
        self.decoder.begin(block, of: split)
        (self.input, self.consumed) = (.lines(block, resource: split.resource), 0)
        self.firstRecord = Int(clamping: max(firstOffset - block.position, 0))
    }

    func begin(_ messages: MessageBlock, name: @escaping (Int) -> String) {
        self.decoder.begin(messages)
        (self.input, self.consumed, self.firstRecord) = (.messages(messages, name: name), 0, 0)
    }

    func setLatestTimes(_ latest: @escaping (Int) -> Int64) { self.latest = latest }

    private func dated(_ changes: ChangeBatch, _ records: Selection, times: Column?) -> ChangeBatch {
        guard let keys = self.versionKeys, let times else { return changes }
        let block: MessageBlock? = if case .messages(let block, _) = self.input { block } else { nil }
        return DeletionWeight.dating(
            changes,
            keys: keys,
            times: times,
            records: records,
            split: { block?[$0].split ?? 0 },
            committed: { self.hasCommitTimes ? block?[$0].timestamp : nil },
            eventTime: self.eventTime,
            latest: self.latest
        )
    }

    /// Does nothing, because blocks contain only complete lines.
    func end(_ number: Int) {}

    func firstTime(of block: SourceBlock, split: Split, isEarliest: Bool) -> Int64? {
        guard let time else { return nil }
        self.probe.begin(block, of: split)
        var earliest: Int64?
        while let rows = try? self.probe.next()?.changes.rows {
            guard rows.count > 0 else { continue }
            guard let times = try? time.evaluate(isEarliest ? rows : rows[0..<1])[0] else { return nil }
            for row in 0..<times.count where !times.isNull(row) { earliest = min(earliest ?? .max, times.int64s[row]) }
            if !isEarliest { break }
        }
        return earliest.map { $0 / 1_000 - ($0 % 1_000 < 0 ? 1 : 0) }
    }

    func next() throws(EngineError) -> ExternalRecords? {
        guard var pace = self.pace else { return try self.step() }
        if !self.isBusy, case (let count, let milliseconds) = exchange(&self.work, with: (0, 0)), count > 0 {
            pace.observe(recordCount: count, milliseconds: milliseconds)
        }
        (self.pace, self.decoder.recordLimit) = (pace, pace.recordLimit)
        let start: Int64 = SystemMonotonicClock().milliseconds
        defer { self.work.milliseconds += SystemMonotonicClock().milliseconds - start }
        return try self.step()
    }

    private func step() throws(EngineError) -> ExternalRecords? {
        try self.errors.catching { () throws(QueryError) in
            if self.isBusy {
                self.isBusy = try self.edge.step()
                return ExternalRecords(consumed: self.consumed)
            }
            guard self.input != nil, let decoded = try self.decoder.next() else {
                self.input = nil
                return nil
            }
            if decoded.changes.count > 0, self.isBeforeOutput.take()?() == true { try self.refuseMisspeltColumns() }
            try self.refuseTruncation(in: decoded)
            if decoded.changes.isTruncation { return try self.truncate(decoded) }
            return try self.process(decoded)
        }
    }

    func judgeFirstRecords(while isBeforeOutput: @escaping () -> Bool) { self.isBeforeOutput = isBeforeOutput }

    private func refuseMisspeltColumns() throws(QueryError) {
        // A missing event time has its own error.
        for name in self.expected.all where !self.expected.time.contains(name) {
            guard let text = self.decoder.seenKeys?.misspelling(of: name, in: "so far") else { continue }
            throw QueryError("ambiguous-input", text)
        }
    }

    private func process(_ decoded: DecodedChanges) throws(QueryError) -> ExternalRecords {
        var (changes, records) = (decoded.changes, decoded.records)
        func keep(_ rows: [Int]) {
            (changes, records) = (changes.gathered(Selection(rows)), records.selecting(Selection(rows)))
        }
        self.consumed = decoded.consumed
        var result = ExternalRecords(consumed: decoded.consumed)
        (result.recordCount, self.work.recordCount) = (decoded.recordCount, decoded.recordCount)
        result.rejected = decoded.rejected.filter { $0.record >= self.firstRecord }.map {
            RejectedRecord(
                place: self.place(of: $0.record),
                bytes: $0.bytes,
                key: self.key(of: $0.record),
                reason: $0.reason,
                range: nil
            )
        }
        if changes.count > 0, records.rows[0] < self.firstRecord {
            keep((0..<changes.count).filter { records.rows[$0] >= self.firstRecord })
        }
        self.tap.offer(changes)
        var times: Column?
        if let time, changes.count > 0 {
            times = try? time.evaluate(changes.rows)[0]
            if times == nil || (self.requiresTime && times?.nulls != nil) {
                keep(self.rowsWithTime(changes.rows, records, time, known: times, rejected: &result.rejected))
                times = changes.count == 0 ? nil : try time.evaluate(changes.rows)[0]
            }
        }
        // The first rejected record fails the job. Drop all rows, so that an error in a later one cannot be reported
        // first.
        if !self.skipsErrors, !result.rejected.isEmpty { keep([]) }
        let failures = changes.count == 0 ? [] : try self.edge.take(self.dated(changes, records, times: times))
        self.isBusy = try self.edge.step()
        if !failures.isEmpty {
            result.rejected += failures.map { self.rejected(Int(records.rows[$0.row]), $0.error.message) }
            let failed = Set(failures.map(\.row))
            let kept = (0..<changes.count).filter { !failed.contains($0) }
            times = times?.gathered(Selection(kept))
            keep(kept)
        }
        result.rejected.sort { $0.place.offset < $1.place.offset }
        result.rowCount = changes.count
        self.shown = (times, records)
        unsafe result.times = times.map { unsafe UnsafePointer($0.int64s.base) }
        unsafe result.records = UnsafePointer(records.rows.base)
        return result
    }

    /// Sends a truncation to the stage that stores the table's rows, after all earlier changes.
    private func truncate(_ decoded: DecodedChanges) throws(QueryError) -> ExternalRecords {
        guard self.versionKeys == nil else {
            throw QueryError(
                "truncated-table",
                "cannot apply TRUNCATE to '\(self.place(of: decoded.consumed - 1).resource)', because a temporal join "
                    + "reads its versions",
                help: "start the job without its checkpoint and with empty sinks; use DELETE instead of TRUNCATE"
            )
        }
        try self.edge.flush()
        try self.drain()
        self.edge.broadcast(decoded.changes)
        self.consumed = decoded.consumed
        return ExternalRecords(consumed: decoded.consumed)
    }

    /// Returns the rows that have an event time, and rejects the others.
    private func rowsWithTime(
        _ rows: ColumnBatch,
        _ records: Selection,
        _ time: Evaluator,
        known: Column?,
        rejected: inout [RejectedRecord]
    ) -> [Int] {
        var kept: [Int] = []
        let missing = self.expected.time.filter { self.decoder.seenKeys?.lacks($0) == true }
        // The cause depends on the earlier records, so it is not written to dead letters.
        let cause = self.skipsErrors ? "" : MissingField.cause(missing, examples: self.sample.exampleFields)
        for row in 0..<rows.count {
            var reason = "its event time is NULL" + cause
            do throws(QueryError) {
                var isNull = known?.isNull(row)
                if isNull == nil { isNull = try time.evaluate(rows[row..<row + 1])[0].isNull(0) }
                guard isNull == true, self.requiresTime else {
                    kept.append(row)
                    continue
                }
            } catch {
                reason = "its event time cannot be computed: \(error.message)"
            }
            rejected.append(self.rejected(Int(records.rows[row]), reason))
        }
        return kept
    }

    /// Throws if a record reports a truncated table, regardless of `on_error`.
    ///
    /// The changes in the other partitions of a topic are not ordered relative to that record, so it cannot be applied.
    private func refuseTruncation(in decoded: DecodedChanges) throws(QueryError) {
        guard let found = decoded.rejected.first(where: { $0.isTruncation && $0.record >= self.firstRecord }) else {
            return
        }
        let place = self.place(of: found.record)
        throw QueryError(
            "truncated-table",
            "cannot process the record at offset \(place.offset) of '\(place.resource)': \(found.reason)",
            help: "start the job without its checkpoint and with empty sinks, and read only the changes after the "
                + "truncation or a new snapshot; use DELETE instead of TRUNCATE to avoid this"
        )
    }

    private func key(of record: Int) -> [UInt8]? {
        guard case .messages(let block, _) = self.input else { return nil }
        return unsafe block[record].key.map { unsafe Array($0) }
    }

    private func place(of record: Int) -> RecordPlace {
        switch self.input {
        case .lines(let block, let resource): RecordPlace(resource: resource, offset: block.position + Int64(record))
        case .messages(let block, let name):
            RecordPlace(resource: name(block[record].split), offset: block[record].position)
        case nil: RecordPlace(resource: "", offset: 0)
        }
    }

    private func rejected(_ record: Int, _ reason: String) -> RejectedRecord {
        var bytes: [UInt8] = []
        switch self.input {
        // In a columnar block, `record` is a row index that may exceed the block's size. Such tables have no dead
        // letters.
        case .lines(let block, _):
            let record = min(record, block.count)
            let rest = unsafe UnsafeRawBufferPointer(start: block.base + record, count: block.count - record)
            bytes = unsafe Array(rest.prefix { $0 != UInt8(ascii: "\n") })
        case .messages where self.decoder.hasBatches: break
        case .messages(let block, _): bytes = unsafe block[record].value.map { unsafe Array($0) } ?? []
        case nil: break
        }
        return RejectedRecord(
            place: self.place(of: record),
            bytes: bytes,
            key: self.key(of: record),
            reason: reason,
            range: nil
        )
    }

    func advance(to watermark: Int64) throws(EngineError) {
        try self.errors.catching { () throws(QueryError) in
            try self.drain()
            try self.edge.advance(to: watermark)
            try self.drain()
        }
    }

    func flush() throws(EngineError) {
        try self.errors.catching { () throws(QueryError) in
            try self.drain()
            try self.edge.flush()
            try self.drain()
        }
    }

    var steps: StepCounts { self.edge.counts }

    private func drain() throws(QueryError) {
        while try self.edge.step() {}
        self.isBusy = false
    }
}
