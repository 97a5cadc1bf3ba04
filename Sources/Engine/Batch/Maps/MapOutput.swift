package import ConnectorKit
package import FluentSyntax
package import JobPlan
internal import MemoryShare
internal import WireFormat

/// The destination of the pairs that a map function emits: a pre-aggregation table, the shuffle or the sink.
package struct MapOutput: ~Copyable {
    package enum Route {
        /// Pairs are aggregated by key and then sent to the shuffle.
        case aggregate([IntegerColumn], tableBytes: Int, Routing)
        /// Pairs are combined by key and then sent to the shuffle as values.
        case combine(CombineStep, Routing)
        /// Pairs are sent to the shuffle individually.
        case ship(Routing)
        /// Pairs are formatted and written to the sink.
        case write(RecordFormat, any SinkWriter)

        fileprivate var tableBytes: Int {
            switch self {
            case .aggregate(_, let tableBytes, _): tableBytes
            case .combine(let step, _): step.tableBytes
            case .ship, .write: 0
            }
        }

        /// Releases the resources of a route that will not be used.
        func discard() {
            if case .write(_, let writer) = self { writer.discard() }
        }
    }

    private enum Kind {
        case aggregate
        case combine
        case ship
        case write
    }

    private let kind: Kind

    /// The context that functions can access in addition to the record.
    package let context: RecordContext
    private let policy: RecordPolicy
    var pairs = PairBuffer(directLimit: Self.drainCount - 1)
    var counters: CounterTable = CounterTable()
    private var aggregation: Aggregation
    private(set) var misfits: MisfitValues
    private var tableBytesLimit: Int { MemoryShare.scaled(self.plannedTableBytes) }
    private let plannedTableBytes: Int
    private var combiner: (any PairCombiner)?
    private var rows: RowOutput
    private var formatter: PairFormatter
    private let writer: (any SinkWriter)?
    private var arena = Arena(limitBytes: 1 << 30)

    private(set) var parts: [SinkPart] = []

    /// The number of pairs emitted so far.
    package private(set) var pairCount = 0

    /// The number of upcoming pairs that will bypass the table, because pre-aggregation has been ineffective.
    private var bypassCount = 0
    private var addedSinceCheck = 0

    /// The number of buffered pairs whose table slots have been prefetched.
    private var prefetchedCount = 0

    /// The number of upcoming pairs to skip, because the vectorised kernels have already emitted them for the current
    /// record.
    var repeatedCount = 0 {
        didSet { self.pairs.allowsDirectAppends = self.repeatedCount == 0 }
    }

    /// The reason why an `emit` failed.
    ///
    /// The user's function sees only a generic error.
    private(set) var failure: EngineError?

    /// The maximum size in bytes of the pairs that one record may emit.
    ///
    /// These pairs are buffered, here or in the output queue, until the record has been processed.
    private let recordBytesLimit: Int

    /// The size of the output queue when the current record started, and the limit on its growth.
    ///
    /// Rows from a table that is flushed during the record count towards the limit.
    private var readyBytesBefore = 0
    private let readyBytesLimit: Int

    /// Whether the current record has exceeded its output limit.
    ///
    /// This is tracked separately because the lambda may catch the error.
    private(set) var hasEmittedTooMuch = false

    /// The size in bytes above which the output queue must be drained before the next record.
    private static let fullBytes = 1 << 20

    /// The number of pairs that are buffered before they are aggregated or sent to the shuffle as a batch.
    private static let drainCount = 128

    /// The number of distinct keys above which pre-aggregation is bypassed if it is proving ineffective.
    private static let bypassKeyCount = 1 << 16
    static let batchBytes = 128 << 10

    init(
        _ route: Route,
        policy: RecordPolicy,
        batchBytes: Int = Self.batchBytes,
        recordBytesLimit: Int = MachineLimits().memoryBytes,
        context: RecordContext = RecordContext(tables: []),
        warnings: DataWarnings? = nil
    ) {
        self.context = context
        self.policy = policy
        self.recordBytesLimit = recordBytesLimit
        self.readyBytesLimit = recordBytesLimit + 2 * route.tableBytes
        if case .aggregate(let columns, _, _) = route {
            self.misfits = MisfitValues(columns: columns)
        } else {
            self.misfits = MisfitValues(columns: [])
        }
        let noRouting = Routing(keyGroupCount: 1, partitionCount: 1, subtaskCount: 1)
        switch route {
        case .aggregate(let columns, let tableBytes, let routing):
            self.kind = .aggregate
            self.aggregation = Aggregation(columns: columns)
            self.plannedTableBytes = tableBytes
            self.rows = RowOutput(routing: routing, batchBytes: batchBytes)
            self.formatter = PairFormatter(format: .text)
            self.writer = nil
        case .combine(let step, let routing):
            self.kind = .combine
            self.aggregation = Aggregation(columns: [.count])
            self.plannedTableBytes = 0
            self.combiner = step.makePairCombiner()
            self.rows = RowOutput(routing: routing, batchBytes: batchBytes)
            self.formatter = PairFormatter(format: .text)
            self.writer = nil
        case .ship(let routing):
            self.kind = .ship
            self.aggregation = Aggregation(columns: [.count])
            self.plannedTableBytes = 0
            self.rows = RowOutput(routing: routing, batchBytes: batchBytes)
            self.formatter = PairFormatter(format: .text)
            self.writer = nil
        case .write(let format, let writer):
            self.kind = .write
            self.aggregation = Aggregation(columns: [.count])
            self.plannedTableBytes = 0
            self.rows = RowOutput(routing: noRouting, batchBytes: RecordBatch.headerBytes)
            self.formatter = PairFormatter(format: format, warnings: warnings)
            self.writer = writer
        }
    }

    /// Whether the queue should be drained before the next record.
    var isFull: Bool { self.rows.readyBytes > Self.fullBytes }

    /// Attributes subsequent pairs to the input record at the given offset.
    ///
    /// Pass nil if the pairs cannot be attributed to a single record.
    @inline(__always)
    mutating func noteRecord(at offset: Int64?) {
        guard let offset else { return self.misfits.end(index: self.pairs.count) }
        self.misfits.begin(at: offset, index: self.pairs.count)
    }

    @inline(__always)
    mutating func beginRecord() {
        self.readyBytesBefore = self.rows.readyBytes
        self.hasEmittedTooMuch = false
    }

    /// Drains the pair buffer if it has reached its threshold.
    @inline(__always)
    mutating func commitPairs() throws(EngineError) {
        self.prefetchPairs()
        if self.pairs.count >= Self.drainCount || self.pairs.isHeavy { try self.drainPairs() }
    }

    /// Returns the delta to pass to ``add(_:delta:)`` for keys that are emitted with `value`, or nil if pairs must be
    /// emitted one by one.
    func columnDelta(for value: Int64) -> Int64? {
        guard self.kind == .aggregate, self.aggregation.integers.columns.count == 1 else { return nil }
        switch self.aggregation.integers.columns[0] {
        case .count: return 1
        case .sum: return value
        case .minimum, .maximum: return nil
        }
    }

    /// Adds `delta` to the aggregate of each key in the column.
    ///
    /// The delta must come from ``columnDelta(for:)``.
    mutating func add(_ column: TextSlices, delta: Int64) {
        self.pairCount &+= column.count
        if self.bypassCount > 0 {
            self.bypassCount -= column.count
            return self.ship(column, delta: delta)
        }
        self.aggregation.add(column, delta: delta)
        self.checkTable(added: column.count)
    }

    /// Aggregates rows on the single-column fast path until it reaches an unsupported row, and returns the number
    /// aggregated.
    ///
    /// The remaining rows must be emitted one by one.
    mutating func add(_ emit: KernelEmit) -> Int {
        guard self.kind == .aggregate, self.bypassCount <= 0, self.aggregation.integers.columns.count == 1 else {
            return 0
        }
        let column = self.aggregation.integers.columns[0]
        guard column == .count || column == .sum else { return 0 }
        let taken = self.aggregation.add(emit, countsOnly: column == .count)
        self.pairCount &+= taken
        self.checkTable(added: taken)
        return taken
    }

    private mutating func ship(_ column: TextSlices, delta: Int64) {
        for row in 0..<column.count {
            let count = unsafe Int(column.lengths[row])
            let address = unsafe UnsafeRawPointer(column.base + Int(column.starts[row]))
            let key = unsafe KeyWords(address, count: count, isText: true)
            let longKey = unsafe key.isLong ? address : nil
            let target = unsafe self.rows.append(
                key,
                hash: key.hash,
                longKey: longKey,
                payloadBytes: 8,
                form: .integers
            )
            unsafe target.storeBytes(of: UInt64(bitPattern: delta), as: UInt64.self)
        }
    }

    mutating func drainPairs() throws(EngineError) {
        // The job fails even if the lambda caught the generic error.
        if let failure = self.failure { throw failure }
        self.pairCount &+= self.pairs.count
        switch self.kind {
        case .aggregate: self.aggregatePairs()
        case .combine: try self.combiner?.add(self.pairs, into: &self.rows)
        case .ship: self.rows.ship(self.pairs, 0..<self.pairs.count)
        case .write: try self.writePairs()
        }
        self.pairs.removeAll()
    }

    /// Prefetches the table slots of the pairs that were buffered since the last call, so that the loads overlap with
    /// the map's work.
    @inline(__always)
    private mutating func prefetchPairs() {
        let count = self.pairs.count
        guard self.kind == .aggregate, self.bypassCount <= 0, self.prefetchedCount < count else { return }
        self.aggregation.prefetch(self.pairs, self.prefetchedCount..<count)
        self.prefetchedCount = count
    }

    private mutating func aggregatePairs() {
        self.prefetchPairs()
        self.prefetchedCount = 0
        if self.bypassCount > 0, self.shipIntegers() {
            self.bypassCount -= self.pairs.count
            return
        }
        self.aggregation.add(self.pairs)
        if self.misfits.isWanted {
            // Skip the check while the aggregation uses integer columns, because all values are then integers.
            if self.aggregation.form != .integers { self.misfits.note(self.pairs) }
            self.misfits.forgetPairs()
        }
        self.checkTable(added: self.pairs.count)
    }

    /// Sends the pairs to the shuffle as rows of integer columns.
    ///
    /// Returns false and sends nothing if any value is not an integer.
    private mutating func shipIntegers() -> Bool {
        for index in 0..<self.pairs.count where unsafe !self.pairs.values[index].has(.integer) { return false }
        let columns = self.aggregation.integers.columns
        for index in 0..<self.pairs.count {
            let key = unsafe self.pairs.keys[index]
            let value = unsafe UInt64(bitPattern: self.pairs.values[index].integer)
            let longKey = unsafe key.isLong ? UnsafeRawPointer(self.pairs.longKey(index).start) : nil
            let target = unsafe self.rows.append(
                key,
                hash: key.hash,
                longKey: longKey,
                payloadBytes: 8 * columns.count,
                form: .integers
            )
            for column in 0..<columns.count {
                let bits = columns[column] == .count ? 1 : value
                unsafe target.storeBytes(of: bits, toByteOffset: 8 * column, as: UInt64.self)
            }
        }
        return true
    }

    /// Flushes the table if it is full, and temporarily bypasses it if pre-aggregation was ineffective.
    private mutating func checkTable(added: Int) {
        self.addedSinceCheck &+= added
        guard self.aggregation.isAboutToGrow || self.aggregation.bytes > self.tableBytesLimit else { return }
        let keyCount = self.aggregation.keyCount
        let isUseless = keyCount >= Self.bypassKeyCount && self.addedSinceCheck < keyCount * 3 / 2
        guard isUseless || self.aggregation.bytesAtNextGrowth > self.tableBytesLimit else { return }
        if isUseless { self.bypassCount = 16 * keyCount }
        self.aggregation.drain(into: &self.rows)
        self.addedSinceCheck = 0
    }

    private mutating func writePairs() throws(EngineError) {
        guard let writer = self.writer else { return }
        for index in 0..<self.pairs.count {
            self.arena.reset()
            do {
                let key = try self.pairs.key(index, in: &self.arena)
                let value = unsafe try self.pairs.value(self.pairs.values[index], in: &self.arena)
                try self.formatter.append(key: key, value: value)
            } catch let error as ValueWalkError {
                throw self.formatter.failure(error, "an emitted pair")
            } catch {
                throw .corrupt("cannot format an emitted pair: \(error)")
            }
            if self.formatter.count >= Self.batchBytes { try self.formatter.flush(to: writer) }
        }
    }

    /// Flushes all tables and partial batches to the reduce stage.
    mutating func passOn() throws(EngineError) {
        try self.drainPairs()
        if self.kind == .aggregate { self.aggregation.drain(into: &self.rows) }
        self.addedSinceCheck = 0
        try self.combiner?.finish(into: &self.rows)
        self.rows.flush()
    }

    /// Flushes all output at the end of the input.
    mutating func finish() throws(EngineError) {
        try self.passOn()
        if let writer = self.writer {
            self.formatter.addMissingHeader()
            try self.formatter.flush(to: writer)
            do {
                self.parts.append(try self.formatter.finish(writer))
            } catch {
                throw .connector(error)
            }
        }
    }

    func discard() { self.writer?.discard() }

    mutating func takeReady() -> [RoutedBatch] { self.rows.takeReady() }

    /// The number of rows and bytes sent to the reduce stage so far.
    var shuffled: (rows: Int, bytes: Int) { (self.rows.rowCount, self.rows.queuedBytes) }
}

