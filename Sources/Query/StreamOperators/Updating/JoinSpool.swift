internal import Columns
internal import Expressions
internal import QueryEngine
internal import StreamQuery

/// The input of a join whose state is far larger than its memory, sorted in the order of that state.
///
/// Each row would otherwise read and write a page of its own. The sort is stable, so the changes of a key keep their order.
struct JoinSpool {
    /// The number of rows between two ticks from which the writes of the state are compared with them.
    private static var probeRowCount: Int { 16_384 }

    /// The bytes that the state must write for each row before sorting is cheaper.
    private static var writtenBytesMinimum: Int64 { 64 }

    /// The limits for the rows and the age of one round, which delays the output and the next checkpoint.
    private static var rowLimit: Int { 2 << 20 }
    private static var millisecondsLimit: Int64 { 10_000 }

    /// The number of rounds after which the state is probed again.
    private static var roundLimit: Int { 8 }

    /// The memory that the sort of an input may always use, so that its runs are merged only once.
    private static var allowanceMinimum: Int { 2 << 20 }

    private let types: [[SQLType]]
    private let keys: [[Int]]
    private let context: StreamContext
    private var sorts: [ExternalSort?] = [nil, nil]
    private var reader: (input: Int, next: BatchSequence)?
    private var probe: (rowCount: Int, writtenBytes: Int64)?
    private var remainingRounds = 0
    private var rowCount = 0

    /// The time of the round's first tick, and the number of its rows at the last one.
    private var ticks: (first: Int64, rowCount: Int)?

    init(_ types: [[SQLType]], keys: [[Int]], _ context: StreamContext) {
        (self.types, self.keys, self.context) = (types, keys, context)
    }

    var isEmpty: Bool { self.rowCount == 0 }
    var isFull: Bool { self.rowCount >= Self.rowLimit }

    /// Holds a batch, or returns false if the caller should join it immediately.
    ///
    /// `writtenBytes` is the amount that the state has spilled so far.
    mutating func add(_ batch: ChangeBatch, input: Int, writtenBytes: Int64) throws(QueryError) -> Bool {
        guard self.remainingRounds > 0 || self.isThrashing(batch.count, writtenBytes) else { return false }
        let (types, keys) = (self.types[input], self.keys[input])
        let hashes = StreamKeys.hashes(of: batch.rows.selecting(columns: keys), types: keys.map { types[$0] })
        let columns =
            zip(batch.rows.columns, types).map { $0.stored(as: $1) } + [
                batch.weights ?? Column(.int64, repeating: .int64(1), count: batch.count),
                Column(.int64, count: batch.count, values: hashes.buffer),
            ]
        if self.sorts[input] == nil {
            let schema = SortSchema(storages: columns.map(\.storage), keys: [types.count + 1], orders: [KeyOrder()])
            let allowance = max(self.context.bufferBytes / 2, Self.allowanceMinimum)
            self.sorts[input] = ExternalSort(schema, allowanceBytes: allowance, context: self.context.batch)
        }
        try self.sorts[input]?.append(ColumnBatch(columns, count: batch.count))
        self.rowCount += batch.count
        return true
    }

    private mutating func isThrashing(_ count: Int, _ writtenBytes: Int64) -> Bool {
        let start = self.probe ?? (0, writtenBytes)
        self.probe = (start.rowCount + count, start.writtenBytes)
        guard start.rowCount >= Self.probeRowCount else { return false }
        self.probe = nil
        guard writtenBytes - start.writtenBytes > Self.writtenBytesMinimum * Int64(start.rowCount) else { return false }
        self.remainingRounds = Self.roundLimit
        return true
    }

    /// Notes a tick, and returns whether the backlog has ended or its rows have waited long enough.
    mutating func isDue(now: Int64) -> Bool {
        self.probe = nil
        guard !self.isEmpty else { return false }
        let last = self.ticks
        self.ticks = (last?.first ?? now, self.rowCount)
        return last.map {
            self.rowCount - $0.rowCount < ColumnBatch.rowLimit || abs(now - $0.first) >= Self.millisecondsLimit
        } ?? false
    }

    /// Removes and returns the next changes, or ends the round and returns nil.
    mutating func next() throws(QueryError) -> (changes: ChangeBatch, input: Int)? {
        while true {
            if let (input, next) = self.reader, let batch = try next() {
                let (rows, weights) = (batch.selecting(columns: Array(self.types[input].indices)), batch.columns.last)
                let isPlain = (0..<batch.count).allSatisfy { weights?.int64s[$0] == 1 }
                return (ChangeBatch(rows, weights: isPlain ? nil : weights), input)
            }
            // The right rows come first, so that a left join pads fewer rows that it would then retract.
            guard let input = self.sorts.lastIndex(where: { $0 != nil }), let sort = self.sorts[input].take() else {
                break
            }
            self.reader = (input, try sort.finish().read(Array(0...self.types[input].count)))
        }
        self.remainingRounds = self.rowCount < Self.probeRowCount ? 0 : self.remainingRounds - 1
        (self.reader, self.rowCount, self.ticks) = (nil, 0, nil)
        return nil
    }
}
