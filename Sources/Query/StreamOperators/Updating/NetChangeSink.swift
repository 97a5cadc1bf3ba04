internal import Columns
internal import QueryEngine
internal import StreamQuery

/// An operator that consolidates the changes between two flushes into net changes for an updating sink.
///
/// Rows are encoded with the key first. If the buffered changes exceed the memory limit, they move to an external sort,
/// whose output keeps identical rows and rows with the same key adjacent.
///
/// Changes that mostly add rows do not cancel each other, so they move to a scratch file long before that limit. They
/// are consolidated one partition at a time.
final class NetChangeSink: StatelessOperator {
    /// The total weight of a row, and the sequence number of its last insertion.
    struct Sum {
        var weight: Int64
        var sequence: Int64
    }

    private(set) var watermark = Int64.min
    private let context: StreamContext
    private let positions: [Int]
    private let codec: RowCodec
    private let keyCount: Int?
    private var output: NetChanges

    private var table = KeyTable()
    private var sums: [Sum] = []
    private var sequence: Int64 = 0
    private var encoded = ByteRows()
    private var sort: ExternalSort?

    /// The number of insertions minus the number of retractions since the table was last emptied.
    private var growth = 0
    private var partitions = PartitionedChanges()
    private var isLoading = false

    /// Whether some changes are not in the partitions, so that all partitions must be loaded before any output.
    private var loadsAll = false

    /// The rows that remain to be output during an in-memory flush, in reverse order.
    private var order: [UInt32] = []

    /// The state of a flush of spilled rows: the sort's output, the current batch, and the row whose weights are still
    /// being summed.
    private var sorted: BatchSequence?
    private var unread: (batch: ColumnBatch, position: Int)?
    private var last: (row: ByteString, sum: Sum) = (ByteString(), Sum(weight: 0, sequence: 0))
    private var isFlushing = false

    init(_ stage: StreamQuery.Stage, keys: [Int]?, isUpsert: Bool, _ context: StreamContext) {
        let types = stage.inputTypes[0]
        self.context = context
        self.positions = (keys ?? []) + types.indices.filter { keys?.contains($0) != true }
        self.codec = RowCodec(self.positions.map { types[$0] })
        self.keyCount = keys?.count
        self.output = NetChanges(self.codec, keyCount: keys?.count, isUpsert: isUpsert, stage)
    }

    var metrics: OperatorMetrics {
        var metrics = OperatorMetrics()
        metrics.memoryBytes = self.contentBytes
        return metrics
    }

    private var contentBytes: Int { self.table.contentBytes + MemoryLayout<Sum>.stride * self.sums.count }

