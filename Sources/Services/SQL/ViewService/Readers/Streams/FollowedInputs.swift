internal import CatalogCore
internal import CoreTypes
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import QueryExecution

/// The shell of ``InputVersions`` for one stream, whose feeds supply the checkpoints.
final class FollowedInputs: StreamInputs {
    /// A checkpoint of one input.
    struct Rows: Sendable {
        let generation: String
        let versions: [ViewVersion]
        var confirmedAt: Duration?
    }

    private struct Stream {
        let feeds: [FollowedFeed]
        let tables: [CapturedRows]
        let delayLimit: Int64
        var core: InputVersions<Rows>
        var numbers: [Int64]
        var versionCount: Int64 = 0

        /// The newest barrier, and the states that the inputs had when a stage first reached it.
        var barrier: (checkpoint: Int64, states: [ViewFeedState])?

        /// The versions of the last checkpoints, whose manifests may not have been written yet.
        var recent: [Int64: SourceVersion] = [:]
        var hurriedAt = Int64.min

        /// The inputs whose unpublished generations the stream reads, and the version of the catalog that has decided so.
        var choice: (version: UInt64, unpublished: Set<Int>)?

        func state(of index: Int) -> ViewFeedState {
            var state = ViewFeedState()
            let rows: Rows? = self.core.current[index]?.content
            (state.versions, state.number, state.confirmedAt) = (
                rows?.versions ?? [], self.numbers[index], rows?.confirmedAt
            )
            return state
        }
    }

    private static let recentLimit = 8

    /// The shortest wait for a common version of which readers are told, in milliseconds.
    private static let delayMinimum: Int64 = 10_000

    /// The wait after which the jobs of the inputs are asked to catch up, and the interval between such requests.
    private static let hurryMilliseconds: (delay: Int64, interval: Int64) = (200, 1_000)

    private let stream = Mutex<Stream?>(nil)
    private var now: Int64 { SystemMonotonicClock().milliseconds }

    private let job: String

    init(forJob name: String) { self.job = name }

    /// Returns whether the stream reads the unpublished generation of a view, or nil if that is not known yet.
    func readsUnpublished(_ view: StoredObject, in catalog: CatalogState) -> Bool? {
        self.change { stream in
            if stream.choice.map({ $0.version < catalog.version }) ?? true {
                let choice = InputChoice(forJob: self.job, reading: stream.feeds.map(\.view.key), in: catalog)
                (stream.choice, stream.core.sides) = ((catalog.version, choice.unpublished), choice.sides)
            }
            // Another feed may have seen a newer catalog, which this one sees in its next round.
            return stream.choice?.version == catalog.version ? stream.choice?.unpublished.contains(view.oid) : nil
        } ?? nil
    }

    func begin(_ feeds: [any ViewFeed], tables: [CapturedRows], freshness: Int64?, allowsSkew: Bool) {
        var distinct: [FollowedFeed] = []
        for case let feed as FollowedFeed in feeds where !distinct.contains(where: { $0 === feed }) {
            distinct.append(feed)
        }
        self.stream.withLock { stream in
            stream = Stream(
                feeds: distinct,
                tables: tables,
                delayLimit: max(Self.delayMinimum, 2 * (freshness ?? 0)),
                core: InputVersions(count: distinct.count, freshness: freshness, allowsSkew: allowsSkew),
                numbers: distinct.map { _ in 0 }
            )
        }
        for feed in distinct { feed.poke() }
    }

    /// Releases the feeds, which refer to this object.
    func end() { self.stream.withLock { $0 = nil } }

    var versionCount: Int64 { self.stream.withLock { $0?.versionCount ?? 0 } }

    /// The tables that the stream reads from a capture, or nil until it has begun.
    var tables: [CapturedRows]? { self.stream.withLock { $0?.tables } }

    func reach(_ checkpoint: Int64) {
        let feeds: [FollowedFeed] =
            self.change { stream in
                guard checkpoint > stream.barrier?.checkpoint ?? .min else { return [] }
                stream.barrier = (checkpoint, stream.feeds.indices.map(stream.state))
                if case let versions = stream.core.current.compactMap({ $0?.version }), !versions.isEmpty {
                    stream.recent[checkpoint] = SourceVersion(combining: versions)
                }
                if stream.recent.count > Self.recentLimit, let oldest = stream.recent.keys.min() {
                    stream.recent[oldest] = nil
                }
                stream.core.noteBarrier()
                return stream.core.dueAt == nil ? [] : stream.feeds
            } ?? []
        for feed in feeds { feed.poke() }
    }

