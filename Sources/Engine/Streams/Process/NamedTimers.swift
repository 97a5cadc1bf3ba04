internal import FluentSyntax

/// An ordered log of the `set-timer` and `clear-timer` calls on named timers during one function invocation.
struct NamedTimerChanges: ~Copyable {
    private var names = ByteBuffer()
    private var changes: [(start: Int, end: Int, time: Int64?)] = []

    /// The source location of the last call.
    var range = SourceRange(start: 0, end: 0)

    var count: Int { self.changes.count }
    var isEmpty: Bool { self.changes.isEmpty }

    /// The encoded timer name and new firing time of the change at the given index.
    ///
    /// The time is nil if the timer is cleared.
    subscript(index: Int) -> (name: Bytes, time: Int64?) {
        let change = self.changes[index]
        return (self.names.slice(change.start, change.end), change.time)
    }

    mutating func append(
        _ name: Value,
        time: Int64?,
        by builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) {
        let start = self.names.count
        var reason: String?
        do { try ValueCodec.encodeKey(name, into: &self.names) } catch {
            reason = "the name must be a value that can be stored"
        }
        if name.has(.nil) { reason = "the name of a timer cannot be nil" }
        if self.names.count - start > ProcessLimits.timerNameBytes {
            reason = "the name of a timer must not exceed \(ProcessLimits.timerNameBytes) bytes"
        }
        if self.count >= ProcessLimits.timers {
            reason = "a single call cannot change more than \(ProcessLimits.timers) timers"
        }
        if let reason {
            self.names.truncate(to: start)
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        }
        self.changes.append((start, self.names.count, time))
        self.range = range
    }

    mutating func removeAll() {
        guard !self.changes.isEmpty else { return }
        self.names.removeAll()
        self.changes.removeAll(keepingCapacity: true)
    }
}

/// The named timers of one key.
///
/// The state store records only the times of a key's timers. The names are stored as a prefix of the key's state, so
/// that they are spilled, checkpointed and rescaled with it. The state of a key without named timers has no prefix.
///
/// | bytes      | field                                                                  |
/// | ---------- | ---------------------------------------------------------------------- |
/// | u8         | ``mark``, which is never the first byte of an encoded value            |
/// | i64        | the event time at which the state was written                          |
/// | u32        | the number of timers                                                   |
/// | each timer | i64 time, u32 length and encoding of the name, in the order of setting |
/// | –          | the state, or nothing if the key has none                              |
///
/// An entry with an empty name represents an unnamed timer that has the same time as a named one.
struct NamedTimers: ~Copyable {
    private struct Entry {
        let time: Int64
        let start: Int
        let end: Int

        var isNamed: Bool { self.end > self.start }
    }

    private static let mark: UInt8 = 0xF0

    /// The maximum size of the prefix that precedes the state.
    static let bytesLimit = 13 + ProcessLimits.namedTimers * (2 * 12 + ProcessLimits.timerNameBytes)

    private var entries: [Entry] = []
    private var names = ByteBuffer()
    private var encoding = ByteBuffer()

    /// Whether the key had named timers when it was loaded.
    private(set) var isStored = false

    /// The firing times of the timers that have been removed.
    ///
    /// After ``settle()``, this array contains only the times that must also be removed from the state store.
    private(set) var releasedTimes: [Int64] = []

    /// Loads the named timers from a key's stored value and returns the state that follows them.
    @inline(__always)
    mutating func load(_ stored: StoredState?) throws(ValueDecodingError) -> StoredState? {
        if self.isStored || self.names.count > 0 { self.reset() }
        guard let stored, stored.value.count > 0, stored.value[0] == Self.mark else { return stored }
        return try self.decode(stored.value)
    }

    private mutating func reset() {
        self.isStored = false
        self.entries.removeAll(keepingCapacity: true)
        self.releasedTimes.removeAll(keepingCapacity: true)
        self.names.removeAll()
    }

    private mutating func decode(_ bytes: Bytes) throws(ValueDecodingError) -> StoredState? {
        self.isStored = true
        var reader = StateReader(bytes, from: 1)
        let writtenAt = try Self.time(&reader)
        let count = try reader.number(UInt32.self)
        guard count <= 2 * ProcessLimits.namedTimers else { throw .impossible(offset: reader.offset) }
        for _ in 0..<count {
            let time = try Self.time(&reader)
            self.append(try reader.bytes(), at: time)
        }
        guard reader.remainingCount > 0 else { return nil }
        return StoredState(value: bytes.slice(reader.offset, bytes.count), writtenAt: writtenAt)
    }

    private static func time(_ reader: inout StateReader) throws(ValueDecodingError) -> Int64 {
        let time = try reader.number(Int64.self)
        guard (-SliceGrid.timeLimit...SliceGrid.timeLimit).contains(time) else {
            throw .impossible(offset: reader.offset)
        }
        return time
    }

    private mutating func append(_ name: Bytes?, at time: Int64) {
        let start = self.names.count
        if let name { self.names.append(name) }
        self.entries.append(Entry(time: time, start: start, end: self.names.count))
    }

    private func index(of name: Bytes) -> Int? {
        self.entries.firstIndex { Bytes.areEqual(self.names.slice($0.start, $0.end), name) }
    }

    var earliestTime: Int64? { self.entries.lazy.filter(\.isNamed).map(\.time).min() }

    func hasTimer(at time: Int64) -> Bool { self.entries.contains { $0.time == time && $0.isNamed } }

