internal import Columns
internal import Expressions
internal import StreamQuery

/// The versions of each key in the order of their event times, by the rules of a temporal join in a stream.
struct RowHistory {
    /// A version whose row is nil is a deletion.
    private typealias Version = (time: Int64, row: [UInt8]?)

    private let time: Evaluator
    private let table: StreamInputTable
    private var versions: [[Version]] = []

    /// The newest event time of each split, in milliseconds.
    private var newest: [Int: Int64] = [:]
    private var taken = (key: 0, version: 0)

    /// The event times and the dated weights of the current batch.
    private var times = Column(.int64, count: 0)
    private var weights: Column?

    /// Whether a version has been ignored because its time is NULL.
    private(set) var hasNullTime = false

    init(of table: StreamInputTable, time: Expression) throws(QueryError) {
        (self.table, self.time) = (table, try Evaluator([time]))
    }

    /// Computes the times of the changes whose rows will be added next.
    mutating func begin(_ changes: ChangeBatch, keys: [Int], records: Selection, split: (Int) -> Int) throws(QueryError)
    {
        let (times, newest) = (try self.time.evaluate(changes.rows)[0], self.newest)
        let dated = DeletionWeight.dating(
            changes,
            keys: keys,
            times: times,
            records: records,
            split: split,
            eventTime: self.table.eventTime,
            latest: { newest[$0] ?? .min }
        )
        (self.times, self.weights) = (times, dated.weights)
        for row in 0..<times.count where !times.isNull(row) {
            let number = split(Int(records.rows[row]))
            self.newest[number] = max(self.newest[number] ?? .min, times.int64s[row] / 1_000)
        }
    }

    /// Adds a change of the current batch to the key with the given number.
    mutating func add(_ index: Int, row: [UInt8], to key: Int) {
        while self.versions.count <= key { self.versions.append([]) }
        let weight = self.weights?.int64s[index] ?? 1
        if weight < -1, let last = self.versions[key].last {
            self.versions[key].append((max(DeletionWeight.microseconds(of: weight), last.time), nil))
        }
        if weight > 0, self.times.isNull(index) { self.hasNullTime = true }
        guard weight > 0, !self.times.isNull(index) else { return }
        let time = self.times.int64s[index]
        var (lower, upper) = (0, self.versions[key].count)
        while lower < upper {
            let middle = (lower + upper) / 2
            if self.versions[key][middle].time <= time { lower = middle + 1 } else { upper = middle }
        }
        // A deletion that came earlier in the log must not end this version.
        while upper < self.versions[key].count, self.versions[key][upper].row == nil { upper += 1 }
        self.versions[key].replaceSubrange(lower..<upper, with: CollectionOfOne<Version>((time, row)))
    }

    /// Returns the next versions, followed by a column of their ends, or an empty batch at the end.
    mutating func take(_ types: [SQLType]) -> ColumnBatch {
        var (rows, ends) = ([Scalar](), [Scalar]())
        while rows.count < ColumnBatch.rowLimit, self.taken.key < self.versions.count {
            let (list, index) = (self.versions[self.taken.key], self.taken.version)
            self.taken = index + 1 < list.count ? (self.taken.key, index + 1) : (self.taken.key + 1, 0)
            guard index < list.count, let row = list[index].row else { continue }
            rows.append(.bytes(row))
            ends.append(index + 1 < list.count ? .int64(list[index + 1].time) : .null)
        }
        return ColumnBatch(Column(.bytes, rows).members(types) + [Column(.int64, ends)], count: rows.count)
    }
}
