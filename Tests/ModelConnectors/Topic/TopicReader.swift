import Columns
import ConnectorKit
import CoreTypes
import Platform

/// A reader of the committed messages of some partitions.
final class TopicReader: LogReader {
    private struct Partition {
        var split: StreamSplit
        var advance = SplitAdvance.unanswered
        var isPaused = false

        /// Whether the last record must be verified, as it is at the start and after a pause or an outage.
        var isInDoubt = true

        /// The last known end of the log, which includes open transactions.
        var end: Int64?

        /// The time since which an open transaction has hidden the next message.
        var blockedAt: Duration?

        var next: Int64 { self.split.position + self.split.gap }
    }

    private let source: TopicSource
    private let wake: @Sendable () -> Void
    private var watch: ModelWatch?
    private var partitions: [Partition] = []
    private var mergesByTime = false
    private var hasOutage = false
    private var mayHaveNewSplits = false

    /// The memory of the last poll's messages.
    private var buffers: [Buffer] = []

    init(_ source: TopicSource, wake: @escaping @Sendable () -> Void) {
        (self.source, self.wake) = (source, wake)
    }

    var warning: String? {
        if self.hasOutage {
            return "event time waits for the leaders of the partitions, because \(BrokerClient.outage)"
        }
        let now = SystemMonotonicClock().now
        return self.partitions.first { !$0.isPaused && now - ($0.blockedAt ?? now) >= .seconds(10) }.map {
            "\($0.split.name) holds back the watermark, because its records from offset \($0.next) are "
                + "behind an open transaction; its producer must commit or abort it"
        }
    }

    func add(_ splits: [StreamSplit]) {
        for split in splits {
            let isKnown = self.partitions.contains { $0.split.name == split.name }
            precondition(!isKnown, "a split must be added to a reader only once")
            self.partitions.append(Partition(split: split))
            self.watch = self.watch ?? self.source.server.watch(self.wake)
            self.wake()
        }
    }

    func setPaused(_ split: Int, _ isPaused: Bool) {
        self.partitions[split].isPaused = isPaused
        self.partitions[split].isInDoubt = true
        if !isPaused { self.wake() }
    }

    /// Updates what the reader knows about the broker, and returns its state unless it is unreachable.
    private func fetch() -> Broker? {
        let hadOutage = exchange(&self.hasOutage, with: !self.source.server.isReachable)
        guard !self.hasOutage else { return nil }
        let broker = self.source.server.current
        for index in self.partitions.indices {
            self.partitions[index].end = try? broker.log(of: self.partitions[index].split).end
            if hadOutage { self.partitions[index].isInDoubt = true }
        }
        if hadOutage { self.wake() }
        let count = self.source.topics.reduce(0) { $0 + (broker.topics[$1]?.count ?? 0) }
        self.mayHaveNewSplits = self.source.monitor.holdsWatermark(listing: count)
        return broker
    }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        block.reader = self
        self.buffers = []
        guard let broker = self.fetch() else { return }
        var logs: [(index: Int, log: Broker.Log)] = []
        for index in self.partitions.indices where !self.partitions[index].isPaused {
            logs.append((index, try self.checkedLog(of: index, in: broker)))
        }
        while !block.isFull {
            let heads = logs.compactMap { index, log in
                log.first(from: self.partitions[index].next).map { (index: index, offset: $0, message: $1) }
            }
            let next = self.mergesByTime ? heads.min { $0.message.timestamp < $1.message.timestamp } : heads.first
            guard let next else { break }
            guard !next.message.isCorrection || self.source.readsCorrections else {
                throw CorrectionHeader.refusal(at: "offset \(next.offset) of \(self.partitions[next.index].split.name)")
            }
            self.take(next.message, at: next.offset, of: next.index, into: block)
        }
        for (index, log) in logs where log.first(from: self.partitions[index].next) == nil {
            self.reachEnd(of: log, &self.partitions[index])
        }
        if block.isFull { self.wake() }
    }

    private func checkedLog(of index: Int, in broker: Broker) throws(ConnectorError) -> Broker.Log {
        let split = self.partitions[index].split
        let log = try broker.log(of: split)
        if exchange(&self.partitions[index].isInDoubt, with: false) { try log.verify(split) }
        if (log.start...log.end).contains(self.partitions[index].next) { return log }
        let message =
            "cannot read \(split.name) at position \(split.position): the offset is out of range; these records were "
            + "deleted before the job read them, or the topic was recreated; increase retention.ms, and start the job "
            + "without its checkpoints, with :from 'earliest or 'latest"
        throw ConnectorError(.external, retry: .never, message).with(.lostInput)
    }

    private func take(_ message: Broker.Message, at offset: Int64, of index: Int, into block: MessageBlock) {
        let (key, value) = (message.key.map { Buffer(copying: $0) }, message.value.map { Buffer(copying: $0) })
        self.buffers += [key, value].compactMap(\.self)
        let time = message.timestamp
        unsafe block.append(
            StreamMessage(
                value: value.map { unsafe UnsafeRawBufferPointer(start: $0.bytes.base, count: $0.bytes.count) },
                key: key.map { unsafe UnsafeRawBufferPointer(start: $0.bytes.base, count: $0.bytes.count) },
                timestamp: time,
                position: offset,
                split: index
            )
        )
        let split = StreamSplit(name: self.partitions[index].split.name, position: offset + 1, recordTime: time)
        self.partitions[index].split = split
        self.partitions[index].blockedAt = nil
        guard self.partitions[index].advance == .unanswered else { return }
        self.partitions[index].advance = .reading
        self.source.monitor.noteFirst(split)
    }

    private func reachEnd(of log: Broker.Log, _ partition: inout Partition) {
        let (old, gap) = (partition.split, max(0, log.stableEnd - partition.split.position))
        partition.split = StreamSplit(name: old.name, position: old.position, recordTime: old.recordTime, gap: gap)
        partition.advance = .caughtUp
        partition.blockedAt = log.stableEnd < log.end ? partition.blockedAt ?? SystemMonotonicClock().now : nil
    }

    func mergeByTime(memoryBytes: Int) { self.mergesByTime = true }
    func confirmEnds() -> Int64? { self.partitions.isEmpty || self.fetch() == nil ? nil : 0 }
    func checkForNewSplits() -> Bool { self.fetch() == nil || self.mayHaveNewSplits }
    func gap(of split: Int) -> Int64 { self.partitions[split].split.gap }
    func partition(of split: Int) -> (topic: String, number: Int) { self.partitions[split].split.topicPartition }

    func endPosition(of split: Int) -> Int64? {
        let partition = self.partitions[split]
        return partition.end.map { partition.split.position + max(0, $0 - partition.next) }
    }

    func advance(of split: Int) -> SplitAdvance {
        let advance = self.partitions[split].advance
        return advance == .caughtUp && self.hasOutage ? .reading : advance
    }

    /// The model passes on no headers.
    func appendHeaders(of message: StreamMessage, to bytes: inout [UInt8]) {}

    func publish(_ positions: [StreamSplit]) {
        guard let broker = self.fetch() else { return }
        for split in positions {
            let ((topic, number), group) = (split.topicPartition, self.source.group)
            guard broker.published(topic, group: group)[number] != split.position else { continue }
            self.source.server.change {
                $0.positions[topic, default: [:]][group, default: [:]][number] = split.position
            }
        }
    }

    func close() { self.watch = nil }
}