    /// Removes the first named timer set for the given time, and returns its name.
    ///
    /// The name is valid until the next call to `set`.
    mutating func take(at time: Int64) -> Bytes? {
        guard let index = self.entries.firstIndex(where: { $0.time == time && $0.isNamed }) else { return nil }
        let entry = self.entries.remove(at: index)
        self.releasedTimes.append(time)
        return self.names.slice(entry.start, entry.end)
    }

    mutating func clear(_ name: Bytes) {
        guard let index = self.index(of: name) else { return }
        self.releasedTimes.append(self.entries.remove(at: index).time)
    }

    /// Adds a timer whose name is not yet in use.
    ///
    /// `isTimeTaken` indicates whether the state store already had a timer for that time.
    mutating func set(_ name: Bytes, at time: Int64, isTimeTaken: Bool) {
        if isTimeTaken, !self.isListed(time) { self.append(nil, at: time) }
        self.append(name, at: time)
    }

    /// Tracks an unnamed timer if its firing time coincides with that of a current or removed named timer.
    mutating func noteUnnamed(at time: Int64) {
        guard self.isListed(time), !self.entries.contains(where: { $0.time == time && !$0.isNamed }) else { return }
        self.append(nil, at: time)
    }

    /// Adds a call's timers to the store, and applies its changes to the named timers.
    ///
    /// - Returns: The earliest time that was set, or the maximum value if none was.
    mutating func apply<Store: KeyedStateStore & ~Copyable>(
        _ times: [Int64],
        _ changes: borrowing NamedTimerChanges,
        setsTimers: Bool,
        of key: StateKey,
        in store: inout Store
    ) -> Int64 {
        var earliest: Int64 = .max
        for time in times where setsTimers {
            store.addTimer(at: time, of: key)
            self.noteUnnamed(at: time)
            earliest = min(earliest, time)
        }
        for index in 0..<changes.count {
            let (name, time) = changes[index]
            self.clear(name)
            guard let time, setsTimers else { continue }
            let count = store.timerCount(of: key)
            store.addTimer(at: time, of: key)
            self.set(name, at: time, isTimeTaken: store.timerCount(of: key) == count)
            earliest = min(earliest, time)
        }
        return earliest
    }

    /// Returns whether the state store's timer for the given time is tracked by an entry or by ``releasedTimes``.
    private func isListed(_ time: Int64) -> Bool {
        self.entries.contains { $0.time == time } || self.releasedTimes.contains(time)
    }

    /// Determines which firing times have no timers left, and drops the entries of unnamed timers that no longer
    /// coincide with a named timer.
    mutating func settle() {
        var keptCount = 0
        for index in self.releasedTimes.indices {
            let time = self.releasedTimes[index]
            guard !self.entries.contains(where: { $0.time == time }), !self.releasedTimes[..<keptCount].contains(time)
            else { continue }
            self.releasedTimes[keptCount] = time
            keptCount += 1
        }
        self.releasedTimes.removeLast(self.releasedTimes.count - keptCount)
        for index in self.entries.indices.reversed() where !self.entries[index].isNamed {
            if !self.hasTimer(at: self.entries[index].time) { self.entries.remove(at: index) }
        }
    }

    /// Throws if applying the changes would exceed the key's timer limits.
    ///
    /// `timerCount` is the key's number of timers before the changes.
    func checkLimit(_ changes: borrowing NamedTimerChanges, store timerCount: Int) throws(EvaluationError) {
        let count = self.entries.count(where: \.isNamed)
        if count + changes.count <= ProcessLimits.namedTimers, timerCount + changes.count <= ProcessLimits.timers {
            return
        }
        var names = Set(self.entries.filter(\.isNamed).map { self.names.slice($0.start, $0.end).array })
        for index in 0..<changes.count {
            let (name, time) = changes[index]
            if time == nil { names.remove(name.array) } else { names.insert(name.array) }
        }
        let times = Set(self.entries.map(\.time)).count - self.entries.count { !$0.isNamed }
        guard names.count > ProcessLimits.namedTimers || timerCount - times + names.count > ProcessLimits.timers else {
            return
        }
        let reason =
            "a key cannot have more than \(ProcessLimits.namedTimers) named timers, or \(ProcessLimits.timers) timers "
            + "in total"
        throw EvaluationError(.invalidArgument(operation: Builtin.setTimer.name, reason: reason), at: changes.range)
    }

    /// Encodes these timers together with the given state, or returns nil if there is nothing to store.
    mutating func encode(with state: StoredState?) -> StoredState? {
        self.encoding.removeAll(capacityLimit: ProcessLimits.stateBytes)
        // `:ttl` must not remove the names of timers that have not fired yet.
        var keptFrom = state?.writtenAt
        if !self.entries.isEmpty {
            self.encoding.append(Self.mark)
            self.encoding.append(littleEndian: state?.writtenAt ?? 0)
            self.encoding.append(littleEndian: UInt32(self.entries.count))
        }
        for entry in self.entries {
            keptFrom = max(keptFrom ?? entry.time, entry.time)
            self.encoding.append(littleEndian: entry.time)
            self.encoding.append(littleEndian: UInt32(entry.end - entry.start))
            self.encoding.append(self.names.slice(entry.start, entry.end))
        }
        if let state { self.encoding.append(state.value) }
        guard let keptFrom else { return nil }
        return StoredState(value: self.encoding.bytes, writtenAt: keptFrom)
    }
}
