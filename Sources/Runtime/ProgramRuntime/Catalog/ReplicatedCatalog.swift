package import CatalogCore
internal import ClusterService
package import Columns
internal import DataCore
package import DataService
internal import Locks
internal import Platform

/// The SQL catalog in the transactional store, with a cache for one process.
package final class ReplicatedCatalog: CatalogStore {
    private typealias Loaded = (state: CatalogState, head: CatalogHead)

    private struct Cache {
        var state: CatalogState?
        var checkedAt = Duration.zero
        var isChecking = false
        var isOutdated = false
    }

    /// The age at which the cache is compared with the store.
    private static let checkInterval = Duration.milliseconds(50)

    /// How long a reader waits for that comparison before it uses the cache.
    private static let checkMilliseconds: Int64 = 500

    /// The number of concurrent changes after which a read or an update fails.
    private static let attemptLimit = 200

    private static let busy = QueryError(
        CatalogState.outdated.code,
        "too many other statements are changing the catalog",
        help: "run the statement again"
    )

    private let log: any DataLog
    private let cache = Mutex(Cache())

    /// The lock that lets one thread at a time read rows, so that the cache never goes backwards.
    private let loading = Mutex(())

    package init(_ log: any DataLog) { self.log = log }

    package func cached() throws(QueryError) -> CatalogState {
        let now = self.log.now
        let (known, isDue) = self.cache.withLock { cache in
            let isDue = cache.isOutdated || !cache.isChecking && now - cache.checkedAt >= Self.checkInterval
            if isDue, cache.state != nil { (cache.isChecking, cache.isOutdated) = (true, false) }
            return (cache.state, isDue)
        }
        guard let known else { return try self.latest() }
        guard isDue else { return known }
        let wakeup = Wakeup()
        self.log.ask(.row(.catalogHead)) { reply in
            let version = try? DataStore.row(from: reply.get())?.version ?? 0
            self.cache.withLock { cache in
                (cache.isChecking, cache.checkedAt) = (false, now)
                cache.isOutdated = version != nil && version != cache.state?.version
            }
            wakeup.signal()
        }
        wakeup.wait(milliseconds: Self.checkMilliseconds)
        if self.cache.withLock({ exchange(&$0.isOutdated, with: false) }) { _ = try? self.latest() }
        return self.cache.withLock { $0.state } ?? known
    }

    package func latest() throws(QueryError) -> CatalogState { try self.load(needsHead: false).state }

    @discardableResult
    package func update(_ change: (inout CatalogState) throws(QueryError) -> Void) throws(QueryError) -> CatalogState {
        for _ in 0..<Self.attemptLimit {
            var (state, head) = try self.load()
            let base = state.version
            try change(&state)
            let operations = try head.takeChanges(of: &state).compactMap { key, row -> DataTransaction.Operation? in
                DataKey(key).map { key in row.map { .set(key, $0, milliseconds: nil) } ?? .remove(key) }
            }
            guard !operations.isEmpty else { return state }
            let transaction = DataTransaction(
                reads: [.init(.catalogHead, version: base)],
                operations: operations + [.set(.catalogHead, head.row, milliseconds: nil)]
            )
            guard let version = try self.commit(transaction) else { continue }
            state.version = version
            self.loading.withLock { _ in
                self.cache.withLock { if ($0.state?.version ?? 0) < version { $0.state = state } }
            }
            return state
        }
        throw Self.busy
    }

    /// Returns the new version, or nil if another transaction came first.
    private func commit(_ transaction: DataTransaction) throws(QueryError) -> UInt64? {
        let outcome: DataOutcome
        do throws(ClusterError) { outcome = try self.log.commitAndWait(transaction) } catch {
            switch error {
            case .unknownOutcome, .node:
                let message = "the statement may or may not have taken effect, because the leader did not reply"
                throw QueryError("outcome-unknown", message, help: "check with SHOW CREATE", cause: .transient)
            case .refused: throw QueryError("limit-exceeded", "cannot change the catalog: \(error)")
            default: throw QueryError("no-leader", "cannot change the catalog: \(error)", cause: .transient)
            }
        }
        switch outcome {
        case .done(let version, _): return version
        case .conflict: return nil
        case .full:
            let help = "run 'weir data' to see what uses the space"
            throw QueryError("insufficient-resources", "cannot change the catalog: the store is full", help: help)
        default: throw QueryError("limit-exceeded", "the store has refused the definition", help: "make it shorter")
        }
    }

    private func load(needsHead: Bool = true) throws(QueryError) -> Loaded {
        do {
            // This read is outside the lock, so that threads do not queue while there is no leader.
            let (now, head) = (self.log.now, try self.readHead())
            if let state = self.cache.withLock({ $0.state }), state.version == head?.version ?? 0 {
                return (state, CatalogHead(needsHead ? head?.value : nil))
            }
            return try self.loading.withLock { _ in
                let loaded = try self.read(after: self.cache.withLock { $0.state })
                self.cache.withLock { ($0.state, $0.checkedAt) = (loaded.state, now) }
                return loaded
            }
        } catch {
            throw error as? QueryError
                ?? QueryError("no-leader", "cannot read the catalog: \(error)", cause: .transient)
        }
    }

    private func readHead() throws -> DataStore.Row? {
        try DataStore.row(from: self.log.askAndWait(.row(.catalogHead)))
    }

    /// Reads changed rows until the head is the same before and after a read, which makes the state consistent.
    private func read(after known: CatalogState?) throws -> Loaded {
        var (state, row) = (known ?? CatalogState(), try self.readHead())
        for attempt in 0..<Self.attemptLimit {
            let (head, version) = (CatalogHead(row?.value), row?.version ?? 0)
            if version == state.version, known != nil || attempt > 0 { return (state, head) }
            if let keys = head.changes(after: state.version)?.filter({ DataKey($0) != nil }) {
                let query = DataQuery.these(keys.compactMap { DataKey($0) } + [.catalogHead])
                let rows = try DataStore.theseRows(from: self.log.askAndWait(query))
                head.apply(zip(keys, rows).map { ($0, $1?.value) }, version: version, to: &state)
                row = rows.last ?? nil
            } else {
                let rows = try self.rows(in: CatalogRows.space) + self.rows(in: CatalogRows.secretSpace)
                state = CatalogState()
                head.apply(rows, version: version, to: &state)
                row = try self.readHead()
            }
        }
        throw Self.busy
    }

    private func rows(in space: String) throws -> [(key: ObjectKey, row: [UInt8]?)] {
        var (rows, last): ([(key: ObjectKey, row: [UInt8]?)], DataKey?) = ([], nil)
        repeat {
            let page = try DataStore.rows(from: self.log.askAndWait(.rows(space: space, prefix: [], after: last)))
            for (stored, row) in page.elements {
                let key = ObjectKey(text: String(decoding: stored.key, as: UTF8.self))
                if let key, DataKey(key) == stored { rows.append((key, row.value)) }
            }
            last = page.isLast ? nil : page.elements.last?.key
        } while last != nil
        return rows
    }
}
