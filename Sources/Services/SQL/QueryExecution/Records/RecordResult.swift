package import Columns
package import Engine
internal import FluentSyntax
internal import Platform
package import StreamQuery

/// The rules for converting a query's rows to the records of a stream dataflow.
package struct RecordResult: Sendable {
    fileprivate let form: RecordInput
    fileprivate let limits: MachineLimits

    /// The time columns, whose latest non-NULL value becomes the record's event time.
    ///
    /// If the array is empty, the wall-clock time is used.
    package var times: [EventTime] = []

    /// The encoding of changes, either as keyed upserts in which nil is a deletion, or as records with an `op` field.
    package var mode = SinkMode.append

    /// The topic that receives the upserts, whose message keys do not show the type of a key.
    package var topic: String?

    /// Whether each upsert or deletion becomes a record such as `{:op "delete" :before ROW}`.
    package var writesChanges = false

    init(_ form: RecordInput, limits: MachineLimits) {
        self.form = form
        self.limits = limits
    }

    /// Creates the rules by which the changes of a materialized view become records such as `{:op "insert" :after ROW}`.
    package init(changesOf fields: [Field], key: [Int], in environment: DataflowEnvironment) {
        self.init(RecordInput(fields), limits: environment.limits)
        (self.mode, self.writesChanges) = (.upsert(keys: key), true)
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
    /// One bit for each combination of a key's form and type that has been checked.
    private var checkedKeys: UInt64 = 0

    /// The maximum number of records that one change may expand to.
    private static let repetitionLimit: Int64 = 1 << 20

    fileprivate init(_ result: RecordResult, _ records: EmittedRecords) {
        self.result = result
        self.records = records
        self.form = result.form
        self.arena = Arena(limitBytes: result.limits.memoryBytes)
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
            } catch let error as QueryError {
                throw error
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
        if self.result.writesChanges {
            let pairs = [
                try self.arena.text(.keyword, "op"), try self.arena.text(.string, isAdded ? "insert" : "delete"),
                try self.arena.text(.keyword, isAdded ? "after" : "before"), record,
                // The sink compares these values with the key of its table.
                try self.arena.text(.keyword, "key"), try self.arena.collection(.list, of: values),
            ]
            guard let elements = self.arena.makeElements(pairs.count) else { throw self.arena.exhaustion }
            for (index, value) in pairs.enumerated() { unsafe elements.start[index] = value }
            return try self.records.append(Value(.map, of: elements), time: time, key: nil)
        }
        // A sink interprets nil as a missing key, so wrap a nil key in a list.
        let key = values.count == 1 && !values[0].has(.nil) ? values[0] : try self.arena.collection(.list, of: values)
        if self.result.topic != nil { try self.check(key) }
        self.buffer.removeAll()
        try ValueCodec.encode(key, into: &self.buffer)
        try self.records.append(isAdded ? record : .nil, time: time, key: self.buffer.bytes)
    }

    /// Throws if the topic has received keys of another type that can have the same text as this one.
    private func check(_ key: Value) throws(QueryError) {
        let type = KeyType(key)
        let form = key.isText ? KeyType(resembledBy: Columns.Bytes(key.text)) : type
        let bit: UInt64 = 1 << (8 * form.rawValue + type.rawValue)
        guard self.checkedKeys & bit == 0, let topic = self.result.topic else { return }
        if let conflict = self.result.limits.warnings?.layouts.claimKeys(of: topic, like: "\(form)", as: "\(type)") {
            throw QueryError("duplicate-key", conflict)
        }
        self.checkedKeys |= bit
    }
}

/// The types of keys that a message key does not distinguish from strings.
///
/// Checkpoints store the names of the cases.
private enum KeyType: Int {
    case strings
    case symbols
    case numbers
    case booleans
    case collections

    init(_ key: Value) {
        switch key.tag {
        case .string, .keyword: self = .strings
        case .symbol: self = .symbols
        case .boolean: self = .booleans
        default: self = key.isNumber ? .numbers : .collections
        }
    }

    init(resembledBy text: Columns.Bytes) {
        switch Unicode.Scalar(TextCursor(text).next) {
        case "-", "0"..."9": self = .numbers
        case "t", "f": self = .booleans
        case "[", "{": self = .collections
        default: self = .strings
        }
        if self != .strings, !TextCursor.isJSON(text) { self = .strings }
    }
}
