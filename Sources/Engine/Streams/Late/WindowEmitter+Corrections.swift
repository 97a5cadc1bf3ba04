internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The comparison of a window's corrected result with the one that has been written.
extension WindowEmitter {
    private struct Written: Hashable {
        let key: [UInt8]?
        let value: [UInt8]?
    }

    /// Writes what has changed between two states of a key, of which the first is nil if the window had no result.
    ///
    /// - Returns: The reason why the change cannot be written, in which case the caller must discard the output.
    mutating func correct(
        _ key: StateKey,
        from old: SliceBox?,
        to new: SliceBox,
        in window: FiredWindow,
        for consumers: ResultConsumers.Kind,
        isRevised: Bool
    ) throws(EngineError) -> LateRefusal? {
        let mark: Mark = self.mark
        self.machine.host.correction = WindowHost.Correction()
        defer { self.machine.host.correction = nil }
        if let old {
            self.machine.notes?.isMuted = true
            defer { self.machine.notes?.isMuted = false }
            try self.reduce(key, of: old, in: FiredWindow(start: window.start, end: window.end, pane: window.pane - 1))
        }
        let before: [Written] = self.written(since: mark)
        self.discard(since: mark)
        self.machine.host.correction?.isRehearsal = false
        if !before.isEmpty { self.machine.host.correction?.pane = window.pane }
        try self.reduce(key, of: new, in: window)
        let after: [Written] = self.written(since: mark)
        guard !before.isEmpty else { return nil }
        guard after != before else {
            self.discardResults(since: mark)
            return nil
        }
        guard consumers != .stage else { return .aggregated }
        if isRevised || self.machine.host.correction?.hasReadPane == true { return nil }
        guard consumers != .appending else { return .appended }
        let keys = Set(after.map(\.key))
        return keys.count == after.count && before.count <= after.count && keys.isSuperset(of: before.map(\.key))
            ? nil : .retracted
    }

    /// Writes a result again without its alerts, so that it replaces the correction of an earlier window.
    mutating func repeatResult(_ key: StateKey, of states: SliceBox, in window: FiredWindow) throws(EngineError) {
        let alertCount: Int = self.machine.host.alerts.count
        self.machine.host.correction = WindowHost.Correction(pane: max(window.pane, 1))
        self.machine.notes?.isMuted = true
        defer {
            self.machine.host.correction = nil
            self.machine.notes?.isMuted = false
        }
        try self.reduce(key, of: states, in: window)
        self.machine.host.alerts.truncate(to: alertCount)
    }

    private mutating func reduce(_ key: StateKey, of box: SliceBox, in window: FiredWindow) throws(EngineError) {
        let states = unsafe box.table.states(of: key.words, longKey: key.longKey)
        let row = unsafe KeyedRow(key: key.words, longKey: key.longKey, payload: UnsafeRawPointer(states))
        try self.reduce(row, of: box.table, in: window)
    }

    private func written(since mark: Mark) -> [Written] {
        if let emitted = self.machine.host.emitted {
            return (mark.emittedCount..<emitted.count).map { Written(key: nil, value: emitted.record($0).array) }
        }
        let output: OutputBlock = self.machine.host.output
        return (mark.outputCount..<output.count).map { index in
            unsafe output.withRecord(index) { key, value, _ in
                unsafe Written(key: key.map { unsafe Array($0) }, value: value.map { unsafe Array($0) })
            }
        }
    }
}
