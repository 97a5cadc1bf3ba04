internal import CatalogCore
internal import Columns

/// The views that change together with one definition, in an order in which each follows the views that it will read.
struct DependentQueue {
    struct Entry {
        let old: StoredObject

        /// The changed object that has brought the view into the queue.
        let cause: StoredObject

        /// The later definition that the view takes, or nil if it keeps its text.
        var edit: LaterDefinitions.Edit?

        /// The objects that the view reads, which for an edit are all those whose names it contains.
        fileprivate var inputs: [ObjectKey] { self.edit?.mentioned ?? self.old.requirements }
    }

    private var entries: [Entry] = []
    private(set) var waiting: Set<ObjectKey> = []

    /// Queues the dependents of `root`, and all edits that share a dependent with it, directly or through each other.
    init(after root: StoredObject, in base: CatalogState, edits: [ObjectKey: LaterDefinitions.Edit]) {
        var (causes, seen) = ([root], Set<ObjectKey>([root.key]))
        while let cause = causes.popLast() {
            var below: [ObjectKey] = []
            for old in (cause.key == root.key ? [] : [cause]) + base.dependents(of: cause.key)
            where self.waiting.insert(old.key).inserted {
                let entry = Entry(old: old, cause: old.key == cause.key ? root : cause, edit: edits[old.key])
                self.entries.append(entry)
                below += entry.inputs
            }
            while !edits.isEmpty, let key = below.popLast() {
                guard seen.insert(key).inserted, !self.waiting.contains(key), let input = base[key] else { continue }
                if edits[key] == nil { below += input.requirements } else { causes.append(input) }
            }
        }
    }

    /// Removes and returns a view that reads none of the remaining ones.
    mutating func next() -> Entry? {
        let ready: Int? = self.entries.firstIndex { entry in
            !entry.inputs.contains { $0 != entry.old.key && self.waiting.contains($0) }
        }
        // A column with the name of a view can feign a cycle, and the order of the file then decides.
        let first: Int? =
            ready
            ?? self.entries.indices.min {
                self.entries[$0].edit?.position ?? .max < self.entries[$1].edit?.position ?? .max
            }
        guard let first else { return nil }
        self.waiting.remove(self.entries[first].old.key)
        return self.entries.remove(at: first)
    }

    /// Returns a view to the queue, because only its later definition suits its changed inputs.
    mutating func retry(_ entry: Entry, with edit: LaterDefinitions.Edit) {
        self.waiting.insert(entry.old.key)
        self.entries.insert(Entry(old: entry.old, cause: entry.cause, edit: edit), at: 0)
    }
}