extension MapOutput: RecordHost {
    package var pairCursor: PairCursorReference? { unsafe PairCursorReference(self.pairs.cursor) }

    @inline(__always)
    package mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        if self.repeatedCount > 0 {
            self.repeatedCount &-= 1
            return
        }
        if self.kind == .write, self.policy == .fail, PairBuffer.isLarge(key) || PairBuffer.isLarge(value) {
            if key.isPlain, value.isPlain { return try self.writeDirectly(key, value) }
        }
        do {
            try self.pairs.append(key: key, value: value)
        } catch {
            throw EvaluationError(error, at: SourceRange(start: 0, end: 0))
        }
        if self.pairs.count >= Self.drainCount || self.pairs.isHeavy { try self.relieve() }
    }

    package mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard builtin == .incrementJobCounter else {
            return try unsafe self.context.perform(builtin, arguments, at: range, in: &arena)
        }
        try unsafe self.counters.increment(arguments, at: range)
        return .nil
    }

    /// Formats a pair that contains a long string directly, without copying it into the buffer.
    private mutating func writeDirectly(_ key: Value, _ value: Value) throws(EvaluationError) {
        do throws(EngineError) {
            try self.drainPairs()
            guard let writer = self.writer else { return }
            self.pairCount &+= 1
            do throws(ValueWalkError) {
                try self.formatter.append(key: key, value: value)
            } catch {
                throw self.formatter.failure(error, "an emitted pair")
            }
            try self.formatter.flush(to: writer)
        } catch {
            self.failure = error
            throw EvaluationError(.host(message: "the output cannot be written"), at: SourceRange(start: 0, end: 0))
        }
    }

    /// Frees buffer space while a record is still being processed.
    ///
    /// If a failed record must produce no output, its pairs stay buffered, up to a limit, until the record is complete.
    private mutating func relieve() throws(EvaluationError) {
        let nowhere = SourceRange(start: 0, end: 0)
        let isTooMuch =
            self.policy == .fail
            ? self.rows.readyBytes - self.readyBytesBefore > self.readyBytesLimit
            : self.pairs.heldBytes > self.recordBytesLimit
        if isTooMuch {
            self.hasEmittedTooMuch = true
            self.pairs.removeAll()
            throw self.emittedTooMuch
        }
        guard self.policy == .fail else { return }
        do {
            try self.drainPairs()
        } catch {
            self.failure = error
            throw EvaluationError(.host(message: "the output cannot be written"), at: nowhere)
        }
    }

    var emittedTooMuch: EvaluationError {
        EvaluationError(.memoryLimit(bytes: Int64(self.recordBytesLimit)), at: SourceRange(start: 0, end: 0))
    }
}

extension PairBuffer {
    /// Returns the key at `index` as a value.
    ///
    /// A string key points into the buffer or into `arena`.
    func key(_ index: Int, in arena: inout Arena) throws(ValueDecodingError) -> Value {
        let words = unsafe self.keys[index]
        let longKey = unsafe words.isLong ? UnsafeRawPointer(self.longKey(index).start) : nil
        let row = unsafe KeyedRow(key: words, longKey: longKey, payload: UnsafeRawPointer(self.keys))
        return try row.value(in: &arena)
    }

    func value(_ value: Value, in arena: inout Arena) throws(ValueDecodingError) -> Value {
        value.isScalar ? value : try ValueCodec.decode(self.encoding(of: value), in: &arena, text: .borrowed)
    }
}

extension PairFormatter {
    /// Writes the formatted bytes to `writer`.
    mutating func flush(to writer: any SinkWriter) throws(EngineError) {
        guard self.count > 0 else { return }
        do {
            let bytes = self.buffer.bytes
            unsafe try writer.write(UnsafeRawBufferPointer(start: bytes.start, count: bytes.count))
        } catch {
            throw .connector(error)
        }
        self.removeAll()
    }
}