    func disclaim(_ checkpoint: Int64) {
        let digest = Int64(SystemEntropy().next() >> 2)
        self.change { $0.recent[checkpoint]?.disown(as: digest) }
    }

    func version(of checkpoint: Int64) -> SourceVersion? { self.stream.withLock { $0?.recent[checkpoint] } }

    func hurry() { self.change { $0.core.hurry(now: self.now) } }

    func state(of feed: FollowedFeed, after checkpoint: Int64) -> ViewFeedState {
        self.change(feed) { stream, index in
            if let barrier = stream.barrier, checkpoint < barrier.checkpoint { return barrier.states[index] }
            var state: ViewFeedState = stream.state(of: index)
            guard let since = stream.core.blockedSince, self.now - since >= stream.delayLimit else { return state }
            if stream.core.isWaitingForDeployment {
                state.warning = "it is waiting until all of its inputs have their new definitions"
            } else if let lagging = stream.core.lagging.first, stream.core.newest(of: lagging) != nil {
                state.delay =
                    "it is waiting for \(stream.feeds[lagging].title), which is behind another input with the same "
                    + "origin; allow_skew = true reads each input as it is"
            }
            return state
        } ?? ViewFeedState()
    }

    /// Adds the newest checkpoint of an input, which may be the same as before.
    func add(_ rows: Rows, _ version: SourceVersion, from feed: FollowedFeed) {
        self.change(feed) { stream, index in
            let last: InputVersions<Rows>.Entry? = stream.core.newest(of: index)
            // An idle view takes checkpoints too, whereas readers must acknowledge a new generation even if it is empty.
            if let last, last.content.generation == rows.generation, last.version.hasSameInput(as: version),
                last.content.versions.elementsEqual(rows.versions, by: { $0.isSame(as: $1) })
            {
                return stream.core.extend(index, until: version.until) {
                    $0.confirmedAt = rows.confirmedAt ?? $0.confirmedAt
                }
            }
            var rows = rows
            rows.confirmedAt = rows.confirmedAt ?? last?.content.confirmedAt
            stream.core.add(rows, version, to: index, now: self.now)
        }
    }

    /// Passes on the versions that are due, and returns the longest pause before the next call.
    ///
    /// `lagging` holds the inputs whose jobs must be asked to catch up.
    func advance() -> (pause: Int64, lagging: [FollowedFeed]) {
        let now: Int64 = self.now
        var (changed, lagging, pause) = ([FollowedFeed](), [FollowedFeed](), Int64.max)
        self.change { stream in
            let indexes: [Int] = stream.core.release(now: now)
            for index in indexes { stream.numbers[index] += 1 }
            if !indexes.isEmpty { (stream.versionCount, changed) = (stream.versionCount + 1, stream.feeds) }
            pause = stream.core.dueAt.map { max($0 - now, 1) } ?? .max
            guard let since = stream.core.blockedSince, stream.core.isAwaited(now: now) else { return }
            pause = min(pause, Self.hurryMilliseconds.delay)
            guard now - since >= Self.hurryMilliseconds.delay,
                now - Self.hurryMilliseconds.interval >= stream.hurriedAt,
                stream.core.isWaitingForDeployment
                    || stream.core.lagging.contains(where: { stream.core.newest(of: $0) != nil })
            else { return }
            (stream.hurriedAt, lagging) = (now, stream.feeds)
        }
        for feed in changed { feed.wakeReader() }
        return (pause, lagging)
    }

    @discardableResult private func change<Value: Sendable>(_ body: (inout Stream) -> Value) -> Value? {
        self.stream.withLock { stored in
            guard var stream = stored.take() else { return nil }
            defer { stored = stream }
            return body(&stream)
        }
    }

    @discardableResult
    private func change<Value: Sendable>(_ feed: FollowedFeed, _ body: (inout Stream, Int) -> Value) -> Value? {
        self.change { stream in stream.feeds.firstIndex { $0 === feed }.map { body(&stream, $0) } } ?? nil
    }
}
