internal import ConnectorKit
internal import FluentSyntax
internal import WireFormat

/// The host that connects a reduce function's register machine to its input and output.
///
/// It supplies the values of the current key and receives the emitted pairs.
struct ReduceHost: ~Copyable, RecordHost {
    var output: PartitionWriter
    private(set) var values = GroupValues.none
    private(set) var merger = RunMerger()
    private var spool: GroupSpool?

    /// The number of the current key's values that have been consumed from the merge or sorted.
    private var passedCount: Int64 = 0
    private let store: any SpillStore
    var sequences: KeptSequences
    var counters: CounterTable = CounterTable()

    /// The sorter of each key's values, or nil if they are passed in the order of their arrival.
    private var sorter: ValueSorter?
    let sortsValues: Bool

    /// The size and the number of the runs that were written to sort values.
    private(set) var spilled: (bytes: Int64, runCount: Int) = (0, 0)

    let stepCredit: StepCredit = StepCredit()

    /// The position of the reduce function in the current key's values, and the position that earns the next grant.
    private var readCount: Int = 0
    private var nextGrant: Int = StepCredit.valuesPerGrant

    /// The number of values that are sorted between two checks for cancellation.
    private static let valuesPerCheck: Int64 = 4_096

    /// The distinct keys of a `count-distinct` that is in progress.
    private var distinct: DistinctKeys?
    private let distinctBytesLimit: Int

    /// The pairs that are buffered until their group ends.
    ///
    /// They are buffered only if a failed group must produce no output.
    private var pairs = PairBuffer()
    private let isStaging: Bool
    let context: RecordContext

    /// The underlying error from a failed `emit` or value read.
    ///
    /// The user's function sees only a generic error.
    var failure: EngineError?

    /// Creates a host that spills distinct keys once they take more than `distinctBytesLimit` bytes.
    init(
        output: consuming PartitionWriter,
        store: any SpillStore,
        isStaging: Bool,
        distinctBytesLimit: Int,
        sorter: consuming ValueSorter?,
        context: RecordContext
    ) {
        self.sortsValues = sorter != nil
        self.sorter = sorter
        self.context = context
        self.distinctBytesLimit = distinctBytesLimit
        self.output = output
        self.store = store
        self.sequences = KeptSequences(store: store)
        self.isStaging = isStaging
    }

    mutating func setMerger(_ merger: consuming RunMerger) { self.merger = merger }

