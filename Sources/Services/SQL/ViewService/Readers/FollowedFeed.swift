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
        var generation: String?
    }

    private let view: StoredObject
    private let readers: ViewReaders
    private let shared = Mutex(Shared())

    /// The interval at which the view's warnings are checked, and the longest wait for a change.
    private static let warningInterval = Duration.seconds(1)
    private static let pauseMilliseconds: Int64 = 1_000

    /// The time for which a warning outlasts its cause, because a job that keeps failing looks healthy between failures.
    private static let warningDelay = Duration.seconds(3)

    /// The number of the view's warnings that its readers repeat.
    private static let noticeLimit = 3

    /// Takes over a view that is being followed.
    init(_ view: StoredObject, _ readers: ViewReaders) throws {
        (self.view, self.readers) = (view, readers)
        try DetachedThread.start(name: "weir-feed") {
            var checkedAt = Duration.zero
            try? readers.follower.wait(QueryCancellation(), pause: Self.pauseMilliseconds) { () -> Void? in
                self.publishVersion()
                if readers.follower.clock.now - checkedAt >= Self.warningInterval || self.state.warning != nil {
                    checkedAt = readers.follower.clock.now
                    self.publishWarning()
                }
                return nil
            }
        }
    }

    var state: ViewFeedState { self.shared.withLock { $0.state } }
    func observe(_ wake: @escaping @Sendable () -> Void) { self.shared.withLock { $0.wake = wake } }
    func hurry() { _ = self.readers.follower.requestRound() }

    private func publishVersion() {
        let (known, round, contactAt) = self.readers.follower.state.withLock {
            ($0.views[self.view.oid], $0.finishedRound, $0.contactAt)
        }
        guard let followed = known, followed.firstRound <= round else { return }
        let wake = self.shared.withLock { shared in
            shared.state.isDropped = followed.object == nil
            guard let served = followed.served else { return shared.wake }
            shared.state.rowError = served.rowError.map {
                "the materialized view '\(self.view.name)' has failed: \($0)"
            }
            guard served.rowError == nil else {
                shared.state.warning = shared.state.warning ?? shared.state.rowError
                return shared.wake
            }
            // An idle view takes checkpoints too, whereas readers must acknowledge a new generation even if it is empty.
            if exchange(&shared.generation, with: served.generation) != served.generation
                || !served.versions.elementsEqual(shared.state.versions, by: { $0.isSame(as: $1) })
            {
                (shared.state.versions, shared.state.number) = (served.versions, shared.state.number + 1)
            }
            if !followed.isBehind, followed.problem == nil, followed.job?.id == served.job {
                shared.state.confirmedAt = contactAt
            }
            return shared.wake
        }
        wake?()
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
