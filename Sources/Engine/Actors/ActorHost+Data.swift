internal import FluentSyntax

/// Access to the transactional store from an actor's functions, within the transaction of the actor's current turn.
extension ActorHost {
    mutating func performOnData(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        try self.checkMayUseData(builtin, at: range)
        guard let reference = self.dataReference(arguments[0]) else {
            throw EvaluationError(builtin.mismatch(found: arguments[0]), at: range)
        }
        guard let collection = reference.eventual else {
            return try self.work?.perform(builtin, arguments, on: reference, at: range, in: &arena) ?? .nil
        }
        return try self.performDeferred(builtin, arguments, on: collection, at: range, in: &arena)
    }

    /// Reads eventually consistent data, or queues a write to be applied after the actor's turn has committed.
    private mutating func performDeferred(
        _ builtin: Builtin,
        _ arguments: [Value],
        on collection: EventualCollection,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard var work = self.work.take() else { return .nil }
        defer { self.work = work }
        guard !work.isInNestedTransaction else {
            throw EvaluationError(EventualCalls.needsStrong(builtin.name), at: range)
        }
        let handle = try Self.open(collection, in: work.source, at: range)
        let count = work.changes.eventual.count
        var calls = EventualCalls()
        calls.deferred = exchange(&work.changes.eventual, with: [])
        defer { work.changes.eventual = calls.deferred ?? [] }
        let value = try unsafe arguments.withUnsafeBufferPointer { arguments throws(EvaluationError) in
            try unsafe calls.perform(builtin, arguments, on: handle, at: range, in: &arena)
        }
        guard calls.deferred?.count != count, let write = calls.deferred?.last else { return value }
        do throws(EvaluationError.Code) {
            if case .put(let bytes, _) = write.change { try work.count(bytes.count) } else { try work.count(0) }
        } catch {
            calls.deferred?.removeLast()
            throw EvaluationError(error, at: range)
        }
        return value
    }

    static func open(
        _ collection: EventualCollection,
        in source: (any DataSource)?,
        at range: SourceRange
    ) throws(EvaluationError) -> EventualHandle {
        guard let store = source?.eventual else {
            throw EvaluationError(EventualCalls.notSimulated, at: range)
        }
        do { return try EventualHandle(collection, in: store) } catch { throw EvaluationError(error, at: range) }
    }

    private func checkMayUseData(_ builtin: Builtin, at range: SourceRange) throws(EvaluationError) {
        // An invariant may only read.
        guard self.work == nil || !(self.mayAct || builtin == .get || builtin == .contains) else { return }
        let message = "\(builtin.name) can use the transactional store only while an actor is handling a message"
        throw EvaluationError(.host(message: message), at: range)
    }

    /// Returns the distributed collection to which a handle refers, or nil if the value is not such a handle.
    ///
    /// Handle numbers cover the program's own references first, followed by those created while handling this message.
    func dataReference(_ value: Value) -> DataReference? {
        guard value.dataForm != nil else { return nil }
        let known = self.actors.program.references
        let place = Int(value.bits)
        return place < known.count ? known[place] : self.namedData[place - known.count]
    }

    mutating func makeConnector(
        _ call: ConnectorEvaluation,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard let form = DataForm(rawValue: call.name) else {
            throw EvaluationError(.host(message: "\(call.name) cannot be used inside an actor"), at: range)
        }
        let options = call.options.map { ConnectorOption(name: $0.name, value: $0.value.word) }
        let arguments = call.arguments.map(\.word)
        let reference = try DataReference(
            form,
            ConnectorCall(name: call.name, arguments: arguments, options: options, range: range)
        )
        let known = self.actors.program.references
        if let place = known.firstIndex(of: reference) { return Value(form, handle: place) }
        if let place = self.namedData.firstIndex(of: reference) { return Value(form, handle: known.count + place) }
        self.namedData.append(reference)
        return Value(form, handle: known.count + self.namedData.count - 1)
    }

    // MARK: Transactions

    /// Starts a nested transaction.
    ///
    /// The actor's turn is already a transaction, so this only acts as a savepoint for rolling back on failure.
    mutating func beginTransaction(
        _ limit: Value,
        for builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) {
        try self.checkMayUseData(builtin, at: range)
        guard builtin != .updateEntry || limit.dataForm == .map else {
            throw EvaluationError(builtin.mismatch(found: limit), at: range)
        }
        guard self.dataReference(limit)?.isEventual != true else {
            throw EvaluationError(EventualCalls.needsStrong(builtin.name), at: range)
        }
        self.work?.begin()
    }

    mutating func endTransaction(at range: SourceRange) throws(EvaluationError) -> Bool {
        self.work?.keep()
        return true
    }

    mutating func failTransaction(_ error: EvaluationError) throws(EvaluationError) -> Bool {
        self.work?.undo()
        return false
    }
}

extension Value {
    /// This value as a constant, or the nil constant if its type is not valid for an option.
    fileprivate var word: Constant {
        switch self.tag {
        case .boolean: .boolean(self.isTruthy)
        case .integer: .integer(self.integer)
        case .string: .string(self.text.array)
        case .symbol: .symbol(self.text.string)
        case .keyword: .keyword(self.text.string)
        default: .nil
        }
    }
}
