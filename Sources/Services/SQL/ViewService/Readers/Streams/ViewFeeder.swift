internal import CatalogCore
internal import Columns
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform

/// The thread that passes the checkpoints and warnings of one materialized view to all streams of a worker that read it.
final class ViewFeeder: Sendable {
    let view: StoredObject
    let readers: ViewReaders

    /// The feeds, or nil after the last one has been removed.
    private let feeds = Mutex<[FollowedFeed]?>([])
    private let wakeup: Wakeup

    /// The interval at which the view's warnings are checked, and the longest wait for a change.
    private static let warningInterval = Duration.seconds(1)
    private static let pauseMilliseconds: Int64 = 1_000

    /// The time for which a warning outlasts its cause, because a job that keeps failing looks healthy between failures.
    private static let warningDelay = Duration.seconds(3)

    /// The number of the view's warnings that its readers repeat.
    private static let noticeLimit = 3

    init(_ view: StoredObject, _ readers: ViewReaders) throws(QueryError) {
        let (wakeup, number) = readers.follower.listen()
        (self.view, self.readers, self.wakeup) = (view, readers, wakeup)
        let hasStarted: Void? = Tenant.run(as: nil) {
            try? DetachedThread.start(name: "weir-feed") {
                self.run()
                readers.follower.stopListening(number)
            }
        }
        guard hasStarted == nil else { return }
        readers.follower.stopListening(number)
        throw QueryError("insufficient-resources", "cannot start a thread")
    }

    func add(_ feed: FollowedFeed) { self.feeds.withLock { $0?.append(feed) } }

    /// Removes a feed, and returns whether it was the last one, after which the thread ends.
    func remove(_ feed: FollowedFeed) -> Bool {
        defer { self.poke() }
        return self.feeds.withLock { feeds in
            feeds?.removeAll { $0 === feed }
            if feeds?.isEmpty == true { feeds = nil }
            return feeds == nil
        }
    }

    /// Makes the thread examine the inputs again.
    func poke() { self.wakeup.signal() }

    private func run() {
        let follower: ViewFollower = self.readers.follower
        var (checkedAt, warnedAt, warning) = (Duration.zero, Duration.zero, String?.none)
        var job: UInt64?
        var unpublished: [ObjectIdentifier: (feed: FollowedFeed, firstRound: UInt64)] = [:]
        defer { self.follow([], in: &unpublished) }
        while let feeds = self.feeds.withLock({ $0 }) {
            var pause: Int64 = Self.pauseMilliseconds
            let (followed, newest, catalog, round, contactAt) = follower.state.withLock {
                ($0.views[self.view.oid], $0.views[-self.view.oid], $0.catalog, $0.finishedRound, $0.contactAt)
            }
            let choices: [Bool?] = feeds.map { feed in
                catalog.flatMap { feed.followed.readsUnpublished(self.view, in: $0) }
            }
            self.follow(
                zip(feeds, choices).filter { $1 ?? (unpublished[ObjectIdentifier($0)] != nil) }.map(\.0),
                in: &unpublished
            )
            for (feed, choice) in zip(feeds, choices) {
                let firstRound: UInt64 = unpublished[ObjectIdentifier(feed)]?.firstRound ?? feed.firstRound
                if let choice, let source = choice ? newest : followed, firstRound <= round {
                    feed.publish(source, contactAt: contactAt)
                }
                let (next, lagging) = feed.followed.advance()
                pause = min(pause, next)
                self.readers.hurryJobs(of: lagging.map(\.view))
            }
            // The warnings of a job do not concern its replacement.
            if exchange(&job, with: followed?.job?.id) != job { (checkedAt, warnedAt) = (.zero, .zero) }
            if follower.clock.now - checkedAt >= Self.warningInterval || warning != nil {
                checkedAt = follower.clock.now
                let found: String? = self.findWarning()
                if found != nil { warnedAt = follower.clock.now }
                if found != nil || follower.clock.now - warnedAt >= Self.warningDelay { warning = found }
                for feed in feeds { feed.publish(warning: unpublished[ObjectIdentifier(feed)] == nil ? warning : nil) }
            }
            self.wakeup.wait(milliseconds: pause)
        }
    }

    /// Follows the view's unpublished generation for exactly the given feeds.
    private func follow(
        _ wanted: [FollowedFeed],
        in known: inout [ObjectIdentifier: (feed: FollowedFeed, firstRound: UInt64)]
    ) {
        let follower: ViewFollower = self.readers.follower
        for feed in wanted where known[ObjectIdentifier(feed)] == nil {
            let round: UInt64 = follower.state.withLock {
                $0.stream(self.view.unpublished, tables: [], at: follower.clock.now)
            }
            known[ObjectIdentifier(feed)] = (feed, round)
            _ = follower.requestRound()
        }
        for (id, entry) in known where !wanted.contains(where: { $0 === entry.feed }) {
            known[id] = nil
            follower.state.withLock { $0.endStream(of: self.view.unpublished.oid, tables: []) }
        }
    }

    private func findWarning() -> String? {
        guard var current = self.readers.follower.state.withLock({ $0.views[self.view.oid]?.object }) else {
            return nil
        }
        current.current?.options.allowsStale = true
        do throws(QueryError) {
            guard let reading = try self.readers.reading(of: current, waitsForBuild: true) else { return nil }
            // The first warning may only say that the job is restarting, and a later one what it is waiting for.
            let notices = self.readers.warnings(of: current).compactMap { $0.notice(about: current) }
            let notice = notices.isEmpty ? nil : notices.prefix(Self.noticeLimit).joined(separator: "; ")
            return current.isCapture ? notice : reading.warning ?? notice
        } catch {
            return error.message
        }
    }
}
