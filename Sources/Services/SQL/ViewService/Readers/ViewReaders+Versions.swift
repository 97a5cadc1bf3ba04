package import CatalogCore
package import Columns
internal import CoreTypes
internal import Environment
internal import JobManagement
package import JobsCore
internal import Locks
internal import Platform
package import QueryExecution

/// The choice of a common version for a statement or a transaction that reads several views.
///
/// Source: docs/decisions/0205-readers-use-a-common-version-of-related-views.md
extension ViewReaders {
    private struct Member {
        let view: StoredObject
        let newest: ServedSnapshot

        /// The time at which a snapshot must still have been the newest, so that the session does not go backwards.
        let mark: Duration?
    }

    /// The longest wait of a client, of a job, and of a transaction for the views that it may read later.
    private static let waitLimits: (client: Duration, job: Duration, companions: Duration) = (
        .seconds(5), .seconds(60), .seconds(2)
    )

    /// The age of a common version beyond which a statement waits for a newer one.
    private static let ageLimit = Duration.seconds(10)

    /// The wait after which the jobs of the views are asked to catch up, and the interval between such requests.
    private static let hurryTimes: (delay: Duration, interval: Duration) = (.milliseconds(200), .seconds(1))

    /// The pause in which the checkpoints that a round has found can be loaded.
    private static let loadPauseMilliseconds: Int64 = 10

    /// The time for which transactions expect to read a view again.
    private static let companionTime = Duration.seconds(600)

    package func commonVersion(
        of read: [(view: StoredObject, table: any Table)],
        _ reads: inout ViewReads,
        cancellation: QueryCancellation,
        warn: (String) -> Void
    ) throws(QueryError) -> [any Table] {
        let now: Duration = self.follower.clock.now
        let members: [Member] = read.compactMap { view, table in
            (table as? ServedSnapshot).map {
                Member(view: $0.oid < 0 ? view.unpublished : view, newest: $0, mark: reads.marks[view.key.name])
            }
        }
        let fixed: [ServedSnapshot] = reads.held?.values.compactMap { $0 as? ServedSnapshot } ?? []
        let bound: [Member] = members.filter { $0.view.current?.options.allowsStale != true && !reads.allowsSkew }
        var chosen: [String: ServedSnapshot] = [:]
        if bound.count + fixed.count > 1 || reads.held != nil && !bound.isEmpty {
            let reserved: [ServedSnapshot] = reads.reserved.compactMap { $0 as? ServedSnapshot }
            let others: [Member] = reads.held == nil ? [] : self.companions(of: bound, reads, at: now)
            try self.checkOrigins(of: fixed, before: bound)
            let found = try self.choose(bound, others, fixed: fixed, reserved: reserved, cancellation, warn)
            chosen = Dictionary(zip(bound.map(\.view.key.name), found)) { $1 }
            reads.reserved += found.dropFirst(bound.count).map { $0 as any Table }
        }
        for member in members {
            let name: String = member.view.key.name
            reads.marks[name] = max(reads.marks[name] ?? .zero, (chosen[name] ?? member.newest).loadedAt)
        }
        return read.map { chosen[$0.view.key.name] ?? $0.table }
    }

    package func version(of table: any Table) -> SourceVersion? { (table as? ServedSnapshot)?.version }

    package func awaitNewerRows(of views: [StoredObject], cancellation: QueryCancellation) throws(QueryError) {
        self.hurryJobs(of: views)
        try self.follower.synchronize(cancellation)
        Wakeup().wait(milliseconds: Self.loadPauseMilliseconds)
    }

    /// Throws if an origin of a transaction's rows is gone, because an unrelated view may be its successor.
    private func checkOrigins(of fixed: [ServedSnapshot], before members: [Member]) throws(QueryError) {
        for old in fixed {
            guard let new = members.first(where: { !$0.newest.version.isRelated(to: old.version) }),
                let catalog = self.follower.state.withLock({ $0.catalog }),
                !Set(catalog.materializedViews.map(\.oid)).isSuperset(of: old.version.origins.keys)
            else { continue }
            throw .unrepeatable(
                "cannot read '\(new.view.name)' at the version of '\(old.summary)', because that view or its input has "
                    + "been dropped"
            )
        }
    }

