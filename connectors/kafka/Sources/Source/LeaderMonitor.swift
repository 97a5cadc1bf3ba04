internal import ConnectorKit
internal import Dispatch
internal import Synchronization

/// A thread that regularly asks the leaders for the ends of the partitions, on behalf of all readers of a source.
///
/// librdkafka does not report an empty fetch, so a reader cannot distinguish a quiet partition from an unreachable
/// one. The monitor asks about whole topics, because an outage of one leader can also block the producers of the others.
///
/// Isolation: any thread.
final class LeaderMonitor: Sendable {
    struct Report {
        /// The time at which the last answered request was sent.
        var askedAt: ContinuousClock.Instant?
        var ends: [TopicPartition: Int64] = [:]

        /// The reason why a later request has not been answered.
        var outage: String?
    }

    private struct State {
        var report = Report()
        var readers: [ObjectIdentifier: [TopicPartition]] = [:]
        var isRunning = false
    }

    private static let pause = DispatchTimeInterval.milliseconds(500)
    private static let restingPause = DispatchTimeInterval.seconds(4)

    /// The time after which a request is abandoned, and the leaders are looked up again.
    private static let timeout = Duration.seconds(6)

    private static let threadCount = Atomic(0)

    /// Whether any monitor's thread is still running.
    static var isRunning: Bool { self.threadCount.load(ordering: .acquiring) > 0 }

    private let configuration: KafkaConfiguration
    private let state = Mutex(State())
    private let pace = Mutex<(freshness: Int64?, isResting: Bool)>((nil, false))
    private let wakeup = DispatchSemaphore(value: 0)

    init(_ configuration: KafkaConfiguration) { self.configuration = configuration }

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
    func watch(_ partitions: [TopicPartition], for reader: ObjectIdentifier) {
        let isRunning = self.state.withLock { state in
            state.readers[reader] = partitions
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

    private func run() {
        let notify: @Sendable (String) -> Void = { reason in self.state.withLock { $0.report.outage = reason } }
        var directory: TopicDirectory?
        var partitions: [TopicPartition] = []
        while let watched = self.watched() {
            do throws(ConnectorError) {
                if directory == nil {
                    directory = try TopicDirectory(self.configuration, timeout: Self.timeout, notify: notify)
                }
                if !Set(partitions).isSuperset(of: watched) {
                    partitions = []
                    for topic in Set(watched.map(\.topic)) {
                        directory?.renewDeadline()
                        partitions += try directory?.partitions(of: topic) ?? []
                    }
                }
                directory?.renewDeadline()
                let askedAt = ContinuousClock.now
                let ends = zip(partitions, try directory?.endPositions(of: partitions) ?? [])
                let report = Report(askedAt: askedAt, ends: Dictionary(uniqueKeysWithValues: ends))
                self.state.withLock { $0.report = report }
            } catch {
                partitions = []
                self.state.withLock { $0.report.outage = $0.report.outage ?? "Weir \(error.message)" }
            }
            _ = self.wakeup.wait(
                timeout: .now() + (self.pace.withLock { $0.isResting } ? Self.restingPause : Self.pause)
            )
        }
    }
}
