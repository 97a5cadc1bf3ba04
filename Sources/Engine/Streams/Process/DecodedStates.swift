internal import MemoryShare

/// The large states that a `process` stage keeps decoded between calls.
///
/// The state store holds a placeholder for each, so that timers and expiry work as for any other state. All
/// placeholders are replaced before a checkpoint.
struct DecodedStates {
    /// The first byte of a placeholder, which starts neither an encoded value nor named timers.
    private static var mark: UInt8 { 0xF1 }

    /// The size of an encoding below which decoding it for each call is cheap.
    private static var minimumBytes: Int { 1 << 10 }

    /// The same for a state that is only read, which the next checkpoint must store again if it has been decoded.
    private static var minimumReadBytes: Int { 16 << 10 }

    /// The number of writes that repay the decoding, and the number of admissions to skip after a state had fewer.
    private static var profitableWriteCount: Int { 16 }
    private static var penalty: Int { 256 }

    /// The memory limit, which only a single state may exceed.
    private var limitBytes: Int = 0
    private let stateBytes: Int
    private(set) var byteCount: Int = 0
    private var states: [DecodedState?] = []
    private var freeNumbers: [Int] = []
    private var skipsLeft: Int = 0
    private var refusedBytes: Int = 0

    /// Creates a cache for a stage with the given memory for state.
    init(stateBytes: Int) {
        self.stateBytes = stateBytes
        self.resize(storeBytes: 0)
    }

    /// Sets the limit to a quarter of the memory for state, plus what the store leaves of its first half.
    ///
    /// The upper bound limits the pause before a checkpoint.
    mutating func resize(storeBytes: Int) {
        let stateBytes: Int = MemoryShare.scaled(self.stateBytes)
        self.limitBytes = min(stateBytes / 4 + max(stateBytes / 2 - storeBytes, 0), 512 << 20)
    }

    /// Whether the present states should make way for the store, or for the many states that have been refused.
    var isStale: Bool {
        self.refusedBytes > 16 * max(self.limitBytes, self.byteCount)
            || self.byteCount > self.limitBytes + self.limitBytes / 8 && self.states.count > self.freeNumbers.count + 1
    }

    var all: [DecodedState] { self.states.compactMap(\.self) }

    /// Returns the state for which the stored bytes are a placeholder.
    @inline(__always)
    func state(for stored: Bytes?) -> DecodedState? {
        guard let stored, stored.count == 5, stored[0] == Self.mark else { return nil }
        let number = Int(stored.littleEndian(UInt32.self, at: 1))
        return number < self.states.count ? self.states[number] : nil
    }

    /// Returns whether a state that has just been encoded is large, and has grown or has been copied.
    @inline(__always)
    static func isCandidate(_ written: Bytes, after stored: Bytes?, isCopy: Bool) -> Bool {
        written.count >= self.minimumBytes && (isCopy || written.count > stored?.count ?? .max)
            && (ValueCodec.Mark.list...ValueCodec.Mark.set).contains(written[0])
    }

    /// Returns whether a state that a call has only read is large.
    @inline(__always)
    static func isCandidate(read stored: Bytes) -> Bool {
        stored.count >= self.minimumReadBytes && (ValueCodec.Mark.list...ValueCodec.Mark.set).contains(stored[0])
    }

    /// Returns whether there is space for a candidate, and counts a refusal.
    mutating func accepts(byteCount: Int) -> Bool {
        guard self.skipsLeft == 0 else {
            self.skipsLeft -= 1
            return false
        }
        // A quarter of the memory is left for growth.
        if self.byteCount == 0 || self.byteCount + 8 * byteCount <= self.limitBytes / 4 * 3 { return true }
        self.refusedBytes += byteCount
        return false
    }