    mutating func advanceMerger() throws(SpillError) { try self.merger.advance() }

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        let nowhere = SourceRange(start: 0, end: 0)
        if let tag = key.firstUnstorable ?? value.firstUnstorable {
            let expected = "a value that can be written"
            throw EvaluationError(
                .typeMismatch(operation: "emit", expected: expected, found: tag.typeName),
                at: nowhere
            )
        }
        if self.isStaging {
            do {
                try self.pairs.append(key: key, value: value)
            } catch {
                throw EvaluationError(error, at: nowhere)
            }
            return
        }
        do {
            try self.output.write(key: key, value: value)
        } catch {
            self.failure = error
            throw EvaluationError(.host(message: "the result cannot be written"), at: nowhere)
        }
    }

    mutating func perform(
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

    /// Writes the staged pairs if the group succeeded, and discards them if it failed.
    mutating func endGroup(isKept: Bool, in arena: inout Arena) throws(EngineError) {
        guard self.isStaging else { return }
        defer { self.pairs.removeAll() }
        guard isKept else { return }
        for index in 0..<self.pairs.count {
            do {
                let key = try self.pairs.key(index, in: &arena)
                let value = unsafe try self.pairs.value(self.pairs.values[index], in: &arena)
                try self.output.write(key: key, value: value)
            } catch let error as EngineError {
                throw error
            } catch {
                throw .corrupt("cannot decode an emitted pair: \(error)")
            }
        }
    }

    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? {
        do {
            return stream == 0 ? try self.nextValue(in: &arena) : try self.sequences.next(of: stream, in: &arena)
        } catch let error as SpillError {
            self.failure = .spill(error)
        } catch ValueDecodingError.outOfMemory {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: SourceRange(start: 0, end: 0))
        } catch {
            self.failure = .corrupt("cannot decode a value: \(error)")
        }
        throw EvaluationError(.host(message: "the values cannot be read"), at: SourceRange(start: 0, end: 0))
    }

    private mutating func nextValue(in arena: inout Arena) throws -> Value? {
        self.readCount &+= 1
        if self.readCount == self.nextGrant {
            self.nextGrant &+= StepCredit.valuesPerGrant
            self.stepCredit.grantCount += 1
        }
        switch self.values {
        case .none: return nil
        case .sorted: return try self.sorter?.next(in: &arena)
        case .chain(let first, var next):
            guard let bytes = next.next() else { return nil }
            self.values = .chain(first: first, next: next)
            return try ValueCodec.decode(bytes, in: &arena, text: .borrowed)
        case .merged(let key):
            guard let cursor = self.merger.current, key.isEqual(to: cursor.keyed) else { return nil }
            let bytes = cursor.valueBytes
            try self.spool?.append(bytes)
            let value = try ValueCodec.decode(bytes, in: &arena, text: .copied)
            try self.passMerged()
            return value
        case .replayed:
            guard let bytes = try self.spool?.next() else { return nil }
            return try ValueCodec.decode(bytes, in: &arena, text: .copied)
        }
    }

    mutating func rewind(_ stream: Int) throws(EvaluationError) {
        do {
            if stream > 0 { return try self.sequences.rewind(stream) }
            self.readCount = 0
            switch self.values {
            case .none: return
            case .sorted: try self.sorter?.rewind()
            case .chain(let first, _): self.values = .chain(first: first, next: first)
            case .merged:
                try self.skipMerged()
                try self.spool?.rewind()
                self.values = .replayed
            case .replayed: try self.spool?.rewind()
            }
        } catch {
            self.failure = .spill(error)
            throw EvaluationError(.host(message: "the values cannot be read again"), at: SourceRange(start: 0, end: 0))
        }
    }

    mutating func spill(
        distinct keys: borrowing EncodedKeySet,
        isFirst: Bool
    ) throws(EvaluationError) -> Bool {
        if isFirst { self.distinct = DistinctKeys(bytesLimit: self.distinctBytesLimit, store: self.store) }
        do throws(EngineError) {
            try self.distinct?.insert(keys)
            return true
        } catch {
            throw self.fail(error)
        }
    }

    mutating func countSpilledKeys() throws(EvaluationError) -> Int64 {
        defer { self.distinct = nil }
        do throws(EngineError) {
            return try self.distinct?.count() ?? 0
        } catch {
            throw self.fail(error)
        }
    }

    /// Records why the group cannot continue, and returns the generic error that the lambda sees.
    private mutating func fail(_ error: EngineError) -> EvaluationError {
        self.failure = error
        let message = "the distinct values cannot be counted"
        return EvaluationError(.host(message: message), at: SourceRange(start: 0, end: 0))
    }

    /// Starts reducing a group whose values are in memory.
    mutating func begin(_ values: ValueChain) { self.beginGroup(.chain(first: values, next: values)) }

    private mutating func beginGroup(_ values: GroupValues) {
        self.values = values
        self.sequences.removeAll()
        self.readCount = 0
        guard self.nextGrant != StepCredit.valuesPerGrant else { return }
        self.nextGrant = StepCredit.valuesPerGrant
        self.stepCredit.grantCount = 0
    }

    /// Moves the values of the group that has just been started into the sorter, which then supplies them.
    mutating func sortValues(limitBytes: Int, isCancelled: (@Sendable () -> Bool)?) throws(EvaluationError) {
        var code: EvaluationError.Code = .host(message: "the values cannot be sorted")
        do {
            return try self.fillSorter(isCancelled: isCancelled)
        } catch EngineError.cancelled {
            code = .cancelled
        } catch let error as EngineError {
            self.failure = error
        } catch let error as SpillError {
            self.failure = .spill(error)
        } catch let error as ValueWalkError {
            code = error.code(operation: ":sort-values", expected: "a value that can be stored")
        } catch ValueDecodingError.outOfMemory {
            code = .memoryLimit(bytes: Int64(limitBytes))
        } catch {
            self.failure = .corrupt("cannot decode a value: \(error)")
        }
        throw EvaluationError(code, at: SourceRange(start: 0, end: 0))
    }

    private mutating func fillSorter(isCancelled: (@Sendable () -> Bool)?) throws {
        self.sorter?.removeAll()
        if case .chain(var next, _) = self.values {
            self.passedCount = 0
            while let bytes = next.next() {
                try self.sorter?.append(bytes)
                self.passedCount &+= 1
                if self.passedCount % Self.valuesPerCheck == 0, isCancelled?() == true { throw EngineError.cancelled }
            }
        } else if case .merged(let key) = self.values {
            while let cursor = self.merger.current, key.isEqual(to: cursor.keyed) {
                try self.sorter?.append(cursor.valueBytes)
                try self.passMerged()
                if self.passedCount % Self.valuesPerCheck == 0, isCancelled?() == true { throw EngineError.cancelled }
            }
        }
        try self.sorter?.finish()
        if let written = self.sorter?.written { self.spilled = written }
        self.values = .sorted
    }

    /// Starts reducing the group at the merger's current position.
    mutating func beginMerged(_ key: OwnedKey) {
        self.beginGroup(.merged(key))
        self.passedCount = 0
        self.spool = self.sortsValues ? nil : GroupSpool(store: self.store)
    }

    /// Advances past the group, whether or not all its values were read.
    mutating func endMerged(_ key: OwnedKey) throws(SpillError) {
        self.spool = nil
        self.sequences.removeAll()
        self.values = .none
        while let cursor = self.merger.current, key.isEqual(to: cursor.keyed) { try self.merger.advance() }
    }

    /// Reads the rest of the group into the spool.
    private mutating func skipMerged() throws(SpillError) {
        guard case .merged(let key) = self.values else { return }
        while let cursor = self.merger.current, key.isEqual(to: cursor.keyed) {
            try self.spool?.append(cursor.valueBytes)
            try self.passMerged()
        }
    }

    private mutating func passMerged() throws(SpillError) {
        self.passedCount &+= 1
        try self.merger.advance()
    }

    /// Returns the number of values in the current group.
    ///
    /// This consumes merged values, so they cannot be read afterwards.
    mutating func countValues() throws(EngineError) -> Int64 {
        switch self.values {
        case .none: return 0
        case .chain(var next, _):
            var count: Int64 = 0
            while next.next() != nil { count += 1 }
            return count
        case .merged(let key):
            do {
                while let cursor = self.merger.current, key.isEqual(to: cursor.keyed) { try self.passMerged() }
            } catch {
                throw .spill(error)
            }
            return self.passedCount
        case .replayed, .sorted: return self.passedCount
        }
    }
}

/// The source of the current group's values.
enum GroupValues {
    case none
    case chain(first: ValueChain, next: ValueChain)
    /// The merger's current rows.
    case merged(OwnedKey)
    /// Rows that were already merged and are being replayed from the spool.
    case replayed
    /// The values in the sorter.
    case sorted
}

extension RunCursor {
    /// The encoded value of the current row, which is valid until the next ``advance()``.
    var valueBytes: Bytes {
        let row = self.row
        return unsafe Bytes(start: row.payload.assumingMemoryBound(to: UInt8.self), count: row.payloadBytes)
    }
}
