package import FluentSyntax

/// The evaluator for the builtins of eventually consistent maps, counters and sets, used by the top level and by
/// actors.
///
/// A counter is a collection with one key, and a set is a collection whose keys are its members. Reading or
/// incrementing an existing key does not allocate.
package struct EventualCalls: ~Copyable {
    /// The writes that a durable actor has deferred until its commit, or nil if writes apply immediately.
    ///
    /// The actor's own reads see these writes.
    var deferred: [EventualWrite]?

    /// Whether a call that would block or write must throw `cancelled`, because the receive clause may be restarted.
    var isTentative = false

    private var buffer = ByteBuffer(capacity: 32)
    private var key: [UInt8] = []
    private var copy = ByteBuffer(capacity: 32)

    package init() {}

    package static let notSimulated = EvaluationError.Code.host(
        message: "weir sim does not simulate eventually consistent data"
    )

    /// Returns the error for a call that needs a linearizable map.
    package static func needsStrong(_ operation: String) -> EvaluationError.Code {
        .invalidArgument(
            operation: operation,
            reason: "eventually consistent data has no compare-and-set and no transactions; use a distributed-map with "
                + ":consistency 'strong"
        )
    }

    /// Evaluates a call whose first argument refers to `handle`.
    package mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        on handle: EventualHandle,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard let start = arguments.baseAddress else {
            preconditionFailure("the collection must be the first argument")
        }
        let arguments = unsafe Elements(start: UnsafeMutablePointer(mutating: start), count: arguments.count)
        do throws(EvaluationError.Code) {
            switch (builtin, handle.kind) {
            case (.get, .map):
                if let value = self.plainValue(of: arguments[1], handle, in: &arena) { return value }
                try self.setKey(arguments[1], for: builtin)
                return try self.read(handle)?.decoded(in: &arena) ?? (arguments.count > 2 ? arguments[2] : .nil)
            case (.counterValue, .counter):
                self.key.removeAll(keepingCapacity: true)
                return try self.read(handle)?.decoded(in: &arena) ?? Value(Int64(0))
            case (.contains, .map), (.contains, .set):
                try self.setKey(arguments[1], for: builtin)
                return Value(try self.read(handle) != nil)
            case (.incrementCounter, .counter), (.decrementCounter, .counter), (.incrementCounter, .map),
                (.decrementCounter, .map):
                try self.increment(builtin, arguments, handle)
            case (.putEntry, .map), (.addMember, .set): try self.put(builtin, arguments, handle, at: range)
            case (.removeEntry, .map), (.removeEntry, .set):
                try self.setKey(arguments[1], for: builtin)
                try self.write(.remove, handle)
            case (.keys, .map), (.scanMap, .map), (.members, .set):
                return try self.list(builtin, prefix: arguments.count > 1 ? arguments[1] : nil, handle, in: &arena)
            case (.exchangeEntry, .map), (.updateEntry, .map): throw Self.needsStrong(builtin.name)
            default: throw builtin.mismatch(found: arguments[0])
            }
            return .nil
        } catch {
            throw EvaluationError(error, at: range)
        }
    }

    /// Implements the fast path of `get`.
    ///
    /// Returns nil if the caller must fall back to the general path.
    @inline(__always)
    mutating func plainValue(of key: Value, _ handle: EventualHandle, in arena: inout Arena) -> Value? {
        self.buffer.removeAll(capacityLimit: 2 * DataLimits.keyBytes)
        self.copy.removeAll(capacityLimit: 2 * DataLimits.keyBytes)
        guard self.deferred == nil, (try? ValueCodec.encodeKey(key, into: &self.buffer)) != nil,
            handle.store.copyValue(of: self.buffer.bytes, in: handle.collection, to: &self.copy)
        else { return nil }
        let bytes = self.copy.bytes
        if bytes.count == 9, bytes[0] == ValueCodec.Mark.integer {
            return Value(Int64(littleEndian: unsafe UnsafeRawPointer(bytes.start + 1).loadUnaligned(as: Int64.self)))
        }
        return try? ValueCodec.decode(bytes, in: &arena, text: .copied)
    }

    @inline(__always)
    private mutating func setKey(_ value: Value, for builtin: Builtin) throws(EvaluationError.Code) {
        self.buffer.removeAll(capacityLimit: 2 * DataLimits.keyBytes)
        guard (try? ValueCodec.encodeKey(value, into: &self.buffer)) != nil, self.buffer.count <= DataLimits.keyBytes
        else { return try self.setKeySlowly(value, for: builtin) }
        self.key.removeAll(keepingCapacity: true)
        unsafe self.key.append(contentsOf: self.buffer.bytes.buffer)
    }

    /// Encodes a key on the slow path, so that an invalid key causes the same error as in a strongly consistent map.
    @inline(never)
    private mutating func setKeySlowly(_ value: Value, for builtin: Builtin) throws(EvaluationError.Code) {
        do { self.key = try value.encodedKey(for: builtin, at: SourceRange(start: 0, end: 0)) } catch {
            throw error.code
        }
    }

    @inline(__always)
    private func read(_ handle: EventualHandle) throws(EvaluationError.Code) -> EventualValue? {
        let value = try handle.store.read(self.key, in: handle.collection, mayWait: !self.isTentative)
        return self.deferred == nil ? value : self.applyingDeferred(to: value, handle)
    }

    private func applyingDeferred(to stored: EventualValue?, _ handle: EventualHandle) -> EventualValue? {
        var value = stored
        for write in self.deferred ?? [] where write.collection == handle.collection && write.key == self.key {
            value = write.change.applied(to: value)
        }
        return value
    }

    @inline(__always)
    private mutating func write(_ change: EventualChange, _ handle: EventualHandle) throws(EvaluationError.Code) {
        guard !self.isTentative else { throw .cancelled }
        guard self.deferred != nil else { return try handle.store.write(change, to: self.key, in: handle.collection) }
        try handle.store.checkWritable(change)
        // A write is accepted even if no replica of the key is reachable.
        let stored = try? handle.store.read(self.key, in: handle.collection, mayWait: true)
        try change.check(against: self.applyingDeferred(to: stored, handle))
        self.deferred?.append(EventualWrite(collection: handle.collection, key: self.key, change: change))
    }

    @inline(__always)
    private mutating func increment(
        _ builtin: Builtin,
        _ arguments: Elements,
        _ handle: EventualHandle
    ) throws(EvaluationError.Code) {
        let amountIndex = handle.kind == .map ? 2 : 1
        guard arguments.count == amountIndex || arguments.count == amountIndex + 1 else {
            let usage = handle.kind == .map ? "map key [amount]" : "counter [amount]"
            throw .invalidArgument(
                operation: builtin.name,
                reason: "wrong number of arguments; use (\(builtin.name) \(usage))"
            )
        }
        let amount = arguments.count > amountIndex ? arguments[amountIndex] : Value(Int64(1))
        guard amount.has(.integer) else {
            throw .typeMismatch(operation: builtin.name, expected: TypeName.integer, found: amount.typeName)
        }
        let change = builtin == .incrementCounter ? Int128(amount.integer) : -Int128(amount.integer)
        if self.deferred == nil, !self.isTentative, let change = Int64(exactly: change) {
            self.buffer.removeAll(capacityLimit: 2 * DataLimits.keyBytes)
            let hasKey = handle.kind != .map || (try? ValueCodec.encodeKey(arguments[1], into: &self.buffer)) != nil
            if hasKey, handle.store.addIfBuffered(change, to: self.buffer.bytes, in: handle.collection) { return }
        }
        if handle.kind == .map {
            try self.setKey(arguments[1], for: builtin)
        } else {
            self.key.removeAll(keepingCapacity: true)
        }
        try self.write(.increment(change), handle)
    }

    private mutating func put(
        _ builtin: Builtin,
        _ arguments: Elements,
        _ handle: EventualHandle,
        at range: SourceRange
    ) throws(EvaluationError.Code) {
        try self.setKey(arguments[1], for: builtin)
        let change: EventualChange
        do throws(EvaluationError) {
            let isMember = handle.kind == .set
            let bytes = try arguments[isMember ? 1 : 2].encoded(for: builtin, "the value", at: range)
            let span = arguments.count > 3 ? arguments[3].option("ttl") : nil
            let milliseconds = try span?.milliseconds(atLeast: 1, for: builtin, at: range)
            // A set member needs no stored value unless its key encoding loses information, as it does for a keyword.
            change = .put(isMember && bytes == self.key ? [] : bytes, milliseconds: milliseconds)
        } catch {
            throw error.code
        }
        try self.write(change, handle)
    }

    /// Lists keys, pairs or members in the order of the encoded keys.
    private func list(
        _ builtin: Builtin,
        prefix: Value?,
        _ handle: EventualHandle,
        in arena: inout Arena
    ) throws(EvaluationError.Code) -> Value {
        guard !self.isTentative else { throw .cancelled }
        if let prefix, !prefix.isText {
            throw .typeMismatch(operation: builtin.name, expected: TypeName.string, found: prefix.typeName)
        }
        let rows = try self.scan(handle, prefix: prefix.map { [ValueCodec.Mark.string] + $0.text.array } ?? [])
        let full = EvaluationError.Code.memoryLimit(bytes: Int64(arena.limitBytes))
        guard let list = arena.makeElements(rows.count) else { throw full }
        for (index, row) in rows.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }).enumerated() {
            list[index] = try ValueCodec.value(of: row.key, in: &arena)
            guard builtin != .keys, let value = row.value, value != .bytes([]) else { continue }
            guard builtin == .scanMap else {
                list[index] = try value.decoded(in: &arena)
                continue
            }
            guard let pair = arena.makeElements(2) else { throw full }
            pair[0] = list[index]
            pair[1] = try value.decoded(in: &arena)
            list[index] = Value(.list, of: pair)
        }
        return Value(.list, of: list)
    }

    private func scan(_ handle: EventualHandle, prefix: [UInt8]) throws(EvaluationError.Code) -> [EventualRow] {
        let rows = try handle.store.scan(handle.collection, prefix: prefix)
        let writes = (self.deferred ?? []).filter { $0.collection == handle.collection && $0.key.starts(with: prefix) }
        guard !writes.isEmpty else { return rows }
        var values: [[UInt8]: EventualValue] = [:]
        for row in rows { values[row.key] = row.value }
        for write in writes { values[write.key] = write.change.applied(to: values[write.key]) }
        return values.map { EventualRow(key: $0.key, value: $0.value) }
    }
}
