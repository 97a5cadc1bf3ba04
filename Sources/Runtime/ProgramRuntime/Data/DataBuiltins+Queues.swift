internal import ActorsCore
internal import CoreTypes
internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import Platform

/// A lock that the program holds.
///
/// The program's writes commit only if it still holds the lock.
struct HeldLock {
    let name: String
    let key: DataKey

    /// The version of the lock's row.
    let token: UInt64
    let leaseMilliseconds: Int64

    init(_ lock: DataReference, token: UInt64) {
        (self.name, self.key) = (lock.name, DataPlace.lock(lock.name).dataKey)
        (self.token, self.leaseMilliseconds) = (token, lock.leaseMilliseconds)
    }

    var lost: EvaluationError.Code {
        let advice = "increase its :lease"
        return .host(
            message:
                "the lock \(self.name) was lost: its lease expired after \(self.leaseMilliseconds) ms without a write "
                + "by its holder; \(advice)"
        )
    }
}

/// The builtins for queues and locks that are called outside transactions.
extension DataBuiltins {
    /// Leases the first item of a queue.
    ///
    /// Returns nil if no item arrives in time.
    mutating func leaseItem(
        _ arguments: [Value],
        of queue: DataReference,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let key = DataPlace(queue: queue).dataKey
        let lease = DataTransaction.Operation.lease(
            key,
            milliseconds: try arguments[1].milliseconds(atLeast: 1, for: .leaseItem, at: range),
            attemptLimit: UInt16(queue.attemptLimit),
            failures: DataPlace.failures(queue: queue.name).dataKey
        )
        let timeout = try Self.timeout(arguments.dropFirst(2), for: .leaseItem, at: range)
        let calls = try self.calls(timeout + queue.timeoutMilliseconds, at: range)
        do throws(EvaluationError.Code) {
            let found = try self.waitForItem(of: key, calls, timeout) { host throws(EvaluationError.Code) in
                try host.lease(lease, calls)
            }
            guard let found else { return .nil }
            let value = try ValueCodec.value(of: found.content, in: &arena)
            guard let item = LeasedItem.value(of: DataItem(found), holding: value, in: &arena) else {
                throw .memoryLimit(bytes: Int64(arena.limitBytes))
            }
            return item
        } catch {
            throw EvaluationError(error, at: range)
        }
    }

    private mutating func lease(
        _ lease: DataTransaction.Operation,
        _ calls: DataCalls
    ) throws(EvaluationError.Code) -> QueueItem? {
        repeat {
            let outcome = try self.send([], [lease], calls)
            guard case .done(_, let items) = outcome else { throw DataCalls.refusal(outcome) }
            // If the response was lost, the item is redelivered when its lease expires.
            if let item = items.last { return item }
        } while !calls.isOver
        return nil
    }

    /// Returns the timeout in milliseconds from a call's optional `:wait` option, or 0 if it is absent.
    static func timeout(
        _ options: ArraySlice<Value>,
        for builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) -> Int64 {
        try options.first?.option("wait")?.milliseconds(atLeast: 0, for: builtin, at: range) ?? 0
    }

    /// Calls `take` whenever the queue has an item, until it succeeds or the timeout expires.
    mutating func waitForItem<Item, Failure: Error>(
        of key: DataKey,
        _ calls: DataCalls,
        _ timeout: Int64,
        _ take: (inout DataBuiltins) throws(Failure) -> Item?
    ) throws(Failure) -> Item? {
        let end = calls.log.now + .milliseconds(timeout)
        var watch: DataWatch?
        defer { watch?.close() }
        while true {
            if let item = try take(&self) { return item }
            let watching = watch ?? DataWatch(calls.log) { $0.firstItem(of: key) != nil }
            watch = watching
            repeat {
                let now = calls.log.now
                guard now < end, !calls.isCancelled() else { return nil }
                watching.wait(atMost: Int64(((end - now) / .milliseconds(1)).rounded(.up)))
            } while (try? calls.read(.firstItem(key, after: 0)) { try DataStore.items(from: $0) })?.elements.isEmpty
                == true
        }
    }

    /// Acknowledges a leased queue item, and returns whether this program still held the lease.
    mutating func finishItem(
        _ value: Value,
        of queue: DataReference,
        at range: SourceRange
    ) throws(EvaluationError)
        -> Bool
    {
        let item = try LeasedItem(value, at: range)
        let key = DataPlace(queue: queue).dataKey
        let calls = try self.calls(queue.timeoutMilliseconds, at: range)
        do throws(EvaluationError.Code) {
            let operation = DataTransaction.Operation.take(key, number: item.number, attempt: item.attempt)
            if case .done = try self.send([], [operation], calls, replying: Value(true)) { return true }
            return false
        } catch {
            throw EvaluationError(error, at: range)
        }
    }

    // MARK: Locks

