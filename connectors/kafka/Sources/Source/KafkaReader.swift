internal import CRdkafka
internal import ConnectorKit
internal import CoreTypes
internal import TableKit

/// A stream reader that uses one Kafka consumer with explicitly assigned partitions and joins no consumer group.
///
/// Messages point into librdkafka's memory and are not copied.
@safe
final class KafkaReader: LogReader {
    /// The topic handle and partition number that identify a partition in librdkafka messages.
    private struct Place: Hashable {
        /// The address of the library's topic object, which is stable while any of its partitions is being read.
        let topic: UInt
        let partition: Int32
    }

    /// The maximum number of batches that one poll fetches.
    ///
    /// More than one is needed only if a batch contains non-message events, or if the merge holds its messages.
    private static let roundLimit = 8

    /// The timeout of a seek, and the maximum number of attempts.
    private static let seekMilliseconds: Int32 = 1_000
    private static let seekLimit = 4

    private let configuration: KafkaConfiguration
    private let landmarks: LogLandmarks
    private let monitor: LeaderMonitor
    private var report = LeaderMonitor.Report()
    private var blocked = BlockedPartitions()
    private var publication = OffsetPublication()
    private var client: KafkaClient?
    private let notices: ClientNotices
    private var splits: [PartitionProgress] = []
    /// Whether a poll has emptied the library's queue since the ends were last confirmed.
    private var isDrained = false
    private var pausedSplits: Set<Int> = []

    /// Whether the reader belongs to a stream, in which the topics of a pattern may be deleted.
    private var isStream = false

    /// The splits whose topics have been reported as missing.
    private var missingSplits: Set<Int> = []
    private var loss: ConnectorError?

    /// The splits that were repositioned after the current batch was received; the rest of that batch is ignored for them.
    private var staleSplits: Set<Int> = []

    /// The number of broker and topic outages at the time when the logs were last marked for verification.
    private var disturbanceCount = 0

    /// The deadline for a partition's end offset to catch up after it was found to be below the current read position.
    private var shortness: TimeLimit?
    private var numbers: [TopicPartition: Int] = [:]
    private var places: [Place: Int] = [:]
    private var lastPlace: (place: Place, number: Int)?

    /// The messages of the last poll, which must be freed individually.
    private var messages: UnsafeMutableBufferPointer<UnsafeMutablePointer<rd_kafka_message_t>?>
    private var messageCount = 0

    /// The memory of the messages that have left the queue since the brokers were last woken.
    private var takenBytes = 0

    /// The received messages that wait for other partitions, which belong to the merge until it releases them.
    private var merge: PartitionMerge?
    private let wake: @Sendable () -> Void

    init(
        _ configuration: KafkaConfiguration,
        landmarks: LogLandmarks,
        monitor: LeaderMonitor,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) {
        self.configuration = configuration
        self.landmarks = landmarks
        self.monitor = monitor
        self.wake = wake
        let properties = configuration.properties(
            preset: ConsumerProperties.preset(
                freshness: monitor.freshness,
                memoryBytes: ReadAhead.current?.byteLimit ?? .max,
                configuration
            ),
            required: ConsumerProperties.reader(group: configuration.group)
        )
        let client = try KafkaClient(.consumer, configuration, properties: properties, wake: wake)
        self.notices = client.notices
        self.client = consume client
        unsafe self.messages = UnsafeMutableBufferPointer(start: nil, count: 0)
    }

    deinit {
        self.monitor.unwatch(ObjectIdentifier(self))
        self.releaseAllMessages()
        unsafe self.messages.deallocate()
    }

    func mergeByTime(memoryBytes: Int) { self.merge = PartitionMerge(memoryBytes: memoryBytes) }

    var warning: String? {
        let outage = self.report.outage.map { "event time waits for the leaders of the partitions, because \($0)" }
        return outage ?? self.clientWarning ?? self.blocked.warning
    }

