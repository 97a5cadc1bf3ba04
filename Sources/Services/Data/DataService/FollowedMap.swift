internal import DataCore
internal import Locks

/// The ``MapCache`` that all subtasks of a process share for one map.
///
/// Isolation: any thread. Calls may wait for the store.
package final class FollowedMap: Sendable {
    private let client: StoreClient
    private let space: String
    private let cache: Mutex<MapCache>

    /// The version through which changes have been applied, or nil if the cache must be loaded.
    ///
    /// The lock is held throughout a refresh, so that changes are applied in order.
    private let version = Mutex<UInt64?>(nil)

    /// The callback that runs after the cache has changed.
    private let onChange: @Sendable () -> Void

    package init(_ client: StoreClient, map: String, limitBytes: Int, onChange: @escaping @Sendable () -> Void) {
        self.client = client
        self.space = DataKey.space(ofMap: map)
        self.cache = Mutex(MapCache(limitBytes: limitBytes))
        self.onChange = onChange
    }

    /// Returns the encoded value for the given encoded key, or nil if the key is absent.
    ///
    /// Call ``refresh()`` first.
    package func value(of encodedKey: [UInt8]) throws(StoreFailure) -> [UInt8]? {
        // A key this long cannot exist in the map.
        guard let key = DataKey(self.space, encodedKey) else { return nil }
        let (known, ticket) = self.cache.withLock { ($0.entry(of: key), $0.ticket(for: key)) }
        switch known {
        case .present(let value): return value
        case .absent: return nil
        case nil:
            let value = try self.client.row(key)?.value
            self.cache.withLock { $0.fill(key, with: value.map { .present($0) } ?? .absent, ticket) }
            return value
        }
    }

    /// Applies all changes that had committed before the call.
    ///
    /// After a failure the cache is empty, so that lookups do not return stale values indefinitely.
    package func refresh() throws(StoreFailure) {
        try self.version.withLock { version throws(StoreFailure) in
            do throws(StoreFailure) {
                if let known = version.take() { version = try self.follow(after: known) }
                if version == nil { version = try self.load() }
            } catch {
                self.forget()
                throw error
            }
        }
    }

    private func forget() {
        self.cache.withLock { $0.removeAll() }
        self.onChange()
    }

    private func changes(after version: UInt64) throws(StoreFailure) -> MapChanges {
        try self.client.read(.changes(space: self.space, after: version)) { try MapChanges(from: $0) }
    }

    /// Applies the changes after `start` and returns the new version, or nil if the store no longer retains all of
    /// them.
    private func follow(after start: UInt64) throws(StoreFailure) -> UInt64? {
        var version = start
        while true {
            let page = try self.changes(after: version)
            guard let changes = page.changes else { return nil }
            version = page.through
            guard !changes.isEmpty else { return version }
            self.cache.withLock { cache in
                for change in changes { cache.apply(change) }
            }
            self.onChange()
            guard page.mayBeCut else { return version }
        }
    }

    /// Loads the whole map if it fits in the cache, and returns the version from which to follow changes.
    private func load() throws(StoreFailure) -> UInt64 {
        self.forget()
        let version = try self.changes(after: .max).through
        var rows: [DataKey: [UInt8]] = [:]
        var byteCount = 0
        var last: DataKey?
        while self.cache.withLock({ $0.holds(bytes: byteCount) }) {
            let query = DataQuery.rows(space: self.space, prefix: [], after: last)
            let page = try self.client.read(query) { try DataStore.rows(from: $0) }
            for (key, row) in page.elements {
                rows[key] = row.value
                byteCount += MapCache.cost(key, .present(row.value))
                last = key
            }
            guard page.isLast || page.elements.isEmpty else { continue }
            self.cache.withLock { $0.load(rows) }
            self.onChange()
            break
        }
        return version
    }
}