    /// Commits a transaction if this program still holds its locks, and renews their leases.
    ///
    /// `value` is the result of the current call if the transaction commits, or nil if the result depends on the
    /// outcome.
    mutating func send(
        _ reads: [DataTransaction.Read],
        _ operations: [DataTransaction.Operation],
        _ calls: DataCalls,
        priority: DataTransaction.Priority? = nil,
        replying value: Value? = nil
    ) throws(EvaluationError.Code) -> DataOutcome {
        let tokens = self.locks.map { DataTransaction.Read($0.key, version: $0.token) }
        let renewals = self.locks.map {
            DataTransaction.Operation.renew($0.key, milliseconds: $0.leaseMilliseconds)
        }
        var transaction = DataTransaction(reads: tokens + reads, operations: operations + renewals)
        transaction.priority = priority
        let outcome = try self.commitOnce(transaction, calls, replying: value)
        if case .conflict(let read) = outcome, read < tokens.count { throw self.locks[read].lost }
        return outcome
    }

    private mutating func commitOnce(
        _ transaction: DataTransaction,
        _ calls: DataCalls,
        replying value: Value?
    ) throws(EvaluationError.Code) -> DataOutcome {
        var notes: [[UInt8]] = []
        if let value { notes = self.journal.notes(for: value) }
        let outcome = try self.context.openData().commit(transaction, noting: notes, by: calls)
        if case .done = outcome, !notes.isEmpty { self.journal.call = nil }
        return outcome
    }

    /// Acquires a lock, or releases it if a second argument is given.
    ///
    /// A restarted run inherits the locks held by the previous run.
    mutating func useLock(
        _ lock: DataReference,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let isTaking = arguments.count == 1
        // The transaction that acquired the lock also wrote the journal entry, so their versions are equal.
        let token = self.journal.nextVersion
        if token != nil, !isTaking { self.locks.removeAll { $0.name == lock.name } }
        _ = try self.journal.performOnce(.withLock, arguments, at: range, in: &arena) { _ throws(EvaluationError) in
            if isTaking { try self.takeLock(lock, at: range) } else { try self.releaseLock(lock, at: range) }
            return .nil
        }
        if let token, isTaking { self.locks.append(HeldLock(lock, token: token)) }
        return .nil
    }

    private mutating func takeLock(_ lock: DataReference, at range: SourceRange) throws(EvaluationError) {
        let key = DataPlace.lock(lock.name).dataKey
        guard !self.locks.contains(where: { $0.key == key }) else {
            let reason = "this program already holds \(lock.name), so acquiring it again would deadlock"
            throw EvaluationError(.invalidArgument(operation: Builtin.withLock.name, reason: reason), at: range)
        }
        let calls = try self.calls(lock.timeoutMilliseconds, at: range)
        do throws(EvaluationError.Code) {
            let token = try self.takeLock(lock, key, calls)
            self.locks.append(HeldLock(lock, token: token))
        } catch {
            throw EvaluationError(error, at: range)
        }
    }

    private mutating func takeLock(
        _ lock: DataReference,
        _ key: DataKey,
        _ calls: DataCalls
    ) throws(EvaluationError.Code) -> UInt64 {
        let holder = ValueCodec.encoding(ofText: self.context.source.name)
        let isFree = DataTransaction.Read(key, version: 0)
        var watch: DataWatch?
        defer { watch?.close() }
        while true {
            let take = DataTransaction.Operation.set(key, holder, milliseconds: lock.leaseMilliseconds)
            if case .done(let token, _) = try self.send([isFree], [take], calls, replying: Value.nil) { return token }
            guard !calls.isOver else {
                let reason =
                    "timed out after \(lock.timeoutMilliseconds) ms waiting for \(lock.name); try again later, or "
                    + "increase its :timeout"
                throw .invalidArgument(operation: Builtin.withLock.name, reason: reason)
            }
            let watching = watch ?? DataWatch(calls.log) { $0[key] == nil }
            watch = watching
            watching.wait(atMost: calls.millisecondsLeft)
        }
    }

    /// Releases a lock.
    ///
    /// Throws if the lease had expired, because another program may then have held the lock during the critical
    /// section.
    private mutating func releaseLock(_ lock: DataReference, at range: SourceRange) throws(EvaluationError) {
        guard let place = self.locks.firstIndex(where: { $0.name == lock.name }) else { return }
        let held = self.locks.remove(at: place)
        let calls = try self.calls(lock.timeoutMilliseconds, at: range)
        do throws(EvaluationError.Code) {
            let token = DataTransaction.Read(held.key, version: held.token)
            let release = DataTransaction(reads: [token], operations: [.remove(held.key)])
            if case .conflict = try self.commitOnce(release, calls, replying: Value.nil) {
                throw held.lost
            }
        } catch {
            throw EvaluationError(error, at: range)
        }
    }
}
