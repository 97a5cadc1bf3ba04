internal import CatalogCore
internal import Columns
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import QueryExecution

/// The feed of one materialized view in a worker, which lasts as long as that process.
final class FollowedFeed: ViewFeed {
    private struct Shared {
        var state = ViewFeedState()
        var wake: (@Sendable () -> Void)?
        var warnedAt = Duration.zero

        /// The reason why the newest checkpoint of a capture is not passed on.
        var obstacle: String?
    }

    private let view: StoredObject
    private let readers: ViewReaders
    private let shared = Mutex(Shared())
    private let wakeup: Wakeup

    /// The interval at which the view's warnings are checked, and the longest wait for a change.
    private static let warningInterval = Duration.seconds(1)
    private static let pauseMilliseconds: Int64 = 1_000

    /// The time for which a warning outlasts its cause, because a job that keeps failing looks healthy between failures.
    private static let warningDelay = Duration.seconds(3)

    /// The number of the view's warnings that its readers repeat.
    private static let noticeLimit = 3

    /// Takes over a view that is being followed.
    init(_ view: StoredObject, _ readers: ViewReaders) throws {
        (self.view, self.readers, self.wakeup) = (view, readers, readers.follower.listen())
        try DetachedThread.start(name: "weir-feed") {
            var checkedAt = Duration.zero
            while true {
                self.publishVersion()
                let (pause, lagging) = readers.inputs.advance()
                self.wakeReader()
                readers.hurryJobs(of: lagging.map(\.view))
                if readers.follower.clock.now - checkedAt >= Self.warningInterval
                    || self.shared.withLock({ $0.state.warning != nil })
                {
                    checkedAt = readers.follower.clock.now
                    self.publishWarning()
                }
                self.wakeup.wait(milliseconds: min(pause, Self.pauseMilliseconds))
            }
        }
    }

    var inputs: any StreamInputs { self.readers.inputs }
    var title: String { self.view.isCapture ? "the capture of the database" : self.view.title }

    func state(after checkpoint: Int64) -> ViewFeedState {
        var state: ViewFeedState = self.readers.inputs.state(of: self, after: checkpoint)
        self.shared.withLock { shared in
            (state.isDropped, state.rowError) = (shared.state.isDropped, shared.state.rowError)
            state.warning = shared.state.warning ?? shared.obstacle
        }
        return state
    }

    func observe(_ wake: @escaping @Sendable () -> Void) { self.shared.withLock { $0.wake = wake } }
    func wakeReader() { self.shared.withLock { $0.wake }?() }

    /// Makes the feed's thread examine the inputs again.
    func poke() { self.wakeup.signal() }

    func hurry() {
        self.readers.inputs.hurry()
        _ = self.readers.follower.requestRound()
    }

    private func publishVersion() {
        let (known, round, contactAt) = self.readers.follower.state.withLock {
            ($0.views[self.view.oid], $0.finishedRound, $0.contactAt)
        }
        guard let followed = known, followed.firstRound <= round else { return }
        self.shared.withLock { shared in
            shared.state.isDropped = followed.object == nil
            shared.state.rowError = followed.served?.rowError.map {
                "the materialized view '\(self.view.name)' has failed: \($0)"
            }
            shared.state.warning = shared.state.warning ?? shared.state.rowError
        }
        guard let served = followed.served, served.rowError == nil, let versions = self.select(served.versions) else {
            return
        }
        var version: SourceVersion = served.version
        if self.view.isCapture { version.origins[self.view.oid]?.read = Set(versions.map(\.number)) }
        let isNewest: Bool = !followed.isBehind && followed.problem == nil && followed.job?.id == served.job
        let rows = FollowedInputs.Rows(
            generation: served.generation,
            versions: versions,
            confirmedAt: isNewest ? contactAt : nil
        )
        self.readers.inputs.add(rows, version, from: self)
    }

    /// Returns the newest copy of each table that the stream reads, or nil unless a capture has all of them.
    private func select(_ versions: [ViewVersion]) -> [ViewVersion]? {
        guard self.view.isCapture else { return versions }
        guard let needs = self.readers.inputs.tables else { return nil }
        let found: [ViewVersion?] = needs.map { need in versions.last { $0.part?.serves(need) == true } }
        let obstacle: String? = found.firstIndex { $0 == nil }.map {
            "the capture of the database lacks '\(needs[$0].table)' or some of its columns, until the next snapshot"
        }
        self.shared.withLock { $0.obstacle = obstacle }
        return obstacle == nil ? found.compactMap(\.self) : nil
    }

    private func publishWarning() {
        var warning: String?
        do throws(QueryError) {
            guard var current = self.readers.follower.state.withLock({ $0.views[self.view.oid]?.object }) else {
                return
            }
            current.current?.options.allowsStale = true
            guard let reading = try self.readers.reading(of: current, waitsForBuild: true) else { return }
            // The first warning may only say that the job is restarting, and a later one what it is waiting for.
            let notices = self.readers.warnings(of: current).compactMap { $0.notice(about: current) }
            let notice = notices.isEmpty ? nil : notices.prefix(Self.noticeLimit).joined(separator: "; ")
            warning = current.isCapture ? notice : reading.warning ?? notice
        } catch {
            warning = error.message
        }
        let now = self.readers.follower.clock.now
        self.shared.withLock { shared in
            if warning != nil { shared.warnedAt = now }
            if warning != nil || now - shared.warnedAt >= Self.warningDelay { shared.state.warning = warning }
        }
    }
}
