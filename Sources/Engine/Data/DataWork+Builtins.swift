package import FluentSyntax

/// The builtins that operate on the transactional store.
extension DataWork {
    /// Applies a builtin to a distributed map or queue.
    ///
    /// - Parameters:
    ///   - builtin: A builtin for which ``Builtin/isStoreOperation`` is true.
    ///   - arguments: The arguments of the call. The first is the map or queue.
    ///   - reference: The collection to which the first argument refers.
    ///   - range: The source range of the call.
    ///   - arena: The arena in which the result is allocated.
    /// - Returns: The result of the call.
    /// - Throws: An error if an argument has the wrong type or is too large, or if the store cannot be read.
    package mutating func perform(
        _ builtin: Builtin,
        _ arguments: [Value],
        on reference: DataReference,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard reference.form == builtin.dataForm else {
            throw EvaluationError(builtin.mismatch(found: arguments[0]), at: range)
        }
        guard reference.form == .map else {
            return try self.performOnQueue(builtin, arguments, DataPlace(queue: reference), at: range, in: &arena)
        }
        let key = try arguments[1].encodedKey(for: builtin, at: range)
        let place = DataPlace.entry(map: reference.name, key: key)
        do throws(EvaluationError.Code) {
            switch builtin {
            case .get:
                let value = try self.read(place, in: &arena)
                return value ?? (arguments.count > 2 ? arguments[2] : .nil)
            case .contains: return Value(try self.value(at: place) != nil)
            case .removeEntry:
                try self.change(place, to: .remove(place))
                return .nil
            case .exchangeEntry:
                var walk = ValueWalk()
                let found = try self.read(place, in: &arena) ?? .nil
                let isExpected = try? Value.areEqual(found, arguments[2], asKeys: false, walk: &walk)
                guard isExpected == true else { return .false }
            default: break
            }
        } catch {
            throw EvaluationError(error, at: range)
        }
        let isExchange = builtin == .exchangeEntry
        let value = try arguments[isExchange ? 3 : 2].encoded(for: builtin, "the value", at: range)
        let span = isExchange || arguments.count < 4 ? nil : arguments[3].option("ttl")
        let milliseconds = try span?.milliseconds(atLeast: 1, for: builtin, at: range)
        do throws(EvaluationError.Code) {
            let isNew = builtin == .putEntry
            try self.change(
                place,
                to: isNew ? .set(place, value, milliseconds: milliseconds) : self.replacement(at: place, by: value)
            )
        } catch {
            throw EvaluationError(error, at: range)
        }
        return isExchange ? .true : .nil
    }

    private mutating func read(_ place: DataPlace, in arena: inout Arena) throws(EvaluationError.Code) -> Value? {
        guard let bytes = try self.value(at: place) else { return nil }
        return try ValueCodec.value(of: bytes, in: &arena)
    }

    // MARK: Queues

    private mutating func performOnQueue(
        _ builtin: Builtin,
        _ arguments: [Value],
        _ place: DataPlace,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        switch builtin {
        case .enqueue:
            let content = try arguments[1].encoded(for: builtin, "the value", at: range)
            do throws(EvaluationError.Code) {
                try self.count(content.count)
            } catch {
                throw EvaluationError(error, at: range)
            }
            self.change(queue: place) { $0.added.append(content) }
            return .nil
        case .finishItem:
            let item = try LeasedItem(arguments[1], at: range)
            do throws(EvaluationError.Code) {
                guard try self.source.mayHold(item.number, attempt: item.attempt, of: place) else {
                    throw LeasedItem.lost
                }
                try self.count(0)
            } catch {
                throw EvaluationError(error, at: range)
            }
            let change = Change.finish(place, number: item.number, attempt: item.attempt)
            self.change(queue: place) { $0.taken.append(change) }
            return .true
        default:
            guard arguments.count < 2 || arguments[1].option("wait") == nil else {
                let reason = ":wait is allowed only at the top level, outside transactions: omit :wait, or use consume"
                throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
            }
            do throws(EvaluationError.Code) {
                return try self.takeFirst(of: place).map { content throws(EvaluationError.Code) in
                    try ValueCodec.value(of: content, in: &arena)
                } ?? .nil
            } catch {
                throw EvaluationError(error, at: range)
            }
        }
    }