    /// Returns the related views that other transactions have read, and keeps the versions of all related ones.
    private func companions(of members: [Member], _ reads: ViewReads, at now: Duration) -> [Member] {
        let known = Set((reads.reserved + (reads.held.map { Array($0.values) } ?? [])).map(\.summary))
        return self.follower.state.withLock { state in
            var found: [Member] = []
            for (oid, view) in state.views.sorted(by: { $0.key < $1.key }) {
                guard let served = view.served, let object = view.object,
                    members.contains(where: { $0.newest.version.isRelated(to: served.version) })
                else { continue }
                state.views[oid]?.history.keptUntil = now + SnapshotHistory.keepingTime
                if members.contains(where: { $0.view.oid == oid }) {
                    state.views[oid]?.history.heldAt = now
                } else if view.history.heldAt.map({ now - $0 < Self.companionTime }) == true, view.isHealthy,
                    !known.contains(served.summary)
                {
                    found.append(Member(view: object, newest: served, mark: reads.marks[object.key.name]))
                }
            }
            return found
        }
    }

    /// Returns a snapshot of each member, followed by one of each companion if those agree too.
    private func choose(
        _ members: [Member],
        _ companions: [Member],
        fixed: [ServedSnapshot],
        reserved: [ServedSnapshot],
        _ cancellation: QueryCancellation,
        _ warn: (String) -> Void
    ) throws(QueryError) -> [ServedSnapshot] {
        let all: [Member] = members + companions
        let isAgreed: Bool = CommonVersion.lagging(among: (all.map(\.newest) + fixed).map(\.version)).isEmpty
        self.keepHistory(of: all)
        if isAgreed { return all.map(\.newest) }
        var acquired: [StoredObject] = []
        defer { for view in acquired { self.release(view, keeps: self.follower.servesClients) } }
        for member in all {
            try self.acquire(member.view, cancellation)
            acquired.append(member.view)
        }
        self.keepHistory(of: all)
        let start: Duration = self.follower.clock.now
        let limit: Duration = self.follower.servesClients ? Self.waitLimits.client : Self.waitLimits.job
        var hurryAt: Duration = start + Self.hurryTimes.delay
        let found: [ServedSnapshot]? = try self.follower.wait(cancellation) { () -> [ServedSnapshot]?? in
            let now: Duration = self.follower.clock.now
            let wanted: [Member] = now - start < Self.waitLimits.companions ? all : members
            let recent: Duration? = fixed.isEmpty && now - start < limit ? start : nil
            let lists: [[ServedSnapshot]] = self.candidates(of: wanted, recentAt: recent, reserved: reserved)
            if let indexes = CommonVersion.newest(among: (lists + fixed.map { [$0] }).map { $0.map(\.version) }) {
                return zip(lists, indexes).map { $0[$1] }
            }
            // A view that has passed the version of a transaction never returns to it.
            let hasPassed = { (list: [ServedSnapshot]) in
                list.last.map { last in fixed.contains { last.version.isAhead(of: $0.version) } } == true
                    && CommonVersion.newest(among: ([list] + fixed.map { [$0] }).map { $0.map(\.version) }) == nil
            }
            guard now - start < limit, !lists.prefix(members.count).contains(where: hasPassed) else {
                return .some(nil)
            }
            if now >= hurryAt {
                hurryAt = now + Self.hurryTimes.interval
                self.hurryJobs(of: wanted.map(\.view))
            }
            return nil
        }
        if let found, self.follower.clock.now - start < limit { return found }
        let (slow, fast, isFixed) = self.gap(among: members, fixed: fixed)
        if found == nil, isFixed {
            throw .unrepeatable("cannot read \(fast) at the version of \(slow), which is no longer available")
        }
        let cause: String = "the materialized view \(slow) has not caught up with \(fast)"
        let advice: String = "SET allow_skew = true reads the newest rows without waiting"
        guard let found else {
            throw QueryError("not-ready", "\(cause), so the statement would see a change in only one", help: advice)
        }
        warn("\(cause), so the statement reads an earlier version of \(fast); \(advice)")
        return found
    }