    func advance(to watermark: Int64) { self.watermark = watermark }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        self.encoded.removeAll()
        self.codec.append(batch.rows.selecting(columns: self.positions), to: &self.encoded)
        try Self.add(self.encoded, batch.weights, after: self.sequence, to: &self.table, &self.sums)
        self.sequence += Int64(batch.count)
        let weights = batch.weights?.int64s
        self.growth += (0..<batch.count).reduce(0) { $0 &+ Int((weights?[$1] ?? 1).signum()) }
        if self.contentBytes > self.context.bufferBytes, 2 * self.growth > self.sums.count, !self.partitions.isFull,
            self.sort == nil
        {
            self.partition()
        }
        try self.limitMemory()
    }

    private func partition() {
        let (codec, keyCount) = (self.codec, self.keyCount)
        let isWritten = self.partitions.write(self.table, self.sums, self.context) { row in
            row[0..<(keyCount.map { codec.length(ofFirst: $0, in: row) } ?? row.count)].transientHash
        }
        if isWritten { self.removeRows() }
    }

    private func removeRows() {
        self.table.removeAll()
        self.sums.removeAll(keepingCapacity: true)
        self.growth = 0
    }

    private func limitMemory() throws(QueryError) {
        guard self.contentBytes > min(self.context.currentBytes / 4, 1 << 30) else { return }
        let live = self.sums.indices.filter { self.sums[$0].weight != 0 }
        guard 2 * live.count <= self.sums.count else { return try self.spill(live) }
        var table = KeyTable()
        for number in live { _ = table.number(of: self.table[number], hash: self.table.hashes[number]) }
        (self.table, self.sums) = (table, live.map { self.sums[$0] })
    }

    private static func add(
        _ rows: ByteRows,
        _ weights: Column?,
        after sequence: Int64,
        to table: inout KeyTable,
        _ sums: inout [Sum]
    ) throws(QueryError) {
        let buffer = Buffer(byteCount: 8 * rows.count)
        defer { extendLifetime(buffer) }
        let (hashes, weights) = (buffer.cells(UInt64.self), weights?.int64s)
        for row in 0..<rows.count { hashes[row] = rows[row].transientHash }
        table.prefetch(hashes, count: rows.count)
        for row in 0..<rows.count {
            let (number, weight) = (table.number(of: rows[row], hash: hashes[row]), weights?[row] ?? 1)
            if number == sums.count { sums.append(Sum(weight: 0, sequence: 0)) }
            sums[number].weight = try sums[number].weight.plus(weight)
            if weight > 0 { sums[number].sequence = sequence &+ Int64(row &+ 1) }
        }
    }

    private func spill(_ live: [Int]) throws(QueryError) {
        let schema = SortSchema(storages: [.bytes, .int64, .int64], keys: [0], orders: [KeyOrder()])
        let sort =
            self.sort
            ?? ExternalSort(schema, allowanceBytes: self.context.currentBytes / 2, context: self.context.batch)
        self.sort = sort
        for start in stride(from: 0, to: live.count, by: ColumnBatch.rowLimit) {
            let numbers = live[start..<min(start + ColumnBatch.rowLimit, live.count)]
            var rows = Column(.bytes, count: numbers.count)
            rows.owners = [self.table.rows.heap]
            for (row, number) in numbers.enumerated() { rows.texts[row] = TextView(padded: self.table[number]) }
            let weights = Column(integers: numbers.map { self.sums[$0].weight })
            let sequences = Column(integers: numbers.map { self.sums[$0].sequence })
            try sort.append(ColumnBatch([rows, weights, sequences], count: numbers.count))
        }
        self.removeRows()
    }

    func flush() throws(QueryError) {
        (self.isFlushing, self.isLoading) = (true, !self.partitions.isEmpty)
        guard self.isLoading else { return try self.startOutput() }
        if self.sort == nil { self.partition() }
        self.loadsAll = self.sort != nil || !self.sums.isEmpty
    }

    /// Loads one segment of the current partition, and starts the output after its last segment.
    private func load() throws(QueryError) {
        guard try !Self.load(&self.partitions, into: &self.table, &self.sums) else { return try self.limitMemory() }
        guard !self.loadsAll || self.partitions.isEmpty else { return }
        self.isLoading = false
        try self.startOutput()
    }

    private static func load(
        _ partitions: inout PartitionedChanges,
        into table: inout KeyTable,
        _ sums: inout [Sum]
    ) throws(QueryError) -> Bool {
        try partitions.read { row, sum throws(QueryError) in
            let number = table.number(of: row, hash: row.transientHash)
            guard number < sums.count else { return sums.append(sum) }
            let known = sums[number]
            sums[number] = Sum(weight: try known.weight.plus(sum.weight), sequence: max(known.sequence, sum.sequence))
        }
    }

    private func startOutput() throws(QueryError) {
        let live = self.sums.indices.filter { self.sums[$0].weight != 0 }
        guard let sort = self.sort else { return self.order = self.groupedByKey(live).reversed() }
        try self.spill(live)
        self.sorted = try sort.finish().read([0, 1, 2])
        self.sort = nil
    }

    /// Returns the given rows of the table, ordered so that rows with the same key are adjacent.
    private func groupedByKey(_ live: [Int]) -> [UInt32] {
        guard let keyCount = self.keyCount else { return live.map { UInt32($0) } }
        let table = self.table
        var (keys, ends) = (KeyTable(), [Int]())
        let numbers = live.map { row in
            let key = table[row][0..<self.codec.length(ofFirst: keyCount, in: table[row])]
            let number = keys.number(of: key, hash: key.transientHash)
            if number == ends.count { ends.append(0) }
            ends[number] += 1
            return number
        }
        var total = 0
        for number in ends.indices { (ends[number], total) = (total, total + ends[number]) }
        var order = [UInt32](repeating: 0, count: live.count)
        for (row, number) in zip(live, numbers) {
            order[ends[number]] = UInt32(row)
            ends[number] += 1
        }
        return order
    }

    func next() throws(QueryError) -> ChangeBatch? {
        guard self.isFlushing else { return nil }
        if self.isLoading {
            try self.load()
        } else if try self.sorted == nil ? self.readTable(into: &self.output) : self.readSort(into: &self.output) {
            self.output.endKey()
            self.removeRows()
            (self.isLoading, self.sorted, self.order) = (!self.partitions.isEmpty, nil, [])
            if !self.isLoading { (self.isFlushing, self.sums, self.partitions) = (false, [], PartitionedChanges()) }
        }
        let (rows, weights) = try self.output.removeBatch()
        var columns = Array(rows.columns.prefix(Set(self.positions).count))
        for (position, column) in zip(self.positions, rows.columns) { columns[position] = column }
        return ChangeBatch(columns, weights: weights)
    }

    /// Moves in-memory rows to the output until it is full, and returns whether all rows have been moved.
    private func readTable(into output: inout NetChanges) throws(QueryError) -> Bool {
        let (table, sums) = (self.table, self.sums)
        defer { extendLifetime(table) }
        while !output.isFull {
            guard let number = self.order.popLast().map(Int.init) else { return true }
            try output.add(table[number], weight: sums[number].weight, sequence: sums[number].sequence)
        }
        return false
    }

    /// Moves rows from one sorted batch to the output until it is full, and returns whether the sort is exhausted.
    private func readSort(into output: inout NetChanges) throws(QueryError) -> Bool {
        func endRow() throws(QueryError) {
            let sum = self.last.sum
            if sum.weight != 0 { try output.add(self.last.row.bytes, weight: sum.weight, sequence: sum.sequence) }
            self.last.sum = Sum(weight: 0, sequence: 0)
        }
        if self.unread == nil { self.unread = try self.sorted?().map { ($0, 0) } }
        guard let (batch, start) = self.unread.take() else {
            try endRow()
            return true
        }
        defer { extendLifetime(batch) }
        let (rows, weights, sequences) = (batch.columns[0].texts, batch.columns[1].int64s, batch.columns[2].int64s)
        for row in start..<batch.count {
            guard !output.isFull else {
                self.unread = (batch, row)
                break
            }
            if !self.last.row.bytes.equals(rows.bytes(at: row)) {
                try endRow()
                self.last.row.assign(rows.bytes(at: row))
            }
            let sum = self.last.sum
            self.last.sum = Sum(weight: try sum.weight.plus(weights[row]), sequence: max(sum.sequence, sequences[row]))
        }
        return false
    }
}