    /// Removes and returns the first item.
    ///
    /// Items that were already in the queue come before those that this transaction added.
    private mutating func takeFirst(of place: DataPlace) throws(EvaluationError.Code) -> [UInt8]? {
        let queue = self.changes.queues[place] ?? QueueChanges()
        if !queue.isEmpty {
            let item = try self.source.firstItem(of: place, after: queue.last)
            try self.note(.item(place, after: queue.last, number: item?.number ?? 0))
            if let item {
                try self.count(0)
                self.change(queue: place) { queue in
                    queue.last = item.number
                    queue.taken.append(.take(place, number: item.number, attempt: item.attempt))
                }
                return item.content
            }
            self.change(queue: place) { $0.isEmpty = true }
        }
        guard let own = queue.added.first else { return nil }
        self.change(queue: place) { $0.added.removeFirst() }
        return own
    }

    private mutating func change(queue place: DataPlace, _ body: (inout QueueChanges) -> Void) {
        if self.changes.queues[place] == nil { self.changes.places.append(place) }
        body(&self.changes.queues[place, default: QueueChanges()])
    }
}

/// The result of `lease!`, which is a map that holds the value and identifies the item.
package struct LeasedItem {
    package let number: UInt64
    package let attempt: UInt16

    /// The error raised when a consumer tries to complete an item whose lease it has lost.
    ///
    /// This prevents the item from being processed twice.
    package static let lost = EvaluationError.Code.host(
        message: "done!: the lease on this item expired and the item was given to another consumer; use a longer lease"
    )

    package init(_ value: Value, at range: SourceRange) throws(EvaluationError) {
        guard value.has(.map), let number = value.member("item"), let attempt = value.member("attempt"),
            number.has(.integer), attempt.has(.integer), let exactly = UInt16(exactly: attempt.integer)
        else {
            let expected = "an item returned by lease!"
            let operation = Builtin.finishItem.name
            let code = EvaluationError.Code.typeMismatch(
                operation: operation,
                expected: expected,
                found: value.typeName
            )
            throw EvaluationError(code, at: range)
        }
        self.number = UInt64(bitPattern: number.integer)
        self.attempt = exactly
    }

    /// Returns the item as a language value, or nil if the arena is full.
    package static func value(of item: DataItem, holding content: Value, in arena: inout Arena) -> Value? {
        guard let pairs = arena.makeElements(6) else { return nil }
        pairs[0] = Value(.keyword, lasting: "value")
        pairs[1] = content
        pairs[2] = Value(.keyword, lasting: "item")
        pairs[3] = Value(Int64(bitPattern: item.number))
        pairs[4] = Value(.keyword, lasting: "attempt")
        pairs[5] = Value(Int64(item.attempt))
        return Value(.map, of: pairs)
    }
}

extension Value {
    /// Returns the value of the named option, if this value is a map of call options.
    package func option(_ name: String) -> Value? { self.has(.map) ? self.member(name) : nil }

    /// Interprets the value as a duration: a number of milliseconds, or a string such as `"5 min"`.
    package func milliseconds(
        atLeast minimum: Int64,
        for builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) -> Int64 {
        let constant: Constant =
            self.has(.integer) ? .integer(self.integer) : self.has(.string) ? .string(self.text.array) : .nil
        guard let span = TimeSpan.milliseconds(of: constant), span >= minimum else {
            let reason = "expected a duration of at least \(minimum) ms; \(TimeSpan.advice)"
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        }
        return span
    }
}

extension Builtin {
    /// Returns the error for a first argument of the wrong type.
    package func mismatch(found value: Value) -> EvaluationError.Code {
        .typeMismatch(
            operation: self.name,
            expected: self.dataForm?.noun ?? "a distributed collection",
            found: value.typeName
        )
    }
}
