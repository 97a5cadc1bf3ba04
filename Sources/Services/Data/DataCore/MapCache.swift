/// A size-limited cache of a map, which is kept up to date from the map's change stream.
///
/// While the whole map fits, the cache applies changes and knows which keys are absent. Otherwise it holds only
/// recently used keys, and a change invalidates the affected key.
package struct MapCache: Sendable {
    package enum Entry: Hashable, Sendable {
        case present([UInt8])
        case absent

        var value: [UInt8]? { if case .present(let value) = self { value } else { nil } }
    }

    /// A token that identifies the state of the cache at the time of a miss.
    package struct Ticket: Sendable {
        fileprivate let invalidationCount: UInt64
    }

    private var recent: [DataKey: Entry] = [:]
    private var older: [DataKey: Entry] = [:]
    private var recentBytes = 0
    private let generationBytes: Int

    /// Whether the cache holds the whole map, so that a cache miss means that the key is absent.
    package private(set) var isComplete = false

    /// The number of invalidations in each bucket.
    private var invalidations = [UInt64](repeating: 0, count: DataKey.bucketCount)

    package init(limitBytes: Int) { self.generationBytes = limitBytes / 2 }

    /// Returns the cached entry, or nil if the store must be queried.
    package mutating func entry(of key: DataKey) -> Entry? {
        if let entry = self.recent[key] { return entry }
        if self.isComplete { return .absent }
        guard let entry = self.older.removeValue(forKey: key) else { return nil }
        self.insert(entry, for: key)
        return entry
    }

    /// Returns a ticket for ``fill(_:with:_:)``.
    ///
    /// Call this before querying the store.
    package func ticket(for key: DataKey) -> Ticket { Ticket(invalidationCount: self.invalidations[key.bucket]) }

    /// Caches the store's response, unless the key may have changed while the request was in flight.
    package mutating func fill(_ key: DataKey, with entry: Entry, _ ticket: Ticket) {
        guard !self.isComplete, ticket.invalidationCount == self.invalidations[key.bucket] else { return }
        self.insert(entry, for: key)
    }

    package mutating func apply(_ change: MapChanges.Change) {
        self.invalidations[change.key.bucket] += 1
        self.older[change.key] = nil
        if let old = self.recent.removeValue(forKey: change.key) { self.recentBytes -= Self.cost(change.key, old) }
        if self.isComplete, let value = change.value { self.insert(.present(value), for: change.key) }
    }

    /// Removes all entries, because changes may have been missed.
    package mutating func removeAll() {
        (self.recent, self.older, self.recentBytes, self.isComplete) = ([:], [:], 0, false)
        for bucket in self.invalidations.indices { self.invalidations[bucket] += 1 }
    }

    /// Returns whether an entire map of the given size fits in the cache.
    package func holds(bytes: Int) -> Bool { bytes <= self.generationBytes }

    package static func cost(_ key: DataKey, _ entry: Entry) -> Int { DataStore.cost(key, entry.value ?? []) }

    /// Replaces the contents with all entries of the map.
    package mutating func load(_ rows: [DataKey: [UInt8]]) {
        self.removeAll()
        self.isComplete = true
        for (key, value) in rows { self.insert(.present(value), for: key) }
    }

    private mutating func insert(_ entry: Entry, for key: DataKey) {
        if let old = self.recent.updateValue(entry, forKey: key) { self.recentBytes -= Self.cost(key, old) }
        self.recentBytes += Self.cost(key, entry)
        guard self.recentBytes > self.generationBytes else { return }
        (self.older, self.recent, self.recentBytes, self.isComplete) = (self.recent, [:], 0, false)
    }
}
