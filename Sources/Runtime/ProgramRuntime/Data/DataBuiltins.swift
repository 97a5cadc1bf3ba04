internal import ActorsCore
internal import CoreTypes
internal import DataCore
internal import DataService
internal import Engine
internal import Environment
internal import FluentSyntax
internal import Platform

/// The handler for the builtins of the transactional store: maps, queues, locks and transactions.
struct DataBuiltins {
    let context: ProgramContext
    let journal: CallJournal
    private let handles: ProgramHandles
    private var transaction: ProgramTransaction? { didSet { self.isInTransaction = self.transaction != nil } }

    /// The locks that the program holds, in the order in which it acquired them.
    var locks: [HeldLock] = []
    var watches: [MapWatch] = []

    init(context: ProgramContext, handles: ProgramHandles, journal: CallJournal) {
        self.context = context
        self.handles = handles
        self.journal = journal
    }

    /// Whether a transaction is open.
    ///
    /// The flag is stored because every builtin call reads it, and comparing the transaction with nil would copy it.
    private(set) var isInTransaction = false

    /// Performs a builtin as part of the open transaction, or else in a transaction of its own.
    mutating func perform(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let named = self.handles.dataReference(arguments[0])
        if let value = try self.performEventual(builtin, arguments, on: named, at: range, in: &arena) { return value }
        let reference = try self.reference(arguments[0], for: builtin, at: range)
        switch builtin {
        case .keys: return try self.keys(of: reference, at: range, in: &arena)
        case .scanMap:
            return try self.entries(of: reference, prefix: arguments.dropFirst().first, at: range, in: &arena)
        case .watchMap: return try self.watch(reference, arguments, at: range)
        case .withLock: return try self.useLock(reference, arguments, at: range, in: &arena)
        case .leaseItem: return try self.leaseItem(arguments, of: reference, at: range, in: &arena)
        case .dequeue where self.transaction == nil && arguments.count > 1:
            return try self.waitAndDequeue(arguments, of: reference, at: range, in: &arena)
        case .finishItem where self.transaction == nil:
            return Value(try self.finishItem(arguments[1], of: reference, at: range))
        default: break
        }
        if self.transaction != nil {
            return try self.transaction?.work.perform(builtin, arguments, on: reference, at: range, in: &arena) ?? .nil
        }
        return try self.performAlone(builtin, arguments, on: reference, at: range, in: &arena).value
    }

    /// Performs a builtin in a transaction of its own.
    private mutating func performAlone(
        _ builtin: Builtin,
        _ arguments: [Value],
        on reference: DataReference,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> (value: Value, hasChanged: Bool) {
        self.transaction = ProgramTransaction(try self.calls(reference.timeoutMilliseconds, at: range))
        defer { self.transaction = nil }
        while true {
            let value = try self.transaction?.work.perform(builtin, arguments, on: reference, at: range, in: &arena)
            if try self.commit(for: builtin, replying: value ?? .nil, at: range) {
                return (value ?? .nil, self.transaction?.isSettled == false)
            }
        }
    }

    private mutating func waitAndDequeue(
        _ arguments: [Value],
        of queue: DataReference,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let timeout = try Self.timeout(arguments.dropFirst(), for: .dequeue, at: range)
        let calls = try self.calls(timeout + queue.timeoutMilliseconds, at: range)
        let key = DataPlace(queue: queue).dataKey
        return try self.waitForItem(of: key, calls, timeout) { host throws(EvaluationError) in
            let (item, isTaken) = try host.performAlone(.dequeue, [arguments[0]], on: queue, at: range, in: &arena)
            return isTaken ? item : nil
        } ?? .nil
    }

    private func reference(
        _ value: Value,
        for builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) -> DataReference {
        guard let reference = self.handles.dataReference(value), reference.form == builtin.dataForm else {
            throw EvaluationError(builtin.mismatch(found: value), at: range)
        }
        return reference
    }

    func calls(_ milliseconds: Int64, at range: SourceRange) throws(EvaluationError) -> DataCalls {
        let context = self.context
        return try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            context.calls(try context.openData(), timeoutMilliseconds: milliseconds)
        }
    }

