/// The pure decisions about the tables of a running capture: which it keeps, and which take a snapshot.
///
/// Every change of the list restarts the capture's job from its checkpoint.
struct TablePlanner {
    let readers: [Generation]

    /// The IDs of the readers for which a statement is waiting.
    let awaited: Set<String>

    /// The IDs of the readers that are being replaced, which may need a column that the database no longer has.
    let replaced: Set<String>

    /// The union of the columns that the readers need.
    let wanted: [CapturedRows]

    /// Returns a capture with the parts that its readers need, or nil if all of its tables need a snapshot.
    func planned(_ capture: Generation, at now: Int64) -> Generation? {
        guard let parts = capture.capture?.parts, var number = capture.nextTableNumber else { return nil }
        let needs = self.readers.flatMap { reader in
            (reader.capture?.parts ?? []).map {
                (reader: reader, need: $0, parts: capture.parts(serving: $0, of: reader))
            }
        }
        // A restart would repeat the snapshots that are being read.
        if needs.contains(where: { $0.parts.contains { $0.copy?.state == .reading } }) { return capture }
        let used = Set(needs.compactMap { $0.parts.last(where: \.isReady) })
        let unserved = needs.filter { !$0.parts.contains(where: \.isReady) }
        guard self.wanted.contains(where: { part in !unserved.contains { part.serves($0.need) } }) else { return nil }
        var next: [CapturedRows] = parts.filter(used.contains)
        let waiting: [CapturedRows] = unserved.filter { !self.replaced.contains($0.reader.id) }.map(\.need)
        let lasting: [Generation] = waiting.isEmpty ? [] : self.readers.filter { !self.replaced.contains($0.id) }
        let missing: [CapturedRows] = CapturePlanner.union(of: lasting).filter { waiting.contains(where: $0.serves) }
        for var part in missing {
            let failed: CapturedRows? = parts.last { $0.copy?.state == .failed && $0.isCompatible(with: part) }
            let isAwaited: Bool = unserved.contains { self.awaited.contains($0.reader.id) && part.serves($0.need) }
            if let failed, failed.serves(part), part.serves(failed), !isAwaited, now < failed.copy?.retryAt ?? 0 {
                next.append(failed)
                continue
            }
            let alias: String = part.table.replacing(".", with: "_") + "~\(number)"
            var copy = TableCopy(number: number, alias: alias, .reading, at: now)
            (copy.cause, copy.failureCount) = (failed?.copy?.cause, failed?.copy?.failureCount ?? 0)
            (part.copy, number) = (copy, number + 1)
            next.append(part)
        }
        var planned = capture
        planned.capture?.parts = next.sorted { $0.copy?.number ?? 0 < $1.copy?.number ?? 0 }
        planned.nextTableNumber = number
        return planned
    }
}

extension Generation {
    /// The time after which a snapshot that succeeded no longer lengthens the pause before the next one.
    static let calmMilliseconds: Int64 = 30_000

    /// Gives each table of this generation of a capture its own state, and keeps the names in its checkpoints.
    mutating func separateTables(as state: TableCopy.State, at now: Int64) {
        guard let use = self.capture, !use.hasSeparateTables else { return }
        for (index, alias) in use.aliases.enumerated() {
            self.capture?.parts[index].copy = TableCopy(number: index, alias: alias, state, at: now)
        }
        self.nextTableNumber = use.parts.count
    }

    /// Records what a checkpoint shows, and returns the parts whose snapshots have just failed.
    ///
    /// A state never returns to an earlier one, so a delayed report does no harm.
    mutating func record(_ report: TableReport, at now: Int64) -> [CapturedRows] {
        var failed: [CapturedRows] = []
        for (index, part) in (self.capture?.parts ?? []).enumerated() where report.generation == self.id {
            guard var copy = part.copy, copy.state != .failed, let failure = report.failures[copy.number],
                failure != nil || copy.state == .reading
            else { continue }
            let wasReady: Bool = copy.state == .ready
            if let failure {
                let isCalm: Bool = wasReady && now - copy.changedAt >= Self.calmMilliseconds
                (copy.cause, copy.failureCount) = (failure, isCalm ? 1 : min(copy.failureCount + 1, 20))
            }
            (copy.state, copy.changedAt) = (failure == nil ? .ready : .failed, now)
            self.capture?.parts[index].copy = copy
            if !wasReady, failure != nil, let changed = self.capture?.parts[index] { failed.append(changed) }
        }
        return failed
    }
}
