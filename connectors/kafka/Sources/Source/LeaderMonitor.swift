internal import ConnectorKit
internal import Dispatch
internal import Synchronization

/// A thread that regularly asks the leaders for the ends of the partitions, on behalf of all readers of a source.
///
/// librdkafka does not report an empty fetch, so a reader cannot distinguish a quiet partition from an unreachable
/// one. The monitor asks about whole topics, because an outage of one leader can also block the producers of the others.
/// For a stream, it also lists the partitions, to notice new ones and deleted topics.
///
/// Isolation: any thread.
final class LeaderMonitor: Sendable {
    struct Report {
        /// The time at which the last answered request was sent.
        var askedAt: ContinuousClock.Instant?
        var ends: [TopicPartition: Int64] = [:]

        /// The reason why a later request has not been answered.
        var outage: String?

        /// The topics that matched a pattern and no longer exist.
        var deletedTopics: Set<String> = []
    }

    private struct State {
        var report = Report()
        var readers: [ObjectIdentifier: [TopicPartition]] = [:]
        var isRunning = false
        var isStream = false
    }

    /// The number of partitions of each selected topic, and the time at which to list them again.
    private struct Listing {
        var counts: [String: Int] = [:]
        var deletedTopics: Set<String> = []
        var dueAt: ContinuousClock.Instant?
    }

    private static let pause = DispatchTimeInterval.milliseconds(500)
    private static let restingPause = DispatchTimeInterval.seconds(4)

    /// The time after which a request is abandoned, and the leaders are looked up again.
    private static let timeout = Duration.seconds(6)

    /// The pause between listings as a multiple of their duration, which spares large clusters, and its maximum.
    private static let listingPauseFactor = 5
    private static let listingPauseLimit = Duration.seconds(1)

    /// How long a listing stays valid after the next one is due, which must exceed the thread's pause.
    private static let listingLifetime = (active: Duration.seconds(1), resting: Duration.seconds(5))

    private static let threadCount = Atomic(0)

    /// Whether any monitor's thread is still running.
    static var isRunning: Bool { self.threadCount.load(ordering: .acquiring) > 0 }

    let topics: TopicSelection
    let group = GroupOwnership()
    private let growth = Mutex(PartitionGrowth())
    private let configuration: KafkaConfiguration
    private let state = Mutex(State())
    private let pace = Mutex<(freshness: Int64?, isResting: Bool)>((nil, false))
    private let wakeup = DispatchSemaphore(value: 0)

    init(_ topics: TopicSelection, _ configuration: KafkaConfiguration) {
        self.topics = topics
        self.configuration = configuration
    }

    var hasUndiscoveredPartitions: Bool { self.growth.withLock { $0.hasUndiscovered } }

    /// Whether a partition may exist that no subtask reads, which cannot be ruled out during an outage.
    var holdsWatermark: Bool { self.report.outage != nil || self.growth.withLock { $0.holdsWatermark(now: .now) } }

    /// Records the splits that the stream is about to assign, and returns them.
    func noteDiscovered(_ splits: [StreamSplit]) -> [StreamSplit] {
        let topics = splits.compactMap { TopicPartition(name: $0.name)?.topic }
        let counts = Dictionary(topics.map { ($0, 1) }, uniquingKeysWith: +)
        self.growth.withLock { $0.noteDiscovered(counts, now: .now) }
        return splits
    }

    var report: Report { self.state.withLock { $0.report } }

    /// The freshness in milliseconds of the materialized view that reads the source, if any.
    var freshness: Int64? { self.pace.withLock { $0.freshness } }

    func setPace(freshness: Int64, isResting: Bool) {
        self.pace.withLock { $0 = (freshness, isResting) }
        guard !isResting else { return }
        // Signals must not accumulate during an outage.
        _ = self.wakeup.wait(timeout: .now())
        self.wakeup.signal()
    }

    /// Sets the partitions of a reader, and starts the thread if necessary.
    func watch(_ partitions: [TopicPartition], for reader: ObjectIdentifier, isStream: Bool) {
        let isRunning = self.state.withLock { state in
            state.readers[reader] = partitions
            if isStream { state.isStream = true }
            return exchange(&state.isRunning, with: true)
        }
        guard !isRunning else { return }
        Self.threadCount.add(1, ordering: .releasing)
        DispatchQueue(label: "weir-leaders").async {
            self.run()
            Self.threadCount.subtract(1, ordering: .releasing)
        }
    }

