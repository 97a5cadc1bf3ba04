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
        while let feeds = self.feeds.withLock({ $0 }) {
            var pause: Int64 = Self.pauseMilliseconds
            let (followed, round, contactAt) = follower.state.withLock {
                ($0.views[self.view.oid], $0.finishedRound, $0.contactAt)
            }
            for feed in feeds {
                if let followed, feed.firstRound <= round { feed.publish(followed, contactAt: contactAt) }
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
                for feed in feeds { feed.publish(warning: warning) }
            }
            self.wakeup.wait(milliseconds: pause)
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