    /// Decodes a state and replaces its encoding with a placeholder.
    mutating func admit(_ written: inout ByteBuffer, of key: StateKey, using arena: inout Arena) {
        var name = ByteBuffer()
        key.append(to: &name)
        arena.reset()
        let number: Int = self.freeNumbers.last ?? self.states.count
        guard let value = try? ValueCodec.decode(written.bytes, in: &arena, text: .borrowed),
            let state = DecodedState(value, number: number, key: name.bytes.array, limitBytes: arena.limitBytes)
        else { return self.skipsLeft = Self.penalty }
        if self.freeNumbers.popLast() == nil { self.states.append(nil) }
        self.states[number] = state
        self.write(state.value, to: state, &written)
    }

    /// Commits a value that has been added to `state`, and leaves the bytes for the store in `written`.
    mutating func write(_ value: Value, to state: DecodedState, _ written: inout ByteBuffer) {
        state.commit(value)
        if self.mustEvict(state) {
            state.encode(into: &written)
            return self.remove(state)
        }
        written.removeAll()
        written.append(Self.mark)
        written.append(littleEndian: UInt32(state.number))
    }

    /// Counts the memory of a state after a call that has not replaced it.
    mutating func recount(_ state: DecodedState) { if self.mustEvict(state) { self.refusedBytes = .max / 2 } }

    private mutating func mustEvict(_ state: DecodedState) -> Bool {
        self.byteCount += state.byteCount - state.countedBytes
        state.countedBytes = state.byteCount
        guard state.isWorn || self.byteCount > max(self.limitBytes, state.countedBytes) else { return false }
        if state.writeCount < Self.profitableWriteCount { self.skipsLeft = Self.penalty }
        return true
    }

    mutating func remove(_ state: DecodedState) {
        self.byteCount -= state.countedBytes
        self.states[state.number] = nil
        self.freeNumbers.append(state.number)
        if self.byteCount == 0 { self.refusedBytes = 0 }
    }
}

extension ProcessStage where Store: ~Copyable {
    /// Applies a call's change to the decoded states, before the host's bytes are stored.
    @inline(__always)
    mutating func commitDecoded(_ state: DecodedState?, of key: StateKey, _ stored: Bytes?) {
        let isCopy: Bool = exchange(&self.machine.workspace.hasCopiedLargeMap, with: false)
        guard let state else {
            if self.machine.host.change == .set {
                let written: Bytes = self.machine.host.written.bytes
                guard DecodedStates.isCandidate(written, after: stored, isCopy: isCopy),
                    self.decoded.accepts(byteCount: written.count)
                else { return }
            } else {
                guard self.machine.host.change == .none, self.machine.host.hasDecodedKept, let stored,
                    DecodedStates.isCandidate(read: stored), self.decoded.accepts(byteCount: stored.count)
                else { return }
                self.machine.host.rewriteKept()
            }
            return self.decoded.admit(&self.machine.host.written, of: key, using: &self.machine.workspace.arena)
        }
        self.machine.host.decoded = nil
        switch (self.machine.host.change, self.machine.host.decodedValue) {
        case (.none, _): self.decoded.recount(state)
        case (.set, .some(let value)): self.decoded.write(value, to: state, &self.machine.host.written)
        default: self.decoded.remove(state)
        }
    }

    /// Replaces all placeholders in the store with their encoded states.
    mutating func storeDecoded() throws(EngineError) {
        var name = ByteBuffer()
        var encoding = ByteBuffer()
        for state in self.decoded.all {
            name.removeAll()
            for byte in state.key { name.append(byte) }
            var reader = StateReader(name.bytes)
            guard let key = try? StateKey(&reader) else { preconditionFailure("the stage has encoded this key") }
            try self.spilling { store throws(SpillError) in try store.fetch(key) }
            // The placeholder may have expired.
            if let stored = try self.load(key), self.decoded.state(for: stored.value) === state {
                state.encode(into: &encoding)
                if let whole = self.named.encode(with: StoredState(value: encoding.bytes, writtenAt: stored.writtenAt))
                {
                    self.store.setState(of: key, to: whole.value, writtenAt: whole.writtenAt)
                }
            }
            self.decoded.remove(state)
            try self.spilling { store throws(SpillError) in try store.relieve() }
        }
    }
}
