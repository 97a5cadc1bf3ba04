public import ConnectorKit
internal import Platform
internal import TableKit

/// A source that reads topics.
///
/// Each partition is a split named `topic/partition`, whose positions are its offsets.
public struct KafkaSource: Source, StreamSource {
    /// The times that were probably given in seconds by mistake.
    private static let timesIn1970: Range<Int64> = 1..<10_000_000_000

    /// The time for which a batch job waits for the transactions that were open at its start.
    private static let transactionTimeout = Duration.seconds(60)
    private static let transactionPollMilliseconds: Int64 = 500

    let topics: TopicSelection
    let start: StartPosition
    let configuration: KafkaConfiguration
    package var scan = LogScan()

    /// Whether the option `until` is set, which only batch jobs support.
    var hasEnd = false

    /// The reference records used to detect recreated topics, which this process's readers share with ``LogWitness``.
    private let landmarks = LogLandmarks()
    private let monitor: LeaderMonitor

    /// The callback that receives a description of what the source is waiting for.
    private(set) var notify: @Sendable (String) -> Void = { _ in }

    /// The time for which a new job waits for a missing topic, which is longer if it can report that it is waiting.
    private var topicTimeout = TopicDirectory.propagationTimeout

    init(topics: TopicSelection, start: StartPosition, configuration: KafkaConfiguration) {
        self.topics = topics
        self.start = start
        self.configuration = configuration
        self.monitor = LeaderMonitor(topics, configuration)
    }

    public func telling(_ notify: @escaping @Sendable (String) -> Void) -> any StreamSource {
        var source = self
        source.notify = notify
        source.topicTimeout = TopicDirectory.timeout
        return source
    }

    public var summary: String { "Kafka \(self.topics)" }

    public func discoverSplits() throws(ConnectorError) -> [StreamSplit] {
        guard !self.hasEnd else {
            throw ConnectorError(.user, retry: .never, "cannot use :until in a stream: \(StartPosition.endRefusal)")
        }
        return self.monitor.noteDiscovered(try self.discoverSplits(from: self.start, waiting: self.topicTimeout))
    }

    /// Returns the splits with their earliest positions.
    ///
    /// A new partition or newly matching topic is read from its start, because records may have been written between
    /// its creation and its discovery.
    public func discoverLaterSplits() throws(ConnectorError) -> [StreamSplit] {
        self.monitor.noteDiscovered(try self.discoverSplits(from: .earliest))
    }

    public var discoveryMilliseconds: Int64 { self.monitor.hasUndiscoveredPartitions ? 1_000 : 30_000 }

    package func excludes(split name: String) -> Bool {
        guard let partition = TopicPartition(name: name) else { return false }
        return (try? self.topics.selects(partition.topic)) == false
    }

    public func makeStreamReader(
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamReader {
        try self.makeLogReader(wake: wake)
    }

    package func makeLogReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any LogReader {
        try KafkaReader(self.configuration, landmarks: self.landmarks, monitor: self.monitor, wake: wake)
    }

    public func makeWitness() -> (any StreamWitness)? { LogWitness(self.configuration, self.landmarks, self.monitor) }

    public func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        throw self.refusal
    }

