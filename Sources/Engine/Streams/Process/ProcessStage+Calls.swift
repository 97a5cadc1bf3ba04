internal import WireFormat
internal import CKernels
internal import ConnectorKit
internal import FluentSyntax

/// Calls `on-event` and `on-timer`, and applies their changes to the key's state and timers.
extension ProcessStage where Store: ~Copyable {
    /// Calls `on-event` for a record.
    ///
    /// - Returns: False if a timer fired instead, in which case the record must be processed again.
    mutating func process(
        _ record: Bytes,
        _ metadata: Bytes?,
        at time: Int64,
        of key: StateKey,
        _ onEvent: FunctionIndex
    ) throws(EngineError) -> Bool {
        let stored = try self.load(key)
        if self.named.isStored, try self.fireOverdue(before: time, of: key, stored) { return false }
        self.overdueCount = 0
        self.machine.host.metadata = metadata
        try self.call(for: key, stored, at: time, cause: .record, record: record) { machine throws(EvaluationError) in
            let event = try Self.decode(record, in: &machine.workspace.arena)
            _ = try machine.call(onEvent, event)
        }
        return true
    }

    /// The number of keys up to which their states are assumed to be in the processor's cache.
    private static var cachedKeysLimit: Int { 2_048 }

    /// Looks up the keys of the next rows in short loops, in which the cache misses overlap.
    mutating func prefetchStates(of batch: RecordBatch, from start: Int) {
        guard self.store.keyCount > Self.cachedKeysLimit else { return self.joining.prefetchedOffset = .max }
        for pass in 0..<3 {
            var offset: Int = start
            for _ in 0..<16 where offset < batch.count {
                let row = unsafe RecordRow(batch.base + offset)
                let key = unsafe StateKey(KeyWords(a: row.a, b: row.b), longKey: row.keyBytes > 0 ? row.key : nil)
                offset += row.size
                if pass == 0 {
                    self.store.prefetch(key)
                } else if pass == 1 {
                    self.store.prefetchEntry(of: key)
                } else if let state = self.store.state(of: key)?.value {
                    for line in 0...min(state.count / 64 + 1, 3) { unsafe weir_prefetch(state.start + 64 * line) }
                }
            }
            self.joining.prefetchedOffset = offset
        }
    }

    /// Fires the key's earliest named timer if the timer is overdue relative to the record's event time.
    ///
    /// The watermark advances only between batches, so the record could otherwise reschedule or clear a timer that is
    /// already due.
    private mutating func fireOverdue(
        before time: Int64,
        of key: StateKey,
        _ stored: StoredState?
    ) throws(EngineError) -> Bool {
        guard let due = self.named.earliestTime, time - due > self.settings.disorder,
            self.overdueCount < ProcessLimits.timers
        else { return false }
        self.overdueCount += 1
        try self.callTimer(at: due, of: key, stored)
        return true
    }

    /// Fires one of the key's timers for the given time.
    ///
    /// Any other timers for that time remain in the state store.
    mutating func fire(_ timer: KeyedTimer) throws(EngineError) {
        let stored = try self.load(timer.key)
        let isNamed = self.named.isStored && self.named.hasTimer(at: timer.time)
        try self.callTimer(at: timer.time, of: timer.key, stored)
        if !isNamed { self.store.removeTimer(timer) }
    }

    private mutating func callTimer(at time: Int64, of key: StateKey, _ stored: StoredState?) throws(EngineError) {
        let name: Bytes? = self.named.take(at: time)
        try self.callTimer(named: name, .eventTimer, at: time, of: key, stored)
    }

    /// Calls `on-timer` with the given event time.
    mutating func callTimer(
        named name: Bytes?,
        _ cause: ProcessHost.Cause,
        at time: Int64,
        of key: StateKey,
        _ stored: StoredState?
    ) throws(EngineError) {
        guard case .process(_, let onTimer, _) = self.operation else { return }
        let due: Int64 = if case .clockTimer(let due) = cause { due } else { time }
        if onTimer != nil {
            self.firingCount += 1
        } else {
            self.machine.workspace.limits.warnings?.report(.unhandledTimer) {
                "a restored timer was discarded, because its process no longer has an on-timer"
            }
        }
        self.machine.host.metadata = nil
        try self.call(for: key, stored, at: time, cause: cause, record: nil) { machine throws(EvaluationError) in
            guard let onTimer else { return }
            var value = Value.nil
            if let name { value = try Self.decode(name, in: &machine.workspace.arena) }
            _ = try machine.call(onTimer, Value(due), value)
        }
    }

