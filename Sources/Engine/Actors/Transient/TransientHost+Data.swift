internal import FluentSyntax

/// The state of a receive clause's current store transaction.
struct TransactionProgress {
    /// The nesting depth of open transactions.
    ///
    /// Only the outermost one is committed.
    var depth = 0
    var tryCount = 0

    /// The start time of the first attempt.
    ///
    /// `owner` identifies the transaction across retries.
    var startedAt: Int64 = 0
    var owner: UInt64 = 0

    /// The result of a store call made outside a transaction, which is held until the call has committed.
    var value = Value.nil

    /// The number of attempts after which the clause receives a conflict error.
    static var triesLimit: Int { 1_000 }
}

/// Store access from a transient actor.
///
/// Each call or transaction commits separately, and the clause is suspended until the log has committed it.
extension TransientHost {
    mutating func performOnData(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard self.transaction.depth == 0 else {
            return try unsafe self.base.perform(builtin, arguments, at: range, in: &arena)
        }
        if try self.takeOutcome(at: range) == true { return self.transaction.value }
        try self.beginWork(at: range)
        self.base.work?.begin()
        self.transaction.value = try unsafe self.base.perform(builtin, arguments, at: range, in: &arena)
        self.base.work?.keep()
        try self.commit(at: range)
        return self.transaction.value
    }

    mutating func beginTransaction(
        _ limit: Value,
        for builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) {
        if self.transaction.depth == 0 { try self.beginWork(at: range) }
        try self.base.beginTransaction(limit, for: builtin, at: range)
        self.transaction.depth += 1
    }

    mutating func endTransaction(at range: SourceRange) throws(EvaluationError) -> Bool {
        try self.endTry(at: range) { $0.keep() }
    }

    mutating func failTransaction(_ error: EvaluationError) throws(EvaluationError) -> Bool {
        guard error.code != .cancelled else { return false }
        return try !self.endTry(at: error.range) { $0.undo() }
    }

    /// Ends a transaction attempt.
    ///
    /// Returns true if the attempt is final, or false if it conflicted and a retry has started.
    private mutating func endTry(
        at range: SourceRange,
        _ close: (inout DataWork) -> Void
    ) throws(EvaluationError) -> Bool {
        if self.event == nil {
            if var work = self.base.work.take() {
                close(&work)
                self.base.work = work
            }
            self.transaction.depth -= 1
            if self.transaction.depth == 0 { try self.commit(at: range) }
            return true
        }
        guard try self.takeOutcome(at: range) == false else { return true }
        try self.beginWork(at: range)
        self.base.work?.begin()
        self.transaction.depth = 1
        return false
    }

    private mutating func beginWork(at range: SourceRange) throws(EvaluationError) {
        // A read could block, which is not allowed on the current thread.
        guard !self.world.isBrief else { throw EvaluationError(.cancelled, at: range) }
        self.useBase()
        self.base.work = self.source.map { DataWork(reading: $0) }
        let (now, tryCount) = (self.world.millisecondsSince1970, self.transaction.tryCount)
        guard tryCount > 0 else { return self.transaction.startedAt = now }
        if tryCount == 1 { self.transaction.owner = self.random.next() }
        self.base.work?.retry = DataWork.Retry(
            owner: self.transaction.owner,
            attempt: tryCount + 1,
            elapsedMilliseconds: now - self.transaction.startedAt
        )
    }

    /// Suspends the clause until its transaction commits, unless the transaction is empty.
    private mutating func commit(at range: SourceRange) throws(EvaluationError) {
        if let work = self.base.work.take(), !work.isEmpty { throw self.suspension(for: .commit(work), at: range) }
    }

    /// Returns whether the commit succeeded, or nil if the clause was not waiting for a commit.
    private mutating func takeOutcome(at range: SourceRange) throws(EvaluationError) -> Bool? {
        guard let event = self.event.take() else { return nil }
        let tryCount = exchange(&self.transaction.tryCount, with: 0) + 1
        switch event {
        case .committed, .reply, .outcome: return true
        case .failure(let reason): throw EvaluationError(.host(message: reason), at: range)
        case .conflict:
            guard tryCount < TransactionProgress.triesLimit else {
                let message =
                    "transaction aborted after \(tryCount) conflicts; nothing was changed; let a single actor make all "
                    + "changes to these entries"
                throw EvaluationError(.host(message: message), at: range)
            }
            self.transaction.tryCount = tryCount
            return false
        }
    }
}

/// Access to eventually consistent data from a transient actor.
///
/// A call takes effect immediately and does not suspend the clause.
extension TransientHost {
    /// Performs a call on an eventually consistent collection.
    ///
    /// Returns nil for any other call.
    @inline(__always)
    mutating func performEventual(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value? {
        switch builtin {
        case .get, .contains, .keys, .scanMap, .putEntry, .removeEntry, .exchangeEntry, .incrementCounter,
            .decrementCounter, .counterValue, .addMember, .members:
            break
        default: return nil
        }
        let first = unsafe arguments[0]
        let known = first.bits < self.eventualHandles.count ? self.eventualHandles[Int(first.bits)] : nil
        guard first.count > 0, let handle = known == nil ? try self.openEventual(first, at: range) : known else {
            return nil
        }
        guard self.transaction.depth == 0 else {
            throw EvaluationError(EventualCalls.needsStrong(builtin.name), at: range)
        }
        self.eventual.isTentative = self.world.isBrief
        return try unsafe self.eventual.perform(builtin, arguments, on: handle, at: range, in: &arena)
    }

    @inline(never)
    mutating func localValue(of key: Value, in handle: Value, arena: inout Arena) -> Value? {
        guard handle.dataForm == .map, self.transaction.depth == 0, handle.bits < self.eventualHandles.count,
            let opened = self.eventualHandles[Int(handle.bits)]
        else { return nil }
        return self.eventual.plainValue(of: key, opened, in: &arena)
    }

    @inline(never)
    private mutating func openEventual(_ value: Value, at range: SourceRange) throws(EvaluationError) -> EventualHandle?
    {
        guard let collection = self.base.dataReference(value)?.eventual else { return nil }
        let handle = try ActorHost.open(collection, in: self.source, at: range)
        // Do not cache a handle created by this clause, because the next clause reuses its handle number.
        let count = self.base.actors.program.references.count
        guard value.bits < count else { return handle }
        if self.eventualHandles.isEmpty { self.eventualHandles = Array(repeating: nil, count: count) }
        self.eventualHandles[Int(value.bits)] = handle
        return handle
    }
}
