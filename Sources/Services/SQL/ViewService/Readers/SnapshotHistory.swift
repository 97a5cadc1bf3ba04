internal import CatalogCore
internal import JobsCore

/// The earlier snapshots of a view, which a process keeps while statements read it together with related views.
struct SnapshotHistory {
    struct Entry {
        let served: ServedSnapshot
        let supersededAt: Duration
    }

    /// The time after such a statement for which further snapshots are kept.
    static let keepingTime = Duration.seconds(60)

    var entries: [Entry] = []
    var keptUntil = Duration.zero

    /// The time at which a `REPEATABLE READ` transaction last read the view.
    var heldAt: Duration?

    /// The number of views that are behind for which a common version is kept, however old it is.
    static let laggingLimit: Int = 4

    /// Adds a superseded snapshot; `lagging` has the versions of each of the related views that are furthest behind.
    mutating func add(_ old: ServedSnapshot?, before new: ServedSnapshot, lagging: [[SourceVersion]]) {
        guard let old, old.rowError == nil, old.fields == new.fields, new.loadedAt < self.keptUntil else {
            return self.entries = []
        }
        let all: [Entry] = self.entries + [Entry(served: old, supersededAt: new.loadedAt)]
        let times: [Int64] = all.map(\.served.version.time) + [new.version.time]
        let versions: [SourceVersion] = all.map(\.served.version) + [new.version]
        let common: [Int] = lagging.compactMap { CommonVersion.newest(among: [versions, $0])?.first }
        self.entries = Set(CommonVersion.retained(of: times) + common).sorted().dropLast().map { all[$0] }
    }

    /// Returns the earlier snapshots that were still the newest after the given time, from the oldest.
    func snapshots(after time: Duration) -> [ServedSnapshot] {
        self.entries.filter { $0.supersededAt > time && !$0.served.snapshots.isEmpty }.map(\.served)
    }
}