    /// Removes a reader.
    ///
    /// The thread ends after the last one. The caller does not wait for it, because a request may be in progress.
    func unwatch(_ reader: ObjectIdentifier) {
        if self.state.withLock({ $0.readers.removeValue(forKey: reader) != nil }) { self.wakeup.signal() }
    }

    /// Returns the partitions of all readers, or nil if the thread must end.
    private func watched() -> [TopicPartition]? {
        self.state.withLock { state in
            if state.readers.isEmpty { state = State() }
            return state.isRunning ? state.readers.values.flatMap(\.self) : nil
        }
    }

    private func update(_ listing: inout Listing, _ directory: borrowing TopicDirectory) throws(ConnectorError) {
        let start = ContinuousClock.now
        guard self.state.withLock({ $0.isStream }), start >= listing.dueAt ?? start else { return }
        let known = Set(self.state.withLock { $0.readers.values.joined().map(\.topic) }).union(listing.counts.keys)
        let counts = try directory.partitionCounts(of: self.topics)
        if self.topics.isPattern { listing.deletedTopics = listing.deletedTopics.union(known).subtracting(counts.keys) }
        listing.counts = counts
        listing.dueAt = .now + min(start.duration(to: .now) * Self.listingPauseFactor, Self.listingPauseLimit)
        let lifetime = self.pace.withLock { $0.isResting } ? Self.listingLifetime.resting : Self.listingLifetime.active
        self.growth.withLock { [dueAt = listing.dueAt] in
            $0.noteListed(counts, now: .now)
            $0.expiresAt = dueAt?.advanced(by: lifetime)
        }
    }

    /// Asks for the ends of all partitions of the watched topics, which `partitions` caches.
    private func ask(
        _ directory: inout TopicDirectory,
        about watched: [TopicPartition],
        _ partitions: inout [TopicPartition],
        _ listing: inout Listing
    ) throws(ConnectorError) {
        directory.renewDeadline()
        try self.update(&listing, directory)
        let deleted = listing.deletedTopics
        let watched = watched.filter { !deleted.contains($0.topic) }
        partitions.removeAll { deleted.contains($0.topic) }
        if !Set(partitions).isSuperset(of: watched) {
            partitions = []
            for topic in Set(watched.map(\.topic)) {
                directory.renewDeadline()
                partitions += try directory.partitions(of: topic)
            }
        }
        directory.renewDeadline()
        let askedAt = ContinuousClock.now
        let ends = zip(partitions, partitions.isEmpty ? [] : try directory.endPositions(of: partitions))
        let report = Report(askedAt: askedAt, ends: Dictionary(uniqueKeysWithValues: ends), deletedTopics: deleted)
        self.state.withLock { $0.report = report }
        self.group.check(self.configuration, directory)
    }

    private func run() {
        let notify: @Sendable (String) -> Void = { reason in self.state.withLock { $0.report.outage = reason } }
        var directory: TopicDirectory?
        var partitions: [TopicPartition] = []
        var listing = Listing()
        while let watched = self.watched() {
            do throws(ConnectorError) {
                if directory == nil {
                    directory = try TopicDirectory(self.configuration, timeout: Self.timeout, notify: notify)
                }
                try directory?.perform { directory throws(ConnectorError) in
                    try self.ask(&directory, about: watched, &partitions, &listing)
                }
            } catch {
                (partitions, listing.dueAt) = ([], nil)
                // A retried request has already reported a shorter reason.
                self.state.withLock {
                    if $0.report.outage?.hasPrefix("Weir ") != false { $0.report.outage = "Weir \(error.message)" }
                }
            }
            _ = self.wakeup.wait(
                timeout: .now() + (self.pace.withLock { $0.isResting } ? Self.restingPause : Self.pause)
            )
        }
    }
}

extension TopicDirectory {
    /// Lends out a directory that is stored in an optional.
    fileprivate mutating func perform(_ body: (inout Self) throws(ConnectorError) -> Void) throws(ConnectorError) {
        try body(&self)
    }
}