    private func keepHistory(of members: [Member]) {
        let end: Duration = self.follower.clock.now + SnapshotHistory.keepingTime
        self.follower.state.withLock { state in
            for member in members
            where members.count(where: { $0.newest.version.isRelated(to: member.newest.version) }) > 1 {
                state.views[member.view.oid]?.history.keptUntil = end
            }
        }
    }

    /// Returns the snapshots of each member that the session may read, from the oldest.
    ///
    /// A recent snapshot is not older than one that a client may have read before it connected again.
    private func candidates(
        of members: [Member],
        recentAt time: Duration?,
        reserved: [ServedSnapshot]
    ) -> [[ServedSnapshot]] {
        self.follower.state.withLock { state in
            members.map { member in
                let view: FollowedView? = state.views[member.view.oid]
                let since: Duration = time.map { max(member.mark ?? $0, $0 - Self.ageLimit) } ?? member.mark ?? .zero
                var all: [ServedSnapshot] = view?.history.snapshots(after: since) ?? []
                all += reserved.filter { $0.summary == member.newest.summary } + [member.newest]
                if let served = view?.served, served.rowError == nil { all.append(served) }
                return all.filter { $0.fields == member.newest.fields }.sorted { $0.loadedAt < $1.loadedAt }
            }
        }
    }

    /// Names the view that is furthest behind and one that is ahead of it, and says whether a transaction holds the first.
    private func gap(among members: [Member], fixed: [ServedSnapshot]) -> (slow: String, fast: String, isFixed: Bool) {
        let newest: [ServedSnapshot] =
            self.candidates(of: members, recentAt: nil, reserved: []).compactMap(\.last) + fixed
        let lagging: [Int] = CommonVersion.lagging(among: newest.map(\.version))
        let behind: Int = lagging.min { newest[$0].version.time < newest[$1].version.time } ?? 0
        let ahead: ServedSnapshot? = newest.first { $0.version.isAhead(of: newest[behind].version) }
        let (slow, fast) = ("'\(newest[behind].summary)'", ahead.map { "'\($0.summary)'" } ?? "another view")
        return (slow, fast, behind >= members.count)
    }

    /// Asks the running jobs of some views, and of the views between them and their origins, to catch up.
    func hurryJobs(of views: [StoredObject]) {
        guard !views.isEmpty else { return }
        let (catalogs, jobs) = self.follower.state.withLock { ([$0.published, $0.catalog], $0.generations.jobs) }
        for case let catalog? in catalogs { self.hurryJobs(of: views, in: catalog, jobs) }
    }

    private func hurryJobs(of views: [StoredObject], in catalog: CatalogState, _ jobs: [String: GenerationJob]) {
        let all: [StoredObject] = views.compactMap { catalog[$0.key] }.flatMap { catalog.followedViews(of: $0) + [$0] }
        var asked: Set<ObjectKey> = []
        for view in all where asked.insert(view.key).inserted && !view.isCapture {
            // An origin is never behind, and a request would restart a job that has failed.
            guard let current = view.current, current.isStreaming, !catalog.followedViews(of: view).isEmpty,
                let job = jobs[current.id], job.state == .running
            else { continue }
            // Many statements may be waiting for the same view.
            let isDue: Bool = self.follower.state.withLock { [now = self.follower.clock.now] state in
                state.hurriedAt = state.hurriedAt.filter { now - $0.value < Self.hurryTimes.interval / 2 }
                guard state.hurriedAt[job.id] == nil else { return false }
                state.hurriedAt[job.id] = now
                return true
            }
            if isDue { _ = try? self.follower.link.perform(.view(job.id, .refresh)) }
        }
    }
}