/// A builder that turns the net weights of rows, grouped by key, into a sink's output.
private struct NetChanges {
    private let codec: RowCodec
    private let keyCount: Int?
    private let isUpsert: Bool
    private let range: Range<Int>?

    /// Whether several rows per key are tolerated, with the latest one winning.
    ///
    /// This is needed if upstream state can expire, because earlier rows may then never be retracted.
    private let toleratesDuplicates: Bool

    private var rows = ByteRows()
    private var weights: [Int64] = []
    private var (old, new) = (ByteString(), ByteString())
    private var (hasOld, hasNew) = (false, false)
    private var newSequence: Int64 = 0
    private var keyBytes = 0

    init(_ codec: RowCodec, keyCount: Int?, isUpsert: Bool, _ stage: StreamQuery.Stage) {
        self.codec = codec
        self.keyCount = keyCount
        self.isUpsert = isUpsert
        self.range = stage.range
        self.toleratesDuplicates = stage.timeToLive != nil
    }

    /// Whether the rows of two more keys might not fit in the batch.
    var isFull: Bool {
        self.weights.count > ColumnBatch.rowLimit - 4 || self.rows.contentBytes > PendingChanges.stepBytesLimit
    }

    mutating func add(_ row: Bytes, weight: Int64, sequence: Int64) throws(QueryError) {
        guard let keyCount = self.keyCount else {
            self.rows.append(row)
            return self.weights.append(weight)
        }
        let key = row[0..<self.codec.length(ofFirst: keyCount, in: row)]
        if self.hasOld || self.hasNew, !key.isSame(as: (self.hasNew ? self.new : self.old).bytes[0..<self.keyBytes]) {
            self.endKey()
        }
        self.keyBytes = key.count
        let isDuplicate = weight.magnitude > 1 || (weight > 0 ? self.hasNew : self.hasOld)
        if isDuplicate, !self.toleratesDuplicates { throw try self.duplicateKey(row, keyCount) }
        if weight < 0 {
            self.old.assign(row)
            self.hasOld = true
        } else if !self.hasNew || sequence > self.newSequence {
            self.new.assign(row)
            (self.hasNew, self.newSequence) = (true, sequence)
        }
    }

    mutating func endKey() {
        if self.hasOld, !self.isUpsert || !self.hasNew {
            self.rows.append(self.old.bytes)
            self.weights.append(-1)
        }
        if self.hasNew {
            self.rows.append(self.new.bytes)
            self.weights.append(1)
        }
        (self.hasOld, self.hasNew) = (false, false)
    }

    mutating func removeBatch() throws(QueryError) -> (rows: ColumnBatch, weights: [Int64]) {
        let batch = (try self.codec.decode(self.rows), self.weights)
        self.rows.removeAll()
        self.weights = []
        return batch
    }

    private func duplicateKey(_ row: Bytes, _ keyCount: Int) throws(QueryError) -> QueryError {
        var rows = ByteRows()
        rows.append(row)
        var values: [String] = []
        for (column, type) in zip(try self.codec.decode(rows).columns, self.codec.types).prefix(keyCount) {
            let json = try TextConversion.json(column, type)
            values.append(json.isNull(0) ? "NULL" : String(json.texts.bytes(at: 0).string.prefix(100)))
            extendLifetime(json)
        }
        return QueryError(
            "duplicate-key",
            "cannot write the result by key: it has more than one row with the key (\(values.joined(separator: ", ")))",
            help: "declare a primary key that is unique in the result, or group the result by that key",
            at: self.range
        )
    }
}
