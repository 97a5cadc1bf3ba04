internal import Columns
internal import CoreTypes

/// The pure decisions about one capture: which columns it stores, and when it takes a new snapshot.
///
/// Source: docs/decisions/0182-views-share-one-capture-of-a-database.md
package struct CapturePlanner {
    /// A failure of a capture's job, or a change that it could not follow.
    package struct Trouble: Hashable, Sendable {
        let generation: String
        let cause: String
        let needsSnapshot: Bool

        package init(of generation: String, cause: String, needsSnapshot: Bool) {
            (self.generation, self.cause, self.needsSnapshot) = (generation, cause, needsSnapshot)
        }
    }

    /// A function that writes the script of a capture with the given freshness in milliseconds.
    package typealias Script = (CaptureUse, _ freshness: Int64) -> String

    private static let freshnessMinimum: Int64 = 100

    private let key: ObjectKey
    private let script: Script
    private let readers: [Generation]

    /// The IDs of the readers that cannot start before a snapshot.
    private let awaited: Set<String>
    private var isAwaited: Bool { !self.awaited.isEmpty }

    /// The IDs of the readers whose successors also read this capture.
    private let replaced: Set<String>

    /// The union of the columns that the readers need.
    private let wanted: CaptureUse

    package init(_ name: String, in catalog: CatalogState, isFailing: Bool = false, script: @escaping Script) {
        let usable = catalog.readers(ofCapture: name).filter { $0.generation.exclusion == nil }
        // A generation that is being replaced may need the very column whose loss has stopped the capture.
        let isStopped: Bool = isFailing || catalog[.relation(name)]?.current?.snapshotCause != nil
        let replaced: Set<String> = Set(
            usable.compactMap { view, generation in generation.id == view.pending?.id ? view.current?.id : nil }
        )
        let readers = usable.filter { !isStopped || !replaced.contains($0.generation.id) }
        self.replaced = replaced
        (self.key, self.script, self.readers) = (.relation(name), script, readers.map(\.generation))
        self.awaited = Set(
            readers.filter { $0.view.pending?.id == $0.generation.id && catalog.waitsForCapture($0.generation) }
                .map(\.generation.id)
        )
        self.wanted = CaptureUse(name: name, parts: Self.union(of: self.readers))
    }

    /// Returns the columns that some readers need, with the options of the newest reader of each table.
    static func union(of readers: [Generation]) -> [CapturedRows] {
        var parts: [CapturedRows] = []
        for var need in readers.flatMap({ $0.capture?.parts ?? [] }) {
            if let index = parts.firstIndex(where: { $0.isCompatible(with: need) }) {
                let known = parts.remove(at: index).fields
                need.fields = known + need.fields.filter { new in !known.contains { $0.name == new.name } }
            }
            parts.append(need)
        }
        return parts
    }

    /// Makes the next change to the capture, and returns whether there was one.
    ///
    /// `tables` is nil until all nodes can run a capture whose tables take their own snapshots.
    @discardableResult
    package func apply(
        to catalog: inout CatalogState,
        trouble: Trouble?,
        tables: TableReport? = nil,
        newID: String,
        at now: Int64
    ) -> Bool {
        let old = catalog[self.key]
        if let tables { self.record(tables, in: &catalog, at: now) }
        let known = catalog[self.key]
        let isFailing: Bool = trouble != nil && trouble?.generation == old?.current?.id
        let own = CapturePlanner(self.key.name, in: catalog, isFailing: isFailing, script: self.script)
        var new = own.wanted.parts.isEmpty ? nil : own.next(after: known, trouble, newID, now, &catalog.nextOID)
        if tables != nil, var pending = new?.pending, pending.id == newID {
            pending.separateTables(as: .reading, at: now)
            new?.pending = own.revised(pending)
            new?.pending?.isRevised = false
        }
        if new != known { catalog[self.key] = new }
        return new != old
    }

    /// Records the states of the tables, and fails the views that were waiting for a snapshot that has failed.
    private func record(_ report: TableReport, in catalog: inout CatalogState, at now: Int64) {
        guard let old = catalog[self.key]?.current else { return }
        var current = old
        if old.snapshotCause == nil { current.separateTables(as: .ready, at: now) }
        let failed: [CapturedRows] = current.record(report, at: now)
        if current.capture?.hasSeparateTables != old.capture?.hasSeparateTables, let use = current.capture {
            self.describe(use, in: &current)
            current.isRevised = true
        }
        if current != old { catalog[self.key]?.current = current }
        for (view, reader) in catalog.readers(ofCapture: self.key.name) where view.pending?.id == reader.id {
            let parts = current.unservedNeeds(of: reader).flatMap { current.parts(serving: $0, of: reader) }
            guard let part = failed.first(where: parts.contains), let cause = part.copy?.cause else { continue }
            let message = "cannot take a snapshot of '\(part.table)': \(cause)"
            catalog.apply(
                .fail(reader.id, code: "not-ready", message: message),
                to: view.key,
                newID: "",
                at: now,
                script: self.script
            )
        }
    }

    /// Gives the capture's current generation the present options of its readers, and starts no snapshot.
    package func revise(in catalog: inout CatalogState) {
        guard let current = catalog[self.key]?.current, current.snapshotCause == nil else { return }
        let isSeparate: Bool = current.capture?.hasSeparateTables == true
        if let kept = isSeparate ? self.withOptions(current) : self.revised(current) {
            catalog[self.key]?.current = kept
        }
    }

    private func next(
        after old: StoredObject?,
        _ trouble: Trouble?,
        _ id: String,
        _ now: Int64,
        _ oid: inout Int
    ) -> StoredObject {
        var object = old ?? StoredObject(.materializedView, name: self.key.name, Definition(text: ""))
        if old == nil { (object.oid, oid) = (oid, oid + 1) }
        // A failure may concern a column that no view reads any more.
        if let trouble, let current = object.current, current.id == trouble.generation, current.snapshotCause == nil,
            trouble.needsSnapshot || !self.wanted.serves(current.capture?.parts ?? [])
        {
            object.current?.snapshotCause = trouble.cause
        }
        if let kept = object.current.flatMap({ self.continued($0, at: now) }) {
            (object.current, object.pending) = (kept, nil)
            return object
        }
        if object.current?.snapshotCause == nil,
            let failed = object.current?.capture?.parts.first(where: { $0.copy?.state == .failed })
        {
            object.current?.snapshotCause = failed.copy?.cause
        }
        if let pending = object.pending, !pending.hasFailed, let kept = self.revised(pending) {
            object.pending = kept
        } else if self.isAwaited
            || object.pending.map({ !$0.hasFailed }) ?? (object.current?.nextSnapshotAt ?? 0 <= now)
        {
            var pending = Generation(id: id, script: "", definition: object.definition)
            self.describe(self.wanted, in: &pending)
            (pending.createdAt, pending.options.allowsPartial) = (now, true)
            let (count, at) = object.current?.snapshots ?? (0, 0)
            pending.snapshots =
                self.isAwaited
                ? (0, now) : (object.failure != nil || now - at < Generation.calmMilliseconds ? count + 1 : 1, now)
            pending.isRepair = object.current?.snapshotCause != nil
            object.pending = pending
            object.current?.snapshots = pending.snapshots
        }
        return object
    }

    /// Returns the current generation as it can continue on its slot, or nil if the database needs a new snapshot.
    private func continued(_ current: Generation, at now: Int64) -> Generation? {
        guard current.snapshotCause == nil else { return nil }
        guard current.capture?.hasSeparateTables == true else {
            return self.readers.contains { $0.firstAcceptedNumber(of: current) > 0 } ? nil : self.revised(current)
        }
        guard !self.readers.contains(where: { $0.firstAcceptedNumber(of: current) == .max }) else { return nil }
        let planner = TablePlanner(
            readers: self.readers,
            awaited: self.awaited,
            replaced: self.replaced,
            wanted: self.wanted.parts
        )
        return planner.planned(current, at: now).flatMap(self.withOptions)
    }

    /// Returns a generation with the readers' present options, or nil if it lacks a column or has a needless table.
    private func revised(_ generation: Generation) -> Generation? {
        guard let use = generation.capture, use.serves(self.wanted.parts),
            use.parts.allSatisfy({ self.wanted.parts.contains(where: $0.serves) })
        else { return nil }
        return self.withOptions(generation)
    }

    private func withOptions(_ generation: Generation) -> Generation? {
        guard var use = generation.capture else { return nil }
        for (index, part) in use.parts.enumerated() {
            guard let need = self.wanted.parts.first(where: part.isCompatible) else { continue }
            (use.parts[index].options, use.parts[index].secrets) = (need.options, need.secrets)
        }
        var revised = generation
        self.describe(use, in: &revised)
        if revised.script != generation.script { revised.isRevised = true }
        return revised
    }

    private func describe(_ use: CaptureUse, in generation: inout Generation) {
        // In an earlier release, a change waits for the checkpoint of the capture, and then for that of the view.
        let shortest: Int64 = self.readers.map(\.options.freshnessMilliseconds).min() ?? 0
        let freshness: Int64 = max(use.hasSeparateTables ? shortest : shortest / 2, Self.freshnessMinimum)
        (generation.capture, generation.options.freshnessMilliseconds) = (use, freshness)
        generation.setScript(self.script(use, freshness))
    }
}

