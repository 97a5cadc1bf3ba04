internal import Columns
internal import Expressions
internal import QueryEngine
internal import RowState
internal import StreamQuery

/// Arbitrary window functions, which the batch engine recomputes for each changed partition before a barrier.
///
/// A partition stores the multiplicities of its input rows and of its result rows. The stored results make each
/// retraction exact, even if ties or rounding would give a different result the next time.
final class UpdatingWindow: ExpiringOperator {
    /// The first byte of the entries of input rows and of result rows.
    private static var inputPrefix: Bytes { Bytes("i") }
    private static var resultPrefix: Bytes { Bytes("r") }

    let state: OperatorState
    private let specification: WindowSpecification
    private let codecs: (input: RowCodec, result: RowCodec)
    private let context: StreamContext
    private var keys: StreamKeys
    private var changed: KeyTable
    private var pending = PendingChanges()

    /// The changed partitions that remain to be recomputed.
    private var due = 0..<0

    /// The size of a partition's input or result above which the job fails, because both are copied several times.
    ///
    /// It leaves room for the small partitions that are recomputed in the same step.
    private var partitionBytesLimit: Int { max(self.context.memoryBytes / 16, 8 * PendingChanges.stepBytesLimit) }

    init(_ stage: StreamQuery.Stage, _ specification: WindowSpecification, _ context: StreamContext) {
        (self.specification, self.context) = (specification, context)
        self.state = OperatorState(context, reservedBytes: context.memoryBytes / 2)
        self.codecs = (RowCodec(stage.inputTypes[0]), RowCodec(stage.types))
        self.keys = StreamKeys(specification.partition.compactMap(\.columnID), of: stage.inputTypes[0])
        self.changed = KeyTable(suffixBytes: self.keys.codec.formBytes)
    }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        try self.store(batch, self.codecs.input, prefix: Self.inputPrefix)
        _ = self.changed.numbers(of: self.keys)
        if self.changed.contentBytes > self.context.largeBufferBytes { self.flush() }
    }

    private func store(_ batch: ChangeBatch, _ codec: RowCodec, prefix: Bytes) throws(QueryError) {
        self.keys.load(batch.rows)
        let (rows, weights) = (codec.encode(batch.rows), batch.weights?.int64s)
        var entry = ByteString()
        defer { extendLifetime((rows, batch, entry)) }
        for row in 0..<batch.count {
            entry.assign(prefix, rows[row])
            _ = try self.state.add(weights?[row] ?? 1, to: self.keys.key(row), entry.bytes)
        }
    }

    func flush() { self.due = 0..<self.changed.count }

    func next() throws(QueryError) -> ChangeBatch? {
        if let changes = self.pending.next() {
            try self.store(changes, self.codecs.result, prefix: Self.resultPrefix)
            return changes
        }
        guard !self.due.isEmpty else { return nil }
        var (rows, difference) = (ByteRows(), Difference())
        while rows.contentBytes + difference.rows.contentBytes < PendingChanges.stepBytesLimit,
            let partition = self.due.popFirst()
        {
            try self.load(partition, into: &rows, &difference)
        }
        if self.due.isEmpty { self.changed.removeAll() }
        if !rows.isEmpty { try self.addResults(of: rows, to: &difference) }
        self.pending.assign(try difference.changes(self.codecs.result))
        return .empty(self.codecs.result.types)
    }

    /// Appends a partition's input rows, and subtracts its stored results.
    private func load(_ partition: Int, into rows: inout ByteRows, _ difference: inout Difference) throws(QueryError) {
        let (cursor, limit) = (RowState.RowCursor(self.state.store), self.partitionBytesLimit)
        var padded = ByteString()
        defer { extendLifetime(padded) }
        cursor.start(RowKey(self.changed[partition], hash: self.changed.hashes[partition]))
        while try cursor.step() {
            let (entry, count) = (cursor.entryBytes, try cursor.valueBytes.multiplicity())
            guard entry.count > 0 else { throw .damagedState }
            guard entry[0] == Self.inputPrefix[0] else {
                padded.assign(entry.dropFirst(1))
                difference.add(padded.bytes, weight: -count)
                continue
            }
            guard count <= (limit - rows.contentBytes - 8 * rows.count) / (entry.count + 8) else {
                throw self.sizeError
            }
            for _ in 0..<count { rows.append(entry.dropFirst(1)) }
        }
    }

    private func addResults(of rows: ByteRows, to difference: inout Difference) throws(QueryError) {
        let types = self.codecs.input.types
        let input = HeldRows(types.map(\.storage), batches: try self.codecs.input.decode(rows).limitedParts)
        let results = Results(self, exchange(&difference, with: Difference()))
        try WindowOperator(self.specification, types, self.context.batch).run([input], into: results)
        difference = results.difference
    }

    private var sizeError: QueryError {
        QueryError(
            "limit-exceeded",
            "a partition of a window function is larger than \(self.partitionBytesLimit >> 20) MiB",
            help: "add PARTITION BY, or compute the function in the queries that read the view"
        )
    }

    /// The sum of weighted result rows.
    private struct Difference {
        private(set) var rows = KeyTable()
        private var weights: [Int64] = []

        mutating func add(_ row: Bytes, weight: Int64) {
            let number = self.rows.number(of: row, hash: row.transientHash)
            if number == self.weights.count { self.weights.append(weight) } else { self.weights[number] += weight }
        }

        /// Returns the retractions before the insertions, so that a unique key never has two rows.
        func changes(_ codec: RowCodec) throws(QueryError) -> ChangeBatch {
            let all = self.weights.indices
            let numbers = all.filter { self.weights[$0] < 0 } + all.filter { self.weights[$0] > 0 }
            var kept = ByteRows()
            for number in numbers { kept.append(self.rows[number]) }
            return ChangeBatch(try codec.decode(kept).columns, weights: numbers.map { self.weights[$0] })
        }
    }

    private final class Results: BatchConsumer {
        private let owner: UpdatingWindow
        private var byteCount = 0
        var difference: Difference
        var isSatisfied: Bool { false }

        init(_ owner: UpdatingWindow, _ difference: Difference) { (self.owner, self.difference) = (owner, difference) }

        func consume(_ batch: ColumnBatch) throws(QueryError) {
            let rows = self.owner.codecs.result.encode(batch)
            defer { extendLifetime(rows) }
            self.byteCount += rows.contentBytes
            guard self.byteCount <= self.owner.partitionBytesLimit else { throw self.owner.sizeError }
            for row in 0..<rows.count { self.difference.add(rows[row], weight: 1) }
        }

        func flush() {}
    }
}