    static func decode(_ bytes: Bytes, in arena: inout Arena) throws(EvaluationError) -> Value {
        do {
            return try ValueCodec.decode(bytes, in: &arena, text: .borrowed)
        } catch {
            throw EvaluationError(.host(message: "cannot decode a record: \(error)"), at: SourceRange(start: 0, end: 0))
        }
    }

    /// Loads a key's named timers and returns its user state.
    @inline(__always)
    mutating func load(_ key: StateKey) throws(EngineError) -> StoredState? {
        do {
            return try self.named.load(self.store.state(of: key))
        } catch {
            throw .corrupt("cannot decode the named timers of a key: \(error)")
        }
    }

    private mutating func call(
        for key: StateKey,
        _ stored: StoredState?,
        at time: Int64,
        cause: ProcessHost.Cause,
        record: Bytes?,
        _ body: (inout Machine<ProcessHost>) throws(EvaluationError) -> Void
    ) throws(EngineError) {
        guard case .process(_, let onTimer, let timeToLive) = self.operation else { return }
        let isAlive = timeToLive.map { ttl in stored.map { time < $0.writtenAt + ttl } ?? false } ?? true
        self.machine.beginRecord()
        self.machine.host.begin(
            key,
            keyEncoding: self.encoding(of: key),
            at: time,
            cause: cause,
            state: isAlive ? stored?.value : nil,
            timersLeft: onTimer == nil ? 0 : ProcessLimits.timers - self.store.timerCount(of: key)
        )
        let decoded = self.decoded.state(for: stored?.value)
        if isAlive, let decoded { self.machine.host.decoded = decoded }
        let mark = (emitted: self.emitted.count, alerts: self.alerts.count)
        do throws(EvaluationError) {
            try body(&self.machine)
            if !self.machine.host.namedChanges.isEmpty {
                try self.named.checkLimit(
                    self.machine.host.namedChanges,
                    store: self.store.timerCount(of: key) + self.machine.host.timers.count
                )
            }
        } catch {
            try self.reject(key, error, mark, at: time, record.map { [$0] } ?? [])
            // A named timer counts as fired even if its handler failed.
            self.machine.host.discardChanges()
        }
        if self.machine.host.usesClockTimers, let error = try self.commitClockTimers(of: key, at: time) {
            try self.reject(key, error, mark, at: time, record.map { [$0] } ?? [])
            self.machine.host.discardChanges()
        }
        // A state that is only decoded keeps the time from which it expires.
        let writtenAt: Int64 =
            self.machine.host.change == .none ? stored?.writtenAt ?? time : max(stored?.writtenAt ?? time, time)
        self.commitDecoded(decoded, of: key, stored?.value)
        let setsTimers = !self.machine.host.discardsTimers
        guard !self.named.isStored, self.machine.host.namedChanges.isEmpty else {
            return self.commitNamed(key, stored, writtenAt: writtenAt, setsTimers: setsTimers)
        }
        switch self.machine.host.change {
        case .none: break
        case .removed: if stored != nil { self.store.removeState(of: key) }
        case .set: self.store.setState(of: key, to: self.machine.host.written.bytes, writtenAt: writtenAt)
        }
        guard setsTimers else { return }
        for timer in self.machine.host.timers {
            self.store.addTimer(at: timer, of: key)
            if timer <= self.watermark { self.hasDueTimer = true }
        }
    }

    /// Applies a call's changes to a key that has named timers or is setting one.
    private mutating func commitNamed(_ key: StateKey, _ stored: StoredState?, writtenAt: Int64, setsTimers: Bool) {
        let earliest: Int64 = self.named.apply(
            self.machine.host.timers,
            self.machine.host.namedChanges,
            setsTimers: setsTimers,
            of: key,
            in: &self.store
        )
        if earliest != .max, earliest <= self.watermark { self.hasDueTimer = true }
        let state: StoredState? =
            switch self.machine.host.change {
            case .none: stored
            case .removed: nil
            case .set: StoredState(value: self.machine.host.written.bytes, writtenAt: writtenAt)
            }
        self.named.settle()
        if let encoded = self.named.encode(with: state) {
            self.store.setState(of: key, to: encoded.value, writtenAt: encoded.writtenAt)
        } else {
            self.store.removeState(of: key)
        }
        // The key's bytes may be owned by the store, which frees them when the key's last timer is removed.
        for time in self.named.releasedTimes { self.store.removeTimer(at: time, of: key) }
    }
}
