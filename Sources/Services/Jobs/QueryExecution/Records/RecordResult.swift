package import Columns
package import Engine
internal import FluentSyntax
internal import Platform
package import StreamQuery

/// The rules for converting a query's rows to the records of a stream dataflow.
package struct RecordResult: Sendable {
    fileprivate let form: RecordInput
    fileprivate let recordBytesLimit: Int

    /// The time columns, whose latest non-NULL value becomes the record's event time.
    ///
    /// If the array is empty, the wall-clock time is used.
    package var times: [EventTime] = []

    /// The encoding of changes, either as keyed upserts in which nil is a deletion, or as records with an `op` field.
    package var mode = SinkMode.append

    init(_ form: RecordInput, recordBytesLimit: Int) {
        self.form = form
        self.recordBytesLimit = recordBytesLimit
    }

    /// Whether the records already have a field named `op`, the name used to mark a change as an addition or removal.
    package var hasChangeField: Bool {
        if case .fields(let fields) = self.form { fields.contains { $0.name == "op" } } else { false }
    }

    /// Creates one subtask's writer, which appends to `records`.
    package func makeWriter(to records: EmittedRecords) -> RecordResultWriter { RecordResultWriter(self, records) }
}

/// One subtask's instance of a ``RecordResult``.
package final class RecordResultWriter {
    private let result: RecordResult
    private let records: EmittedRecords
    private var form: RecordInput
    private var keys: [(column: Int, decoding: ValueDecoding)]?
    private var arena: Arena
    private var buffer = ByteBuffer()

    /// The maximum number of records that one change may expand to.
    private static let repetitionLimit: Int64 = 1 << 20

    fileprivate init(_ result: RecordResult, _ records: EmittedRecords) {
        self.result = result
        self.records = records
        self.form = result.form
        self.arena = Arena(limitBytes: result.recordBytesLimit)
        guard case .fields(let fields) = result.form else { return }
        switch result.mode {
        case .append: break
        case .changes: self.form = .fields([("op", .sql(.text))] + fields)
        case .upsert(let keys):
            let decodings = fields.flatMap { repeatElement($0.decoding, count: $0.decoding.columnCount) }
            // The keys of a ranking are stored as encoded values, in extra columns after the record's fields.
            self.keys =
                keys.filter { $0 >= decodings.count }.map { ($0, .value) }
                + keys.filter { $0 < decodings.count }.map { ($0, decodings[$0]) }
        }
    }

    package func write(_ changes: ChangeBatch) throws(QueryError) {
        defer { withExtendedLifetime(changes) {} }
        var columns = changes.rows.columns
        let weights = changes.weights?.int64s
        if case .changes = self.result.mode {
            let signs = (0..<changes.count).map { (weights?[$0] ?? 1) > 0 ? 0 : 1 }
            columns.insert(Column(.bytes, [.text("+"), .text("-")]).gathered(Selection(signs)), at: 0)
        }
        let now = self.result.times.isEmpty ? SystemWallClock().millisecondsSince1970 : Int64.min
        for row in 0..<changes.count {
            var time = now
            for known in self.result.times where !columns[known.column].isNull(row) {
                let microseconds = columns[known.column].int64s[row] + known.shift
                time = max(time, microseconds / 1_000 - (microseconds % 1_000 < 0 ? 1 : 0))
            }
            let weight = weights?[row] ?? 1
            guard weight.magnitude <= Self.repetitionLimit else {
                let message = "cannot write \(weight.magnitude) copies of the same row at once"
                throw QueryError("too-many-rows", message, help: "group the result, and write the count of each row")
            }
            do {
                for _ in 0..<weight.magnitude { try self.append(columns, row: row, time: time, isAdded: weight > 0) }
            } catch {
                let reason = (error as? EvaluationError.Code)?.message ?? "\(error)"
                throw QueryError("output", "cannot convert a row to a record: \(reason)")
            }
        }
    }

    private func append(_ columns: [Column], row: Int, time: Int64, isAdded: Bool) throws {
        if case .single(.value) = self.form {
            return self.records.append(Engine.Bytes(columns[0].texts.bytes(at: row)), time: time, key: nil)
        }
        self.arena.reset()
        var (record, right) = try self.form.values(columns, row: row, &self.arena)
        if case .pair = self.form { record = try self.arena.collection(.list, of: [record, right]) }
        guard let keys else { return try self.records.append(record, time: time, key: nil) }
        let values = try keys.map { try $0.decoding.value(in: columns, from: $0.column, row: row, &self.arena) }
        // A sink interprets nil as a missing key, so wrap a nil key in a list.
        let key = values.count == 1 && !values[0].has(.nil) ? values[0] : try self.arena.collection(.list, of: values)
        self.buffer.removeAll()
        try ValueCodec.encode(key, into: &self.buffer)
        try self.records.append(isAdded ? record : .nil, time: time, key: self.buffer.bytes)
    }
}