    public func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw self.refusal
    }

    private var refusal: ConnectorError {
        let message = "cannot read \(self.summary) directly: a batch job must get its source from the catalogue"
        return ConnectorError(.user, retry: .never, message)
    }

    package func ranges(isWhole: Bool, noting note: (String) -> Void) throws(ConnectorError) -> [LogRange] {
        let splits = try self.discoverSplits(from: isWhole ? .earliest : self.start, waiting: self.topicTimeout)
        let partitions = try splits.map(TopicPartition.init(split:))
        // The high watermarks are requested first, so that only an open transaction can keep an end below them.
        let highs =
            isWhole ? [] : try TopicDirectory(self.configuration, seesUncommitted: true).endPositions(of: partitions)
        let ends = try self.stableEnds(of: partitions, reaching: highs)
        if !isWhole, self.start == .latest {
            note("\(self.summary) is read from its end, so the job reads no messages")
        }
        for (name, time) in [("from", self.scan.times?.lowerBound), ("until", self.scan.times?.upperBound)] {
            guard !isWhole, let time, Self.timesIn1970.contains(time) else { continue }
            note(
                "the option \(name) counts milliseconds, so \(time) is a time in 1970; if it is in seconds, write \(time)000"
            )
        }
        return zip(splits, ends).filter { $0.position < $1 }.map { LogRange($0.name, $0.position..<$1) }
    }

    /// Waits until no open transaction hides the committed records before the given offsets, and returns the ends.
    private func stableEnds(of partitions: [TopicPartition], reaching highs: [Int64]) throws(ConnectorError) -> [Int64]
    {
        let (limit, pause) = (TimeLimit(Self.transactionTimeout), Wakeup())
        while true {
            let ends = try TopicDirectory(self.configuration).endPositions(of: partitions)
            guard let index = highs.indices.first(where: { ends[$0] < highs[$0] }) else { return ends }
            guard !limit.isOver, ConnectorCaller.current?.isCancelled() != true else {
                let message =
                    "cannot read \(partitions[index].name) after offset \(ends[index]): a transaction is still open "
                    + "there; run the job again after its producer has committed or aborted it"
                throw ConnectorError(.external, retry: .never, message)
            }
            pause.wait(milliseconds: Self.transactionPollMilliseconds)
        }
    }

    // MARK: - Discovery

    private func discoverSplits(
        from start: StartPosition,
        waiting timeout: Duration = .zero
    ) throws(ConnectorError) -> [StreamSplit] {
        let directory = try TopicDirectory(self.configuration, notify: self.notify)
        var partitions: [TopicPartition] = []
        for topic in try self.topicNames(directory) {
            partitions += try directory.partitions(of: topic, waiting: timeout)
        }
        guard partitions.count <= TopicDirectory.partitionLimit else {
            let limit = TopicDirectory.partitionLimit
            let message =
                "cannot read \(self.summary): there are \(partitions.count) partitions, and the limit is \(limit); "
                + "specify fewer topics"
            throw ConnectorError(.user, retry: .never, message)
        }
        let positions = try Self.positions(of: partitions, from: start, directory)
        return zip(partitions, positions).map { StreamSplit(name: $0.name, position: $1) }
    }

    private func topicNames(_ directory: borrowing TopicDirectory) throws(ConnectorError) -> [String] {
        if case .names(let names) = self.topics { return names }
        let all = try directory.topicNames()
        var names: [String] = []
        for name in all where try self.topics.selects(name) { names.append(name) }
        guard !names.isEmpty else {
            let message =
                "cannot read \(self.summary) from \(self.configuration): none of its \(all.count) topics matches; "
                + "patterns match whole names, so use \"events.*\" for all topics that start with events"
            throw ConnectorError(.user, retry: .after(.seconds(30)), message)
        }
        return names
    }

    private static func positions(
        of partitions: [TopicPartition],
        from start: StartPosition,
        _ directory: borrowing TopicDirectory
    ) throws(ConnectorError) -> [Int64] {
        switch start {
        case .earliest:
            return try directory.firstPositions(of: partitions)
        case .latest:
            return try directory.endPositions(of: partitions)
        case .committed:
            let firsts = try directory.firstPositions(of: partitions)
            return zip(try directory.committedPositions(of: partitions), firsts).map { $0 ?? $1 }
        case .committedOrLatest:
            let ends = try directory.endPositions(of: partitions)
            return zip(try directory.committedPositions(of: partitions), ends).map { $0 ?? $1 }
        case .time(let time):
            // Query the end offsets first, so that a record that arrives between the two queries is not skipped.
            let ends = try directory.endPositions(of: partitions)
            return zip(try directory.positions(of: partitions, at: time), ends).map { $0 ?? $1 }
        }
    }
}

extension KafkaSource: LogSource {
    package var sourceCapabilities: SourceCapabilities {
        .init { ($0.log, $0.logWarnings, $0.pace) = (self, self.logWarnings, self.pace) }
    }

    package func pace(freshnessMilliseconds: Int64, isResting: Bool) {
        self.monitor.setPace(freshness: freshnessMilliseconds, isResting: isResting)
    }

    package func logWarnings(to log: @escaping @Sendable (String) -> Void) {
        self.configuration.warnings.send(losses: log, advice: ConnectorCaller.current?.warn)
    }
}