extension Generation {
    /// The note with the recent snapshots of a capture, without which the next one starts at once.
    package static let snapshotsNote = "snapshots"

    /// The reason why this generation of a capture must be replaced by a new snapshot.
    package fileprivate(set) var snapshotCause: String? {
        get { self.notes["snapshot-cause"] }
        set { self.notes["snapshot-cause"] = newValue }
    }

    /// Whether this generation of a capture replaces one that has missed changes.
    package fileprivate(set) var isRepair: Bool {
        get { self.notes["repair"] != nil }
        set { self.notes["repair"] = newValue ? "" : nil }
    }

    /// The number of recent snapshots, and the time of the last one.
    fileprivate var snapshots: (count: Int64, at: Int64) {
        get {
            let numbers = (self.notes[Self.snapshotsNote] ?? "").split(separator: " ").compactMap { Int64($0) }
            return numbers.count == 2 ? (min(max(numbers[0], 0), 20), min(max(numbers[1], 0), 1 << 60)) : (0, 0)
        }
        set { self.notes[Self.snapshotsNote] = "\(newValue.count) \(newValue.at)" }
    }

    /// The earliest time of the capture's next snapshot, in milliseconds since 1970.
    package var nextSnapshotAt: Int64 {
        let (count, at) = self.snapshots
        return count == 0 ? 0 : at + RestartBudget.snapshot.pause(afterFailures: Int(count))
    }
}
