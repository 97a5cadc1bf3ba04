internal import ConnectorKit
internal import CoreTypes

/// The objects that a stream knows, from their first listing until they are gone and forgotten.
struct ObjectLedger {
    private struct Entry {
        /// The name under which the stream knows the split.
        var name: String
        var bookmark: ObjectBookmark

        /// Whether a reader of this run has the split.
        var isAssigned: Bool
    }

    /// A map that keeps at least its ``limit`` most recent entries.
    private struct Recent<Key: Hashable> {
        private static var limit: Int { 65_536 }

        private var generations: (new: [Key: String], old: [Key: String]) = ([:], [:])

        subscript(key: Key) -> String? {
            get { self.generations.new[key] ?? self.generations.old[key] }
            set {
                if self.generations.new.count >= Self.limit { self.generations = ([:], self.generations.new) }
                (self.generations.new[key], self.generations.old[key]) = (newValue, nil)
            }
        }
    }

    /// The entries by ``ObjectBookmark/identity``.
    private var entries: [String: Entry] = [:]

    /// The missing objects that are accounted for, with the successor that a checkpoint must have before they leave it.
    private var retired: [String: String?] = [:]

    /// The identities of the objects that were missing from the last listing, and are not accounted for.
    private var missing: [String] = []
    private(set) var abandoned: Set<String> = []

    /// The names of removed objects by identity and by path, because a copy may first delete its target.
    private var forgotten = Recent<String>()
    private var removed = Recent<[UInt8]>()

    var hasMissing: Bool { !self.missing.isEmpty || !self.retired.isEmpty }

    func contains(_ identity: String) -> Bool { self.entries[identity] != nil }

    func former(at path: String) -> ObjectBookmark? {
        self.removed[Array(path.utf8)].flatMap { ObjectBookmark(name: $0) }
    }

    /// Restores the splits of a checkpoint.
    mutating func recall(_ splits: [(split: StreamSplit, bookmark: ObjectBookmark)]) {
        let predecessors = Set(splits.map(\.bookmark.predecessor))
        for (split, var bookmark) in splits {
            bookmark.position = split.position
            self.entries[bookmark.identity] = Entry(name: split.name, bookmark: bookmark, isAssigned: false)
            if predecessors.contains(bookmark.identityHash) { self.retired[bookmark.identity] = .some(nil) }
        }
    }

    /// Records how far an object was read, after its reader has finished or abandoned it.
    mutating func noteEnd(_ bookmark: ObjectBookmark) {
        guard bookmark.hasEnded, self.entries[bookmark.identity]?.bookmark.hasEnded == false else { return }
        self.entries[bookmark.identity]?.bookmark = bookmark
        if bookmark.isAbandoned { self.abandoned.insert(bookmark.identity) }
    }

    /// Compares a listing with the known objects, and returns those that are missing and not accounted for.
    mutating func noteListing(_ identities: [String]) -> [ObjectBookmark] {
        var knownCount: Int = 0
        for identity in identities {
            if self.entries[identity] == nil, let name = self.forgotten[identity], let old = ObjectBookmark(name: name)
            {
                self.entries[identity] = Entry(name: name, bookmark: old, isAssigned: false)
            }
            guard let entry = self.entries[identity] else { continue }
            knownCount += 1
            self.retired[identity] = nil
            if !entry.isAssigned { self.setAbandoned(false, identity) }
        }
        self.missing = []
        guard knownCount + self.retired.count < self.entries.count else { return [] }
        let present = Set(identities)
        // The split that stands for an empty prefix has no version, and is never listed.
        self.missing = self.entries.keys.filter {
            !present.contains($0) && self.retired[$0] == nil && !$0.hasPrefix(":")
        }.sorted()
        for identity in self.missing where self.entries[identity]?.isAssigned == false {
            self.setAbandoned(true, identity)
        }
        return self.missing.compactMap { self.entries[$0]?.bookmark }
    }

    private mutating func setAbandoned(_ isAbandoned: Bool, _ identity: String) {
        guard var bookmark = self.entries[identity]?.bookmark, bookmark.state == .open,
            exchange(&bookmark.isAbandoned, with: isAbandoned) != isAbandoned
        else { return }
        self.entries[identity] = Entry(name: bookmark.name, bookmark: bookmark, isAssigned: false)
    }

    /// Applies the decision about a listing, and returns the splits that the stream must have.
    mutating func apply(_ outcome: ObjectSuccession.Outcome, to identities: [String]) -> [StreamSplit] {
        for (old, successor) in outcome.retired {
            self.removed[old.pathBytes] = successor == nil && old.position > 0 ? old.name : nil
            if self.contains(old.identity) { self.retired[old.identity] = .some(successor) }
        }
        for object in outcome.admitted {
            self.entries[object.identity] = Entry(name: object.name, bookmark: object, isAssigned: true)
        }
        self.missing.removeAll { self.retired[$0] != nil }
        for identity in self.retired.keys where self.entries[identity]?.isAssigned == false { self.forget(identity) }
        // A missing object stays in the checkpoints until its successor is known.
        return (self.missing + identities).compactMap { identity in
            self.entries[identity]?.isAssigned = true
            return self.entries[identity].map { StreamSplit(name: $0.name, position: $0.bookmark.position) }
        }
    }

    @discardableResult private mutating func forget(_ identity: String) -> String? {
        (self.retired[identity], _) = (nil, self.abandoned.remove(identity))
        guard let entry = self.entries.removeValue(forKey: identity) else { return nil }
        if entry.bookmark.state == .done { self.forgotten[identity] = entry.bookmark.name }
        return entry.name
    }

    /// Learns the progress of other processes from a checkpoint, and forgets the objects that it no longer needs.
    mutating func takeExpired(checkpointed names: [String]) -> [(name: String, checkpointName: String)] {
        let stored: [String: String] = Dictionary(names.map { (ObjectBookmark.identity(in: $0), $0) }) { $1 }
        for identity in self.missing {
            if let bookmark = stored[identity].flatMap({ ObjectBookmark(name: $0) }) { self.noteEnd(bookmark) }
        }
        let expired: [String] = self.retired.filter { identity, successor in
            stored[identity].flatMap { ObjectBookmark(name: $0) }?.hasEnded == true
                && successor.map { stored[$0] != nil } ?? true
        }.keys.sorted()
        // A checkpoint without any object would look like that of a stream that has not started.
        let keepsAnother: Bool = stored.keys.count(where: self.contains) > expired.count
        return expired.dropLast(keepsAnother ? 0 : 1).compactMap { identity in
            self.forget(identity).map { ($0, stored[identity] ?? $0) }
        }
    }
}
