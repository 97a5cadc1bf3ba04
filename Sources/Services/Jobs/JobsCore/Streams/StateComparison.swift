internal import JobPlan
package import Pieces

/// The decision whether a program can resume from a checkpoint, and which of its state is then lost.
package struct StateComparison {
    /// The state that a checkpoint has, or that a program expects.
    package struct Side {
        let job: String

        let signatures: StateSignatures
        var operators: [String: String] { self.signatures.shapes }
        let parallelism: Int
        package var fingerprints: [String: [String: UInt64]]?

        /// The IDs of the records in flight between stages.
        package var channelIDs: Set<String> = []

        /// The operators for which a checkpoint has pieces of state.
        package var ownerIDs: Set<String> = []

        /// The operators whose pieces have entries, such as open windows.
        package var occupiedIDs: Set<String> = []
        package var hasDiscardedState = false
        package var isQuery: Bool = false

        /// The windows that have gained an aggregate, and may still have nulls in its place.
        package var operatorsWithGaps: Set<String> = []

        /// Whether operators are added and removed together with tables that take their own snapshots.
        package var hasSeparateTables = false

        package init(_ job: String, _ signatures: StateSignatures, parallelism: Int) {
            (self.job, self.signatures, self.parallelism) = (job, signatures, parallelism)
        }
    }

    private let number: Int64
    private let stored: Side
    private let program: Side
    private let allowsDrop: Bool
    private let keepsState: Bool

    /// The signatures of the stored operators after their conversion, or none if their state is dropped as a whole.
    private let usable: [String: String]

    /// The operators whose state the program cannot read.
    package let lost: Set<String>

    /// The windows whose state is converted to other aggregates.
    package let changes: [String: AggregateChange]

    package init(_ number: Int64, _ stored: Side, with program: Side, allowsDrop: Bool, keepsState: Bool = false) {
        (self.number, self.stored, self.program, self.allowsDrop) = (number, stored, program, allowsDrop)
        self.keepsState = keepsState
        let isDropped = allowsDrop && stored.hasDiscardedState || stored.job != program.job
        let converted: [String: String] = stored.signatures.shapes(convertedFor: program.signatures)
        self.changes = isDropped ? [:] : stored.signatures.changes(to: program.signatures)
        self.usable = isDropped ? [:] : converted
        self.lost = Set(converted.filter { isDropped || program.operators[$0.key] != $0.value }.keys)
    }

    /// Returns the reason why the program must not resume, if there is one.
    ///
    /// `snapshotAdvice` is the way to read a database again, or nil unless the job has read the snapshot of one.
    package func refusal(snapshotAdvice: String?, channelsPrefix: String) -> (message: String, needsSnapshot: Bool)? {
        guard self.stored.job == self.program.job || self.allowsDrop else {
            let owner = "the state directory belongs to the job \(self.stored.job), not to \(self.program.job)"
            return (owner + "; choose another --state", false)
        }
        if let message = snapshotAdvice.flatMap(self.snapshotMismatch) { return (message, true) }
        return (self.operatorMismatch ?? self.channelMismatch(prefix: channelsPrefix) ?? self.mixture).map {
            ($0, false)
        }
    }

    /// A warning if the restored state of a view was computed with different definitions.
    package var viewWarning: String? {
        let changed: String? = self.changedDefinitions(of: self.stored.ownerIDs) { id, hasOtherAggregates in
            self.difference(of: id, hasOtherAggregates).all
        }
        let texts: [String] = [changed, self.addedOperators].compactMap(\.self)
        return texts.isEmpty ? nil : texts.joined(separator: "; ")
    }

    /// The reason why the results would combine values of different meanings, or lack earlier input.
    private var mixture: String? {
        guard !self.keepsState else { return nil }
        let changed: String? = self.changedDefinitions(of: self.stored.occupiedIDs) { id, hasOtherAggregates in
            self.difference(of: id, hasOtherAggregates).incompatible
        }
        let added: String? = self.program.isQuery && !self.allowsDrop ? self.addedOperators : nil
        return (changed ?? added ?? self.aggregatedGaps.first ?? self.filteredGaps.first).map {
            "cannot resume: \($0); undo the change, pass --keep-state to accept that, or start again with "
                + "--from-start, after removing the state directory or cancelling the job"
        }
    }

    private func difference(of id: String, _ hasOtherAggregates: Bool) -> DefinitionChanges {
        let (before, now) = (self.stored.fingerprints ?? [:], self.program.fingerprints ?? [:])
        return DefinitionChanges(of: id, from: before, to: now, hasOtherAggregates: hasOtherAggregates)
    }

    private var aggregatedGaps: [String] {
        let isExtended: Bool = self.program.operators.keys.contains { self.stored.operators[$0] == nil }
        return self.stored.operatorsWithGaps.subtracting(self.lost).sorted().compactMap { id in
            guard isExtended, self.program.signatures.aggregates[id]?.feedsAggregate == true else { return nil }
            return
                "\(id) has gained an aggregate earlier, and a new operator aggregates its results, so those would be "
                + "partial for any window that was open at that change and is still open"
        }
    }

    private var filteredGaps: [String] {
        self.stored.occupiedIDs.sorted().compactMap { id in
            self.changes[id]?.filtered.first.map {
                "\(id) gains \($0), which is null in its open windows, so the filter on that value would drop them"
            }
        }
    }

    /// A description of the windows whose aggregates have changed, if there are any.
    package var note: String? {
        let texts: [String] = self.changes.compactMapValues(\.effect).sorted { $0.key < $1.key }.map { "\($0) \($1)" }
        return texts.isEmpty ? nil : "after checkpoint \(self.number), " + texts.joined(separator: "; ")
    }

    /// A predicate about a stream whose program may have changed in a way that is accepted, such as a filter.
    package var programNote: String? {
        let kept: [String] = self.stored.ownerIDs.subtracting(self.lost).filter { self.stored.operators[$0] != nil }
        let (before, now) = (self.stored.fingerprints ?? [:], self.program.fingerprints ?? [:])
        let owner: String = CodeFingerprint.owner(CodeFingerprint.program)
        guard !kept.isEmpty, now[owner] != nil else { return nil }
        guard before[owner] != nil else {
            return "resumes from checkpoint \(self.number) of an earlier release, so some changes of its program since "
                + "then cannot be detected"
        }
        let hasChanged: Bool = now[owner]?.contains { name, hash in before[owner]?[name] ?? hash != hash } == true
        guard hasChanged || kept.contains(where: { Self.hasOtherSelection($0, from: before, to: now) }) else {
            guard kept.contains(where: { self.difference(of: $0, false).all.contains(CodeFingerprint.lookupRows) })
            else { return nil }
            return
                "resumes after a lookup table changed, and its state has the records before checkpoint \(self.number) "
                + "with the earlier rows"
        }
        return "resumes with a changed program, and its state has the records before checkpoint \(self.number) as the "
            + "earlier program processed them"
    }

    /// Returns whether the sources or filters before an operator have changed.
    package static func hasOtherSelection(
        _ id: String,
        from stored: [String: [String: UInt64]],
        to program: [String: [String: UInt64]]
    ) -> Bool {
        stored[CodeFingerprint.selection(id)].map { $0 != program[CodeFingerprint.selection(id)] } ?? false
    }

    /// The maximum number of changed definitions that a message names.
    private static let changeLimit = 5

    /// Returns the names of changed definitions as the subject of a sentence.
    package static func list(_ names: Set<String>) -> String {
        let rest: String = names.count > self.changeLimit ? " and \(names.count - self.changeLimit) more" : ""
        return names.sorted().prefix(self.changeLimit).joined(separator: ", ") + rest
    }

    private func changedDefinitions(
        of ids: Set<String>,
        names changed: (_ id: String, _ hasOtherAggregates: Bool) -> Set<String>
    ) -> String? {
        guard self.stored.fingerprints != nil else { return nil }
        let found = ids.subtracting(self.lost).sorted().map { ($0, changed($0, self.changes[$0] != nil)) }
            .filter { !$0.1.isEmpty }
        guard !found.isEmpty else { return nil }
        return "\(Self.list(Set(found.flatMap(\.1)))) changed since checkpoint \(self.number), so the stored state of "
            + "\(found.map(\.0).joined(separator: ", ")) mixes keys or values from the old and new programs"
    }

    /// A description of the state that a query has and the checkpoint lacks.
    private var addedOperators: String? {
        guard !self.program.hasSeparateTables else { return nil }
        let added = self.program.operators.keys.filter { self.stored.operators[$0] == nil }.sorted()
        // A checkpoint with operators but no fingerprints may come from a version that did not list sink stages as
        // operators.
        guard !added.isEmpty, self.stored.fingerprints != nil || self.stored.operators.isEmpty
        else { return nil }
        return "checkpoint \(self.number) has no state for \(added.joined(separator: ", ")), so the new results "
            + "reflect only later input"
    }

    /// Returns a reason if the in-flight records of an unaligned checkpoint cannot be restored into the current job.
    private func channelMismatch(prefix: String) -> String? {
        let channels = self.stored.channelIDs
        guard !channels.isEmpty else { return nil }
        let isFed = { (id: String) in channels.contains { $0.hasSuffix("/" + id) } }
        let reason: String
        if self.stored.parallelism != self.program.parallelism {
            reason =
                "can only be restored at its original parallelism, \(self.stored.parallelism), not at "
                + "\(self.program.parallelism): resume with --parallelism \(self.stored.parallelism)"
        } else if !self.allowsDrop, let lost = channels.subtracting(self.program.channelIDs).sorted().first {
            reason =
                "holds records for a stage that the program no longer has "
                + "(\(lost.dropFirst(prefix.count))): undo the change, or drop them with "
                + "'weir run --allow-drop'"
        } else if let id = self.changes.keys.sorted().first(where: isFed) {
            reason = "holds records with the earlier aggregates of \(id): resume the earlier program, and then stop it"
        } else {
            return nil
        }
        return
            "checkpoint \(self.number) is unaligned (it includes records in flight between stages) and \(reason); "
            + "stopping a stream with SIGTERM writes a savepoint, which allows changes and rescaling"
    }

    /// Returns a reason if an operator would start empty after the snapshot of a database, which is read only once.
    private func snapshotMismatch(advice: String) -> String? {
        let empty = self.program.operators.filter { self.usable[$0.key] != $0.value }.keys.sorted().filter {
            !self.program.hasSeparateTables || self.stored.operators[$0] != nil
        }
        guard !empty.isEmpty else { return nil }
        let list =
            StateChanges.text(from: self.usable, to: self.program.operators)
            ?? "there is no state for \(empty.joined(separator: ", "))"
        return "the program is incompatible with its stored state: \(list); new state would lack the rows that the job "
            + "has already read from the database, so undo the change (if a column was altered, declare the earlier "
            + "columns in CREATE TABLE), or \(advice)"
    }

    private var operatorMismatch: String? {
        guard !self.allowsDrop, !self.program.hasSeparateTables,
            let list = StateChanges.text(from: self.usable, to: self.program.operators)
        else { return nil }
        let isOld: Bool = self.lost.contains {
            self.program.signatures.aggregates[$0] != nil && self.stored.signatures.aggregates[$0] == nil
        }
        let upgrade = "; to change only aggregates, first resume the unchanged program with this release on all nodes"
        let hint: String = self.stored.signatures.refusalHint(for: self.program.signatures)
        return "the program is incompatible with its stored state: \(list)\(hint); undo the change, start again "
            + "without the stored state, or drop that state with 'weir run --allow-drop'" + (isOld ? upgrade : "")
    }
}
