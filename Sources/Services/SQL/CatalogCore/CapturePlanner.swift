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

    /// The time after which a snapshot that succeeded no longer lengthens the pause.
    private static let calmMilliseconds: Int64 = 30_000

    private let key: ObjectKey
    private let script: Script
    private let readers: [Generation]
    private let isAwaited: Bool

    /// The union of the columns that the readers need, with the options of the newest reader of each table.
    private var wanted: CaptureUse

    package init(_ name: String, in catalog: CatalogState, isFailing: Bool = false, script: @escaping Script) {
        let usable = catalog.readers(ofCapture: name).filter { $0.generation.exclusion == nil }
        // A generation that is being replaced may need the very column whose loss has stopped the capture.
        let isStopped: Bool = isFailing || catalog[.relation(name)]?.current?.snapshotCause != nil
        let ids: Set<String> = Set(usable.map(\.generation.id))
        let readers = usable.filter { view, generation in
            !isStopped || generation.id != view.current?.id || view.pending.map { ids.contains($0.id) } != true
        }
        (self.key, self.script, self.readers) = (.relation(name), script, readers.map(\.generation))
        self.isAwaited = readers.contains {
            $0.view.pending?.id == $0.generation.id && catalog.waitsForCapture($0.generation)
        }
        self.wanted = CaptureUse(name: name, parts: [])
        for var need in self.readers.flatMap({ $0.capture?.parts ?? [] }) {
            if let index = self.wanted.parts.firstIndex(where: { $0.isCompatible(with: need) }) {
                let known = self.wanted.parts.remove(at: index).fields
                need.fields = known + need.fields.filter { new in !known.contains { $0.name == new.name } }
            }
            self.wanted.parts.append(need)
        }
    }

    /// Makes the next change to the capture, and returns whether there was one.
    @discardableResult
    package func apply(to catalog: inout CatalogState, trouble: Trouble?, newID: String, at now: Int64) -> Bool {
        let old = catalog[self.key]
        let isFailing: Bool = trouble != nil && trouble?.generation == old?.current?.id
        let own = isFailing ? CapturePlanner(self.key.name, in: catalog, isFailing: true, script: self.script) : self
        let new = own.wanted.parts.isEmpty ? nil : own.next(after: old, trouble, newID, now, &catalog.nextOID)
        if new != old { catalog[self.key] = new }
        return new != old
    }

    /// Gives the capture's current generation the present options of its readers, and starts no snapshot.
    package func revise(in catalog: inout CatalogState) {
        guard let current = catalog[self.key]?.current, current.snapshotCause == nil, let kept = self.revised(current)
        else { return }
        catalog[self.key]?.current = kept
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
        if let current = object.current, current.snapshotCause == nil,
            !self.readers.contains(where: { $0.rejectedSnapshot == current.id }), let kept = self.revised(current)
        {
            (object.current, object.pending) = (kept, nil)
        } else if let pending = object.pending, !pending.hasFailed, let kept = self.revised(pending) {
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
                ? (0, now) : (object.failure != nil || now - at < Self.calmMilliseconds ? count + 1 : 1, now)
            pending.isRepair = object.current?.snapshotCause != nil
            object.pending = pending
            object.current?.snapshots = pending.snapshots
        }
        return object
    }

    /// Returns a generation with the readers' present options, or nil if it lacks a column or has a needless table.
    private func revised(_ generation: Generation) -> Generation? {
        guard var use = generation.capture, use.serves(self.wanted.parts) else { return nil }
        for (index, part) in use.parts.enumerated() {
            guard let need = self.wanted.parts.first(where: part.serves) else { return nil }
            (use.parts[index].options, use.parts[index].secrets) = (need.options, need.secrets)
        }
        var revised = generation
        self.describe(use, in: &revised)
        if revised.script != generation.script { revised.isRevised = true }
        return revised
    }

    private func describe(_ use: CaptureUse, in generation: inout Generation) {
        // A change waits for the checkpoint of the capture, and then for that of the view.
        let freshness = max((self.readers.map(\.options.freshnessMilliseconds).min() ?? 0) / 2, Self.freshnessMinimum)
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