    private var clientWarning: String? {
        guard let warning = self.notices.warning else { return nil }
        return "\(self.configuration): \(self.configuration.redacted(warning.reason))"
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        guard let handle = unsafe self.client?.handle, !splits.isEmpty else { return }
        var list = TopicPartitionList(capacity: splits.count)
        var added: [PartitionProgress] = []
        for split in splits {
            let partition = try TopicPartition(split: split)
            let isKnown = self.numbers[partition] != nil || added.contains { $0.partition == partition }
            precondition(!isKnown, "a split must be added to a reader only once")
            let progress = PartitionProgress(
                partition,
                next: split.position,
                recordTime: split.recordTime,
                gap: split.gap
            )
            list.append(partition, offset: Self.offset(progress.start))
            added.append(progress)
        }
        let error = unsafe list.withPointer { unsafe rd_kafka_incremental_assign(handle, $0) }
        if let failure = unsafe KafkaFailure(consuming: error) {
            let names = added.map(\.partition.name).joined(separator: ", ")
            throw failure.error("start reading \(names)", self.configuration)
        }
        self.client?.requestLeaders()
        for split in added {
            self.numbers[split.partition] = self.splits.count
            self.splits.append(split)
            self.merge?.addPartition()
        }
        self.monitor.watch(self.splits.map(\.partition), for: ObjectIdentifier(self), isStream: self.isStream)
    }

    func checkForNewSplits() -> Bool {
        if !exchange(&self.isStream, with: true), unsafe self.client?.handle != nil {
            self.monitor.watch(self.splits.map(\.partition), for: ObjectIdentifier(self), isStream: true)
        }
        return self.monitor.holdsWatermark
    }

    private func isDeleted(_ split: Int) -> Bool {
        self.report.deletedTopics.contains(self.splits[split].partition.topic)
    }

    /// Reports the deletion of a split's topic, and prepares to notice a new topic with the same name.
    private func noteMissing(_ split: Int, formerEnd: Int64?) {
        guard self.missingSplits.insert(split).inserted else { return }
        self.loss = self.loss ?? self.splits[split].loss(ifDeletedAt: formerEnd)
        self.configuration.warnings.report(
            "the topic \(self.splits[split].partition.topic) was deleted or is no longer accessible, so the stream "
                + "continues without it and without any of its records that were not read yet",
            isLoss: !self.splits[split].isAtEnd
        )
        if self.splits[split].doubt(), self.seek(split) { self.staleSplits.insert(split) }
    }