    /// Returns the keys of a map, in the order of their encodings.
    private func keys(
        of map: DataReference,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard self.transaction == nil else {
            let message =
                "keys cannot be used in a transaction, because keys may be added concurrently; call it before the "
                + "transaction, or keep a list of the keys in an entry"
            throw EvaluationError(.host(message: message), at: range)
        }
        let calls = try self.calls(map.timeoutMilliseconds, at: range)
        let found = try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            try calls.rows(in: DataKey.space(ofMap: map.name)).map(\.key)
        }
        guard let list = arena.makeElements(found.count) else { throw arena.limitError(at: range) }
        for (index, key) in found.sorted().enumerated() {
            guard let value = try? ValueCodec.decode(Array(key.key), in: &arena) else {
                throw arena.limitError(at: range)
            }
            list[index] = value
        }
        return Value(.list, of: list)
    }

    /// Returns a map's key-value pairs, ordered by encoded key.
    ///
    /// If `prefix` is given, only string keys that start with it are included.
    private func entries(
        of map: DataReference,
        prefix: Value?,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let calls = try self.calls(map.timeoutMilliseconds, at: range)
        return try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in
            if let prefix, !prefix.isText {
                throw .typeMismatch(operation: Builtin.scanMap.name, expected: TypeName.string, found: prefix.typeName)
            }
            let start = prefix.map { ValueCodec.encoding(ofText: $0.text.string) } ?? []
            let found = try calls.rows(in: DataKey.space(ofMap: map.name), prefix: start).sorted { $0.key < $1.key }
            let full = EvaluationError.Code.memoryLimit(bytes: Int64(arena.limitBytes))
            guard let list = arena.makeElements(found.count) else { throw full }
            for (index, (key, row)) in found.enumerated() {
                guard let pair = arena.makeElements(2) else { throw full }
                pair[0] = try ValueCodec.value(of: Array(key.key), in: &arena)
                pair[1] = try ValueCodec.value(of: row.value, in: &arena)
                list[index] = Value(.list, of: pair)
            }
            return Value(.list, of: list)
        }
    }

    // MARK: Transactions

    mutating func beginTransaction(
        _ limit: Value,
        for builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) {
        var milliseconds = DataForm.timeoutMilliseconds
        if builtin == .updateEntry {
            let map = try self.reference(limit, for: builtin, at: range)
            guard !map.isEventual else { throw EvaluationError(EventualCalls.needsStrong(builtin.name), at: range) }
            milliseconds = map.timeoutMilliseconds
        } else if !limit.has(.nil) {
            milliseconds = try limit.milliseconds(atLeast: 1, for: builtin, at: range)
        }
        if self.transaction != nil {
            self.transaction?.depth += 1
            self.transaction?.work.begin()
        } else {
            var transaction = ProgramTransaction(try self.calls(milliseconds, at: range))
            transaction.isReplayed = self.journal.isReplaying
            self.transaction = transaction
            self.journal.beginTransaction()
        }
    }

    mutating func endTransaction(at range: SourceRange) throws(EvaluationError) -> Bool {
        if let depth = self.transaction?.depth, depth > 1 {
            self.transaction?.depth = depth - 1
            self.transaction?.work.keep()
            return true
        }
        if self.journal.isOn { self.journal.call = .end }
        defer { self.journal.call = nil }
        do throws(EvaluationError) {
            guard try self.commit(for: .transaction, replying: .nil, at: range) else { return false }
        } catch {
            if error.code == .cancelled { self.journal.call = nil }
            try self.close(.failure(error.code), at: range)
            throw error
        }
        try self.close(CallNote.Outcome(.nil), at: range)
        return true
    }

    mutating func failTransaction(_ error: EvaluationError) throws(EvaluationError) -> Bool {
        guard let open = self.transaction else { return false }
        if open.depth > 1 {
            self.transaction?.depth = open.depth - 1
            self.transaction?.work.undo()
            return false
        }
        // An error that was caused by stale reads is not reported; the transaction is retried instead.
        if error.code != .cancelled, !open.isReplayed, !open.isSettled, !open.calls.isOver,
            let outcome = try? self.send(
                open.work.transactionReads,
                open.work.transactionChecks,
                open.calls,
                priority: open.priority
            ),
            outcome.isOutdated
        {
            self.transaction?.retry()
            self.journal.retryTransaction()
            return true
        }
        if error.code != .cancelled { open.releaseReservation() }
        if self.journal.isOn, error.code != .cancelled { self.journal.call = .end }
        try self.close(CallNote.Outcome(.nil), at: error.range)
        return false
    }

    /// Ends the outermost transaction and records its outcome in the journal, unless the commit has already done so.
    private mutating func close(_ outcome: CallNote.Outcome, at range: SourceRange) throws(EvaluationError) {
        guard let open = self.transaction.take() else { return }
        let notes = self.journal.endTransaction()
        guard open.isReplayed else { return try self.journal.note(outcome, after: notes, at: range) }
        guard let call = self.journal.call.take(), case .failure(let code)? = try self.journal.recall(call, at: range)
        else {
            return
        }
        throw EvaluationError(code, at: range)
    }

    /// Commits the open transaction.
    ///
    /// - Returns: False if it conflicted and must be retried.
    private mutating func commit(
        for builtin: Builtin,
        replying value: Value,
        at range: SourceRange
    ) throws(EvaluationError) -> Bool {
        guard self.transaction?.isSettled == false else {
            self.transaction?.releaseReservation()
            return true
        }
        let entropy = self.context.options.entropy
        self.transaction?.updatePriority(entropy)
        guard let open = self.transaction else { return true }
        do throws(EvaluationError.Code) {
            let checks = open.work.transactionChecks
            let operations = checks + open.work.transactionOperations
            let reads = open.work.transactionReads
            switch try self.send(reads, operations, open.calls, priority: open.priority, replying: value) {
            case .done: return true
            case .missing(let place) where open.work.finishes(at: place - checks.count): throw LeasedItem.lost
            case .conflict, .missing: try open.pause(for: builtin, self.context.options.entropy)
            case let outcome: throw DataCalls.refusal(outcome)
            }
        } catch {
            if error != .cancelled { open.releaseReservation() }
            throw EvaluationError(error, at: range)
        }
        self.transaction?.retry()
        self.journal.retryTransaction()
        return false
    }
}

extension DataOutcome {
    /// Whether data that the transaction read has changed.
    fileprivate var isOutdated: Bool {
        switch self {
        case .conflict, .missing: true
        default: false
        }
    }
}

extension ProgramTransaction {
    private static let pauseMillisecondsLimit: Int64 = 64

    /// Backs off before a retry.
    ///
    /// The delay grows with each attempt.
    fileprivate func pause(for builtin: Builtin, _ entropy: any Entropy) throws(EvaluationError.Code) {
        guard !self.calls.isOver else {
            let reason =
                "the transaction was aborted after \(self.tryCount) conflicts in \(self.calls.timeoutMilliseconds) ms; "
                + "read less data in it, or increase its :timeout"
            // This is not a program error, because a later attempt may succeed.
            throw .host(message: "\(builtin.name): \(reason)")
        }
        // A transaction that has priority must not back off, because other transactions are waiting for it.
        guard self.tryCount > 1, self.priority == nil else { return }
        let longest = min(1 << Int64(min(self.tryCount, 10)), Self.pauseMillisecondsLimit)
        self.calls.log.wait(for: Wakeup(), atMost: Int64(entropy.next() % UInt64(longest)))
    }
}
