/// The large, growing states that a `process` stage keeps decoded between calls.
///
/// The state store holds a placeholder for each, so that timers and expiry work as for any other state. All
/// placeholders are replaced before a checkpoint.
struct DecodedStates {
    /// The first byte of a placeholder, which starts neither an encoded value nor named timers.
    private static var mark: UInt8 { 0xF1 }

    /// The size of an encoding below which decoding it for each call is cheap.
    private static var minimumBytes: Int { 1 << 10 }

    /// The number of writes that repay the decoding, and the number of admissions to skip after a state had fewer.
    private static var profitableWriteCount: Int { 16 }
    private static var penalty: Int { 256 }

    /// The memory limit, which only a single state may exceed.
    private let limitBytes: Int
    private(set) var byteCount: Int = 0
    private var states: [DecodedState?] = []
    private var freeNumbers: [Int] = []
    private var skipsLeft: Int = 0
    private var refusedBytes: Int = 0

    /// Creates a cache for a stage with the given memory for state.
    ///
    /// The upper bound limits the pause before a checkpoint.
    init(stateBytes: Int) { self.limitBytes = min(stateBytes / 4, 512 << 20) }

    /// Whether so many states have been refused that the present ones should make way.
    var isStale: Bool { self.refusedBytes > 16 * max(self.limitBytes, self.byteCount) }

    var all: [DecodedState] { self.states.compactMap(\.self) }

    /// Returns the state for which the stored bytes are a placeholder.
    @inline(__always)
    func state(for stored: Bytes?) -> DecodedState? {
        guard let stored, stored.count == 5, stored[0] == Self.mark else { return nil }
        let number = Int(stored.littleEndian(UInt32.self, at: 1))
        return number < self.states.count ? self.states[number] : nil
    }

    /// Returns whether a state that has just been encoded is large and growing.
    @inline(__always)
    static func isCandidate(_ written: Bytes, after stored: Bytes?) -> Bool {
        written.count >= self.minimumBytes && written.count > stored?.count ?? .max
            && (ValueCodec.Mark.list...ValueCodec.Mark.set).contains(written[0])
    }

    /// Decodes a state and replaces its encoding with a placeholder, if there is space for it.
    mutating func admit(_ written: inout ByteBuffer, of key: StateKey, using arena: inout Arena) {
        guard self.skipsLeft == 0 else { return self.skipsLeft -= 1 }
        // Half of the memory is left for growth.
        guard self.byteCount == 0 || self.byteCount + 8 * written.count <= self.limitBytes / 2 else {
            return self.refusedBytes += written.count
        }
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
        state.value = value
        state.writeCount += 1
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
        guard let state else {
            if self.machine.host.change == .set,
                DecodedStates.isCandidate(self.machine.host.written.bytes, after: stored)
            {
                self.decoded.admit(&self.machine.host.written, of: key, using: &self.machine.workspace.arena)
            }
            return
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
