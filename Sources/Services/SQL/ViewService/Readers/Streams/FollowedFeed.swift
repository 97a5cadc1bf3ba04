internal import CatalogCore
internal import Columns
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import QueryExecution

/// The feed of one materialized view to one stream.
final class FollowedFeed: ViewFeed {
    private struct Shared {
        var state = ViewFeedState()
        var wake: (@Sendable () -> Void)?
        var hasVersion: Bool = false

        /// The time until which the stream is woken after every round, because it may be waiting for a confirmation.
        var awakeUntil = Duration.zero

        /// The reason why the newest checkpoint of a capture is not passed on.
        var obstacle: String?
    }

    let feeder: ViewFeeder
    let followed: FollowedInputs

    /// The tables that the stream reads, if the view is a capture.
    let tables: [String]

    /// The first round that started after the stream, which may have read newer checkpoints than earlier rounds found.
    let firstRound: UInt64
    private let shared = Mutex(Shared())

    private static let awakeTime = Duration.seconds(1)

    init(_ feeder: ViewFeeder, _ inputs: FollowedInputs, tables: [String], firstRound: UInt64) {
        (self.feeder, self.followed, self.tables, self.firstRound) = (feeder, inputs, tables, firstRound)
    }

    var view: StoredObject { self.feeder.view }
    var inputs: any StreamInputs { self.followed }
    var title: String { self.view.isCapture ? "the capture of the database" : self.view.title }
    private var now: Duration { self.feeder.readers.follower.clock.now }

    func state(after checkpoint: Int64) -> ViewFeedState {
        var state: ViewFeedState = self.followed.state(of: self, after: checkpoint)
        self.shared.withLock { shared in
            (state.isDropped, state.rowError) = (shared.state.isDropped, shared.state.rowError)
            state.warning = shared.state.warning ?? shared.state.rowError ?? shared.obstacle ?? state.warning
        }
        return state
    }

    func observe(_ wake: @escaping @Sendable () -> Void) { self.shared.withLock { $0.wake = wake } }
    func wakeReader() { self.shared.withLock { $0.wake }?() }
    func poke() { self.feeder.poke() }

    func hurry() {
        self.shared.withLock { [now] in $0.awakeUntil = now + Self.awakeTime }
        self.followed.hurry()
        _ = self.feeder.readers.follower.requestRound()
    }

    func publish(warning: String?) { self.shared.withLock { $0.state.warning = warning } }

    /// Passes on the newest checkpoint, which may be the same as before.
    func publish(_ view: FollowedView, contactAt: Duration) {
        let isLoaded: Bool = view.loadedRound >= self.firstRound && view.problem == nil
        // A capture is replaced instead, and its readers have its warning.
        let isDoubted: Bool = !self.view.isCapture && view.object?.current?.options.allowsStale != true
        let defect: String? = view.served?.rowError ?? (isDoubted ? view.served?.doubt : nil)
        let (mayRead, wakes) = self.shared.withLock { [now] shared in
            shared.hasVersion = shared.hasVersion || isLoaded
            shared.state.isDropped = view.object == nil
            shared.state.rowError = (shared.hasVersion ? defect : nil).map {
                "the materialized view '\(self.view.name)' has failed: \($0)"
            }
            return (shared.hasVersion, shared.state.isDropped || now < shared.awakeUntil)
        }
        defer { if wakes { self.wakeReader() } }
        // The stream may already have read the successor of a replaced generation, before that was published.
        guard mayRead, let served = view.served, defect == nil, served.generation == view.object?.current?.id,
            let versions = self.select(served.versions)
        else { return }
        var version: SourceVersion = served.version
        if self.view.isCapture { version.origins[self.view.oid]?.read = Set(versions.map(\.number)) }
        let isNewest: Bool = !view.isBehind && view.problem == nil && view.job?.id == served.job
        let rows = FollowedInputs.Rows(
            generation: served.generation,
            versions: versions,
            confirmedAt: isNewest ? contactAt : nil
        )
        self.followed.add(rows, version, from: self)
    }

    /// Returns the newest copy of each table that the stream reads, or nil unless a capture has all of them.
    private func select(_ versions: [ViewVersion]) -> [ViewVersion]? {
        guard self.view.isCapture else { return versions }
        guard let needs = self.followed.tables else { return nil }
        let found: [ViewVersion?] = needs.map { need in versions.last { $0.part?.serves(need) == true } }
        let obstacle: String? = found.firstIndex { $0 == nil }.map {
            "the capture of the database lacks '\(needs[$0].table)' or some of its columns, until the next snapshot"
        }
        self.shared.withLock { $0.obstacle = obstacle }
        return obstacle == nil ? found.compactMap(\.self) : nil
    }
}
