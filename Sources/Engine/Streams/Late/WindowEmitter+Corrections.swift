internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The comparison of a window's corrected result with the one that has been written.
extension WindowEmitter {
    private struct Written: Hashable {
        let key: [UInt8]?
        let value: [UInt8]?
    }

    /// The values that one consumer receives for a late record's window.
    private struct Change {
        let before: [Written]
        let after: [Written]
        /// What it would receive for the new state if that were the first result.
        let unmarked: [Written]
    }

    enum Outcome {
        /// The change has been written, and has replaced the row of the consumers with these indices.
        case written(tables: [Int])
        /// The change cannot be written, and the caller must discard the output.
        case refused(LateRefusal)
    }

    /// Writes what has changed between two states of a key, of which the first is nil if the window had no result.
    mutating func correct(
        _ key: StateKey,
        from old: SliceBox?,
        to new: SliceBox,
        in window: FiredWindow,
        for consumers: [ResultConsumer],
        isRevised: Bool
    ) throws(EngineError) -> Outcome {
        let mark: Mark = self.mark
        defer { self.machine.host.correction = nil }
        var (unmarked, before): ([[Written]], [[Written]]) = (consumers.map { _ in [] }, consumers.map { _ in [] })
        if let old {
            unmarked = try self.rehearse(key, of: new, in: window, pane: 0, for: consumers)
            before = try self.rehearse(key, of: old, in: window, pane: window.pane - 1, for: consumers)
        }
        let replaces: Bool = before.contains { !$0.isEmpty }
        let raised: [SourceRange] = self.machine.host.correction?.raised ?? []
        self.machine.host.correction = .init(isRehearsal: false, pane: replaces ? window.pane : 0, raised: raised)
        try self.reduce(key, of: new, in: window)
        let after: [[Written]] = self.received(since: mark, by: consumers)
        if replaces, after == before {
            self.discardResults(since: mark)
            return .written(tables: [])
        }
        var tables: [Int] = []
        for (index, consumer) in consumers.enumerated() {
            let kind: ResultConsumer.Kind = try consumer.kind()
            let change = Change(before: before[index], after: after[index], unmarked: unmarked[index])
            if let refusal = Self.refusal(of: change, by: kind, isRevised: isRevised) { return .refused(refusal) }
            if kind == .keyed, !change.after.isEmpty { tables.append(index) }
        }
        return .written(tables: tables)
    }

    private static func refusal(of change: Change, by kind: ResultConsumer.Kind, isRevised: Bool) -> LateRefusal? {
        guard !change.before.isEmpty else { return nil }
        guard kind != .stage else { return .aggregated }
        guard !isRevised else { return nil }
        guard change.unmarked.count >= change.before.count else { return .retracted }
        // The values show their pane, so their readers can tell a correction from a first result.
        guard change.unmarked == change.after else { return nil }
        guard kind != .appending else { return .appended }
        let keys = Set(change.after.map(\.key))
        return keys.count == change.after.count && keys.isSuperset(of: change.before.map(\.key)) ? nil : .retracted
    }

    /// Returns what each consumer receives for a state, without writing anything.
    private mutating func rehearse(
        _ key: StateKey,
        of states: SliceBox,
        in window: FiredWindow,
        pane: Int64,
        for consumers: [ResultConsumer]
    ) throws(EngineError) -> [[Written]] {
        let mark: Mark = self.mark
        self.machine.host.correction = WindowHost.Correction()
        self.machine.notes?.isMuted = true
        defer {
            self.machine.notes?.isMuted = false
            self.discard(since: mark)
        }
        try self.reduce(key, of: states, in: FiredWindow(start: window.start, end: window.end, pane: pane))
        return self.received(since: mark, by: consumers)
    }

    /// Writes a result again to one table and without its alerts, so that it replaces that of an earlier window.
    ///
    /// - Returns: False, without writing anything, if the result does not reach the table.
    mutating func repeatResult(
        _ key: StateKey,
        of states: SliceBox,
        in window: FiredWindow,
        for table: ResultConsumer
    ) throws(EngineError) -> Bool {
        defer { self.machine.host.correction = nil }
        guard try !self.rehearse(key, of: states, in: window, pane: window.pane, for: [table])[0].isEmpty else {
            return false
        }
        let alertCount: Int = self.machine.host.alerts.count
        self.machine.host.correction = WindowHost.Correction()
        self.machine.notes?.isMuted = true
        self.machine.host.emitted?.edge = Int32(table.edge)
        defer {
            self.machine.notes?.isMuted = false
            self.machine.host.emitted?.edge = -1
        }
        try self.reduce(key, of: states, in: window)
        self.machine.host.alerts.truncate(to: alertCount)
        return true
    }

    private mutating func reduce(_ key: StateKey, of box: SliceBox, in window: FiredWindow) throws(EngineError) {
        let states = unsafe box.table.states(of: key.words, longKey: key.longKey)
        let row = unsafe KeyedRow(key: key.words, longKey: key.longKey, payload: UnsafeRawPointer(states))
        try self.reduce(row, of: box.table, in: window)
    }

    private func received(since mark: Mark, by consumers: [ResultConsumer]) -> [[Written]] {
        guard let emitted = self.machine.host.emitted else { return [self.written(since: mark)] }
        let notes: FunctionNotes? = self.machine.notes
        return consumers.map { consumer in
            consumer.preview(emitted, from: mark.emittedCount, notes: notes).map { Written(key: nil, value: $0) }
        }
    }

    private func written(since mark: Mark) -> [Written] {
        let output: OutputBlock = self.machine.host.output
        return (mark.outputCount..<output.count).map { index in
            unsafe output.withRecord(index) { key, value, _ in
                unsafe Written(key: key.map { unsafe Array($0) }, value: value.map { unsafe Array($0) })
            }
        }
    }
}
