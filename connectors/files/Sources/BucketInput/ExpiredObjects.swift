/// The objects that have left a listing, from their disappearance until they are forgotten.
struct ExpiredObjects {
    /// The number of forgotten objects that are recognised if they return, as after a copy that first deletes its target.
    private static let rememberedLimit = 65_536

    /// The identities of the missing objects, by the name that each has in a checkpoint once it is finished.
    private var missing: [String: String] = [:]

    /// The identities of the most recently forgotten objects, in two generations.
    private var remembered: (new: Set<String>, old: Set<String>) = ([], [])

    var hasMissing: Bool { !self.missing.isEmpty }

    func wasRead(_ identity: String) -> Bool {
        self.remembered.new.contains(identity) || self.remembered.old.contains(identity)
    }

    /// Compares the known objects with a listing, all of whose objects are known.
    mutating func noteListing(_ identities: [String], known: [String: String].Keys) {
        self.missing = [:]
        guard known.count > identities.count else { return }
        let present = Set(identities)
        for identity in known where !present.contains(identity) {
            self.missing[ObjectBookmark.name(.done, identity)] = identity
        }
    }

    /// Forgets the missing objects that a checkpoint names as finished, and returns their identities.
    mutating func take(finishedIn names: [String], known: [String: String].Keys) -> [String] {
        let keepsAnother = names.contains { name in
            self.missing[name] == nil && ObjectBookmark(name: name).map { known.contains($0.identity) } == true
        }
        // A checkpoint without any object would look like that of a stream that has not started.
        let finished = names.filter { self.missing[$0] != nil }.sorted().dropLast(keepsAnother ? 0 : 1)
        return self.forget(finished.compactMap { self.missing.removeValue(forKey: $0) })
    }

    /// Returns the missing objects of an earlier run, which no reader has, and remembers the finished ones.
    mutating func takeRestored(_ names: [String: String]) -> [String] {
        // The split that stands for an empty prefix has no version, and is never listed.
        let gone = exchange(&self.missing, with: [:]).filter { !$0.value.hasPrefix(":") }
        _ = self.forget(gone.filter { names[$0.value] == $0.key }.map(\.value))
        return Array(gone.values)
    }

    private mutating func forget(_ identities: [String]) -> [String] {
        for identity in identities {
            if self.remembered.new.count >= Self.rememberedLimit { self.remembered = ([], self.remembered.new) }
            self.remembered.new.insert(identity)
        }
        return identities
    }
}
