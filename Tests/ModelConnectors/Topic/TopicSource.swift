import ConnectorKit
import CoreTypes
import Locks
import Platform

/// A source whose splits are the partitions of model topics.
struct TopicSource: LogSource {
    let topics: [String]
    let group: String
    let server: ModelServer<Broker>
    let monitor: TopicMonitor
    let readsCorrections: Bool
    private(set) var scan = LogScan()
    private let start: SettingValue?
    private var tell: @Sendable (String) -> Void = { _ in }

    init(_ call: ConnectorSettings, _ server: ModelServer<Broker>) throws(ConnectorError) {
        (self.topics, self.group, self.start) = (call.texts, call.text("group") ?? "", call.options["from"])
        (self.server, self.monitor) = (server, TopicMonitor(server))
        self.readsCorrections = call.boolean(CorrectionHeader.option) == true
        func time(_ name: String) -> Int64? { if case .integer(let time)? = call.options[name] { time } else { nil } }
        let (from, until) = (time("from") ?? 0, time("until") ?? .max)
        guard from <= until else { throw call.error("option :until must not be earlier than the start") }
        if (from, until) != (0, .max) { self.scan.times = from..<until }
        self.scan.isText = call.text("format") == "text"
    }

    var summary: String { "model topic \(self.topics.joined(separator: ", "))" }
    var discoveryMilliseconds: Int64 { self.monitor.hasUndiscoveredPartitions ? 1_000 : 30_000 }

    /// Readers always know the current ends and select no topics by pattern, so they need no pace and log nothing.
    var sourceCapabilities: SourceCapabilities {
        .init {
            $0.log = self
            $0.logWarnings = { _ in }
            $0.pace = { _, _ in }
        }
    }

    func telling(_ tell: @escaping @Sendable (String) -> Void) -> any StreamSource {
        var source = self
        source.tell = tell
        return source
    }

    func excludes(split name: String) -> Bool {
        let (topic, number) = StreamSplit(name: name, position: 0).topicPartition
        return number >= 0 && !self.topics.contains(topic)
    }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] {
        self.monitor.noteDiscovered(try self.list(from: self.start).map(\.split))
    }

    func discoverLaterSplits() throws(ConnectorError) -> [StreamSplit] {
        self.monitor.noteDiscovered(try self.list(from: nil).map(\.split))
    }

    func ranges(isWhole: Bool, noting note: (String) -> Void) throws(ConnectorError) -> [LogRange] {
        try self.list(from: isWhole ? nil : self.start).compactMap { split, log in
            if !isWhole, log.stableEnd < log.end {
                note("\(split.name) is read only up to offset \(log.stableEnd), where an open transaction starts")
            }
            return split.position < log.stableEnd ? LogRange(split.name, split.position..<log.stableEnd) : nil
        }
    }

    private func list(from start: SettingValue?) throws(ConnectorError) -> [(split: StreamSplit, log: Broker.Log)] {
        func retries() -> Bool {
            self.tell(BrokerClient.outage)
            return true
        }
        let broker = try BrokerClient(self.server).call(retries: retries) { $0 }
        var splits: [(split: StreamSplit, log: Broker.Log)] = []
        for topic in self.topics {
            for (number, log) in try broker.logs(of: topic).enumerated() {
                let position =
                    switch start {
                    case .string("latest"): log.stableEnd
                    case .string("committed"): broker.published(topic, group: self.group)[number] ?? log.start
                    case .integer(let time): log.first(from: log.start, time: time)?.offset ?? log.stableEnd
                    default: log.start
                    }
                splits.append((StreamSplit(name: "\(topic)/\(number)", position: position), log))
            }
        }
        return splits
    }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) -> any StreamReader { TopicReader(self, wake: wake) }
    func makeLogReader(wake: @escaping @Sendable () -> Void) -> any LogReader { TopicReader(self, wake: wake) }
    func makeWitness() -> (any StreamWitness)? { self.monitor }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        throw TopicConnector.directUse
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw TopicConnector.directUse
    }
}

/// The knowledge about new partitions and recreated topics that a source shares with its readers in one process.
final class TopicMonitor: StreamWitness, Sendable {
    /// The time that is allowed for a discovered partition to reach its subtask.
    private static let assignmentTime = Duration.seconds(3)

    private let server: ModelServer<Broker>
    private let growth = Mutex<(listed: Int?, discovered: Int?, assignedAt: Duration)>((nil, nil, .zero))

    /// The first record that was read from each topic, which reveals a recreation before the first checkpoint.
    private let landmarks = Mutex<[String: StreamSplit]>([:])

    init(_ server: ModelServer<Broker>) { self.server = server }

    var hasUndiscoveredPartitions: Bool { self.growth.withLock { $0.listed ?? 0 > $0.discovered ?? .max } }

    func noteDiscovered(_ splits: [StreamSplit]) -> [StreamSplit] {
        self.growth.withLock {
            if splits.count > $0.discovered ?? .max { $0.assignedAt = SystemMonotonicClock().now + Self.assignmentTime }
            $0.discovered = max(splits.count, $0.discovered ?? 0)
        }
        return splits
    }

    /// Records the current number of partitions, and returns whether one of them may have no reader yet.
    func holdsWatermark(listing count: Int) -> Bool {
        let now = SystemMonotonicClock().now
        return self.growth.withLock {
            if count > $0.listed ?? .max { $0.assignedAt = now + Self.assignmentTime }
            $0.listed = count
            return count > $0.discovered ?? .max || now < $0.assignedAt
        }
    }

    func noteFirst(_ split: StreamSplit) {
        self.landmarks.withLock { $0.merge([split.topicPartition.topic: split]) { first, _ in first } }
    }

    /// Checks only the newest record of each topic, like the witness of Kafka.
    func check(_ splits: [StreamSplit]) throws(ConnectorError) -> Bool {
        var newest = self.landmarks.withLock { $0 }
        for split in splits.sorted(by: { $0.recordTime ?? 0 < $1.recordTime ?? 0 }) where split.recordTime != nil {
            newest[split.topicPartition.topic] = split
        }
        guard !newest.isEmpty else { return true }
        guard let broker = try? BrokerClient(self.server).call(within: .seconds(2), { $0 }) else { return false }
        for split in newest.values.sorted(by: { $0.name < $1.name }) {
            guard let log = try? broker.log(of: split) else { return false }
            try log.verify(split)
        }
        return true
    }

    func close() {}
}