    func setPaused(_ split: Int, _ isPaused: Bool) throws(ConnectorError) {
        guard let handle = unsafe self.client?.handle else { return }
        let partition = self.splits[split].partition
        if isPaused {
            self.pausedSplits.insert(split)
        } else {
            self.pausedSplits.remove(split)
            // The log may have changed during the pause. Also, some library versions skip a record when resuming a
            // partition that was paused at its end.
            _ = self.splits[split].doubt()
            _ = self.seek(split)
        }
        var list = TopicPartitionList(capacity: 1)
        list.append(partition, offset: self.splits[split].next)
        let code = unsafe list.withPointer { list in
            unsafe isPaused ? rd_kafka_pause_partitions(handle, list) : rd_kafka_resume_partitions(handle, list)
        }
        let overall = code == RD_KAFKA_RESP_ERR_NO_ERROR ? nil : KafkaFailure(code)
        if let failure = overall ?? list.firstFailure {
            throw failure.error("\(isPaused ? "pause" : "resume") \(partition.name)", self.configuration)
        }
    }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        block.reader = self
        self.releaseMessages()
        if let loss { throw loss }
        guard let queue = unsafe self.client?.queue else { return }
        var isEmptied = false
        for round in 0...Self.roundLimit {
            self.takeMerged(into: block)
            guard !block.isFull, !isEmptied else { break }
            // The library wakes the subtask only after its queue has been emptied.
            guard round < Self.roundLimit else {
                self.wake()
                break
            }
            let wanted = block.capacity - block.count
            self.reserve(self.messageCount + wanted)
            let free = unsafe self.messages.baseAddress?.advanced(by: self.messageCount)
            let received = unsafe rd_kafka_consume_batch_queue(queue, 0, free, wanted)
            guard received >= 0 else {
                throw KafkaFailure(rd_kafka_last_error()).error("read from \(self.configuration)", self.configuration)
            }
            let first = self.messageCount
            self.messageCount += received
            self.staleSplits = self.doubtLogs()
            try self.take(first..<self.messageCount, into: block)
            isEmptied = received < wanted
        }
        if self.takenBytes >= ConsumerProperties.refillBytes {
            self.takenBytes = 0
            if !ConsumerProperties.hasQueueBackoff { self.client?.wakeBrokers(self.configuration) }
        }
        if let failure = self.notices.failure {
            throw failure.error("read from \(self.configuration)", self.configuration)
        }
        try self.checkShortness()
        self.isDrained = self.isDrained || isEmptied
        guard block.count > 0 else { return }
        self.notices.clearWarning()
        self.notices.throttle.noteRecords()
    }

    func confirmEnds() -> Int64? {
        guard !self.splits.isEmpty else { return nil }
        self.publishPending()
        let earlier = exchange(&self.report, with: self.monitor.report)
        let previous = earlier.askedAt
        for split in self.splits.indices where self.isDeleted(split) {
            self.noteMissing(split, formerEnd: earlier.ends[self.splits[split].partition])
        }
        if self.notices.warning?.kind == .unknownTopic, !self.missingSplits.isEmpty { self.notices.clearWarning() }
        let waiting = self.splits.indices.filter {
            self.splits[$0].isAtEnd && !self.pausedSplits.contains($0) && self.unreadCount(of: $0) ?? 0 > 0
        }
        // Without a poll, the records may be waiting in the library's queue.
        if exchange(&self.isDrained, with: false) { self.blocked.update(waiting.map { self.splits[$0] }, now: .now) }
        guard self.report.outage == nil, let askedAt = self.report.askedAt else { return nil }
        // A broker that leads no partition of the source may stay unreachable without any effect.
        if self.notices.warning?.kind == .unreachable, askedAt > previous ?? askedAt { self.notices.clearWarning() }
        return Int64((.now - askedAt) / .milliseconds(1))
    }

    /// Returns the number of offsets up to the high watermark, which includes the records of open transactions.
    private func unreadCount(of split: Int) -> Int64? {
        guard let handle = unsafe self.client?.handle else { return nil }
        guard !self.isDeleted(split) else { return 0 }
        let split = self.splits[split]
        var low: Int64 = -1
        var high: Int64 = -1
        let (topic, partition) = (split.partition.topic, split.partition.partition)
        _ = unsafe rd_kafka_get_watermark_offsets(handle, topic, partition, &low, &high)
        high = max(high, self.report.ends[split.partition] ?? -1)
        return high < 0 ? nil : max(0, high - split.next - split.gap)
    }

    func endPosition(of split: Int) -> Int64? { self.unreadCount(of: split).map { self.splits[split].next + $0 } }

    func partition(of split: Int) -> (topic: String, number: Int) {
        (self.splits[split].partition.topic, Int(self.splits[split].partition.partition))
    }

    func gap(of split: Int) -> Int64 { self.merge?.holdsMessages(of: split) == true ? 0 : self.splits[split].gap }

    func advance(of split: Int) -> SplitAdvance {
        if self.merge?.holdsMessages(of: split) == true { return .reading }
        let advance = self.isDeleted(split) ? .caughtUp : self.splits[split].advance
        return advance == .caughtUp && self.report.outage != nil ? .reading : advance
    }

    func publish(_ positions: [StreamSplit]) {
        self.publication.pending = positions
        self.publishPending()
    }

    private func publishPending(isClosing: Bool = false) {
        guard let positions = self.publication.take(now: .now, isClosing: isClosing) else { return }
        guard let handle = unsafe self.client?.handle, self.configuration.group != nil else { return }
        var list = TopicPartitionList(capacity: positions.count)
        for split in positions {
            guard let partition = TopicPartition(name: split.name) else { continue }
            if self.report.deletedTopics.contains(partition.topic) { continue }
            list.append(partition, offset: split.position)
        }
        guard list.count > 0, self.monitor.group.allowsPublishing(self.configuration) else { return }
        let isAsynchronous: Int32 = 1
        let code = unsafe list.withPointer { unsafe rd_kafka_commit(handle, $0, isAsynchronous) }
        if code != RD_KAFKA_RESP_ERR_NO_ERROR { self.notices.warn(KafkaFailure(code)) }
    }

    func close() {
        self.publishPending(isClosing: true)
        self.monitor.unwatch(ObjectIdentifier(self))
        self.releaseAllMessages()
        self.client?.leave(self.splits.map(\.partition))
        self.client = nil
    }

    // MARK: - Log verification

    /// Starts verifying the partition logs if a broker or topic has been unavailable, because they may have been
    /// replaced.
    ///
    /// Each log is verified by rereading the last record read from it. Returns the splits whose messages in the current
    /// batch must be ignored.
    private func doubtLogs() -> Set<Int> {
        let count = self.notices.disturbanceCount
        guard count != self.disturbanceCount else { return [] }
        self.disturbanceCount = count
        let doubted = self.splits.indices.filter { !self.pausedSplits.contains($0) && self.splits[$0].doubt() }
        return Set(doubted.filter { self.seek($0) })
    }

    /// Seeks a partition to its `start` position, waiting for a library thread but not for a broker.
    ///
    /// Returns whether the seek succeeded. If it failed, reading continues from the current or originally assigned
    /// position.
    private func seek(_ number: Int) -> Bool {
        guard let handle = unsafe self.client?.handle else { return false }
        // Old library versions occasionally report a timeout almost immediately.
        for _ in 0..<Self.seekLimit {
            var list = TopicPartitionList(capacity: 1)
            list.append(self.splits[number].partition, offset: Self.offset(self.splits[number].start))
            let error = unsafe list.withPointer { unsafe rd_kafka_seek_partitions(handle, $0, Self.seekMilliseconds) }
            let failure = unsafe KafkaFailure(consuming: error)
            if failure == nil, list.firstFailure == nil { return true }
            guard failure?.kind == .unreachable else { break }
        }
        self.splits[number].trust()
        return false
    }

    /// Reassigns a partition that the library has stopped reading.
    private func restart(_ number: Int) throws(ConnectorError) {
        guard let handle = unsafe self.client?.handle else { return }
        let partition = self.splits[number].partition
        var list = TopicPartitionList(capacity: 1)
        list.append(partition, offset: Self.offset(self.splits[number].start))
        let left = unsafe list.withPointer { unsafe rd_kafka_incremental_unassign(handle, $0) }
        let leavingFailure = unsafe KafkaFailure(consuming: left)
        let begun = unsafe list.withPointer { unsafe rd_kafka_incremental_assign(handle, $0) }
        let beginningFailure = unsafe KafkaFailure(consuming: begun)
        if let failure = leavingFailure ?? beginningFailure {
            throw failure.error("start reading \(partition.name)", self.configuration)
        }
        self.staleSplits.insert(number)
        // The library's topic object may now have a different address.
        self.places = [:]
        self.lastPlace = nil
    }

    private func checkShortness() throws(ConnectorError) {
        guard let limit = self.shortness, limit.isOver else { return }
        self.shortness = nil
        if let split = self.splits.first(where: \.isShort) { throw split.foreignLog }
    }

    private static func offset(_ start: Int64?) -> Int64 { start ?? Int64(RD_KAFKA_OFFSET_BEGINNING) }

    // MARK: - Messages

    private func take(_ received: Range<Int>, into block: MessageBlock) throws(ConnectorError) {
        var merge = self.splits.count > 1 ? self.merge.take() : nil
        defer { if let merge = merge.take() { self.merge = merge } }
        let now = merge == nil ? 0 : WallTime.now
        for index in received {
            guard let message = unsafe self.messages[index] else { continue }
            self.takenBytes += unsafe message.pointee.len + ConsumerProperties.messageOverheadBytes
            let number = unsafe self.number(of: message)
            if !self.staleSplits.isEmpty, let number, self.staleSplits.contains(number) { continue }
            guard unsafe message.pointee.err == RD_KAFKA_RESP_ERR_NO_ERROR else {
                try unsafe self.takeEvent(message, of: number)
                continue
            }
            guard let number else { continue }
            let taken = unsafe Self.message(message, position: message.pointee.offset, split: number)
            let outcome = self.splits[number].take(position: taken.position, time: taken.timestamp)
            guard outcome == .take || outcome == .takeFirst else {
                try self.follow(outcome, number)
                continue
            }
            if !self.configuration.readsCorrections {
                try self.refuseCorrection(taken, in: self.splits[number].partition)
            }
            if outcome == .takeFirst { self.landmarks.note(self.splits[number].partition, taken) }
            if merge?.add(taken, now: now) == nil { block.append(taken) } else { unsafe self.messages[index] = nil }
        }
    }

    private func takeMerged(into block: MessageBlock) {
        let first = block.count
        guard var merge = self.merge.take() else { return }
        merge.release(into: block, now: WallTime.now) { split in
            !self.pausedSplits.contains(split) && self.unreadCount(of: split) != 0
        }
        self.merge = merge
        self.reserve(self.messageCount + block.count - first)
        for index in first..<block.count { self.own(block[index]) }
    }

    /// Adds a message of the merge to those that are freed by the next poll, for which space must be reserved.
    private func own(_ message: StreamMessage) {
        unsafe self.messages[self.messageCount] = unsafe message.handle?.assumingMemoryBound(
            to: rd_kafka_message_t.self
        )
        self.messageCount += 1
    }

    private func follow(_ outcome: PartitionProgress.Outcome, _ number: Int) throws(ConnectorError) {
        switch outcome {
        case .take, .takeFirst, .skip: return
        case .restart: try self.restart(number)
        case .foreign: throw self.splits[number].foreignLog
        }
    }

    /// Handles an event that arrived instead of a message: the end of a partition, or an error.
    private func takeEvent(
        _ message: UnsafeMutablePointer<rd_kafka_message_t>,
        of number: Int?
    ) throws(ConnectorError) {
        let code = unsafe message.pointee.err
        if code == RD_KAFKA_RESP_ERR__PARTITION_EOF {
            self.notices.clearWarning()
            // A pause discards fetched records, which must not be mistaken for a gap.
            guard let number, !self.pausedSplits.contains(number) else { return }
            let position = unsafe message.pointee.offset
            try self.follow(self.splits[number].reachEnd(at: position), number)
            if self.splits[number].isShort, self.shortness == nil {
                self.shortness = TimeLimit(PartitionProgress.shortnessTimeout)
            }
            return
        }
        let text = unsafe rd_kafka_message_errstr(message).map { unsafe String(cString: $0) } ?? ""
        let failure = KafkaFailure(code, detail: text)
        if failure.kind == .positionOutOfRange, let number, self.splits[number].handleOutOfRange() == .restart {
            try self.restart(number)
            return
        }
        switch failure.kind {
        case .unknownTopic where self.isStream && self.monitor.topics.isPattern:
            if let number { self.noteMissing(number, formerEnd: self.report.ends[self.splits[number].partition]) }
        case .unreachable, .unsettled, .groupNotAuthorized:
            self.notices.warn(failure)
        case .notAuthenticated, .notAuthorized, .unknownTopic, .positionOutOfRange, .tooLarge, .largerThanQueue,
            .timeRefused, .notAcknowledged, .fenced, .corrupt, .unsupported, .wrongSetting, .transactionTooLong,
            .dropped, .invalidRecord,
            .other:
            let split = number.map { self.splits[$0] }
            let place = split.map { "\($0.partition.name) at position \($0.next)" } ?? "from \(self.configuration)"
            throw failure.error("read \(place)", self.configuration)
        }
    }

    private func number(of message: UnsafeMutablePointer<rd_kafka_message_t>) -> Int? {
        guard let topic = unsafe message.pointee.rkt else { return nil }
        let place = Place(topic: UInt(bitPattern: topic), partition: unsafe message.pointee.partition)
        if let last = self.lastPlace, last.place == place { return last.number }
        if let number = self.places[place] {
            self.lastPlace = (place, number)
            return number
        }
        guard let name = unsafe rd_kafka_topic_name(topic).map({ unsafe String(cString: $0) }) else { return nil }
        let number = self.numbers[TopicPartition(topic: name, partition: place.partition)]
        self.places[place] = number
        return number
    }

    private func reserve(_ capacity: Int) {
        guard unsafe self.messages.count < capacity else { return }
        let larger = UnsafeMutableBufferPointer<UnsafeMutablePointer<rd_kafka_message_t>?>.allocate(capacity: capacity)
        unsafe larger.initialize(repeating: nil)
        for index in 0..<self.messageCount { unsafe larger[index] = unsafe self.messages[index] }
        unsafe self.messages.deallocate()
        unsafe self.messages = larger
    }

    private func releaseAllMessages() {
        let held = self.merge?.removeAll() ?? []
        self.reserve(self.messageCount + held.count)
        for message in held { self.own(message) }
        self.releaseMessages()
    }

    private func releaseMessages() {
        for index in 0..<self.messageCount {
            unsafe self.messages[index].map { unsafe rd_kafka_message_destroy($0) }
        }
        self.messageCount = 0
    }
}
