internal import CRdkafka

extension KafkaClient {
    /// The first librdkafka version that can safely destroy a consumer even if one of its topics has been deleted.
    private static let fixedVersion: Int32 = 0x02_06_01

    /// The time for which the queues must stay empty before all partitions are considered released.
    ///
    /// `leaveTimeout` limits the total wait.
    private static let quiet = Duration.milliseconds(50)
    private static let leaveTimeout = Duration.seconds(2)
    private static let pauseMilliseconds: Int32 = 5

    /// The queues of partitions that have been unassigned but not drained, which must not outlive their client.
    struct Unassignment {
        fileprivate let queues: [MessageQueue]
        fileprivate let silence = TimeLimit(KafkaClient.quiet)
    }

    /// Unassigns the given partitions before this client is destroyed or assigned other partitions.
    ///
    /// In older library versions, a message queued for a partition of a deleted topic blocks shutdown indefinitely. The
    /// queues are therefore drained until no more messages arrive.
    func leave(_ partitions: [TopicPartition]) { self.finishLeaving(self.startLeaving(partitions)) }

    /// Unassigns partitions without waiting, and returns the argument for ``finishLeaving(_:)``.
    func startLeaving(_ partitions: [TopicPartition]) -> Unassignment? {
        guard !partitions.isEmpty else { return nil }
        guard rd_kafka_version() >> 8 < Self.fixedVersion else {
            self.unassign(partitions)
            return nil
        }
        // A deleted partition can be looked up by name only while it is assigned.
        let queues = partitions.compactMap {
            unsafe MessageQueue(rd_kafka_queue_get_partition(self.handle, $0.topic, $0.partition))
        }
        self.unassign(partitions)
        return Unassignment(queues: queues)
    }

    /// Drains the queues of unassigned partitions, which takes no time if they were unassigned long enough ago.
    func finishLeaving(_ unassignment: Unassignment?) {
        guard let unassignment, let main = unsafe MessageQueue(rd_kafka_queue_get_consumer(self.handle)) else { return }
        let (queues, limit) = (unassignment.queues, TimeLimit(Self.leaveTimeout))
        for queue in queues + [main] { queue.dropMessages(milliseconds: 0) }
        var silence = queues.allSatisfy(\.isEmpty) ? unassignment.silence : TimeLimit(Self.quiet)
        while !silence.isOver, !limit.isOver {
            for queue in queues where !queue.isEmpty {
                queue.dropMessages(milliseconds: 0)
                silence = TimeLimit(Self.quiet)
            }
            main.dropMessages(milliseconds: Self.pauseMilliseconds)
        }
    }

    private func unassign(_ partitions: [TopicPartition]) {
        var list = TopicPartitionList(capacity: partitions.count)
        for partition in partitions { list.append(partition, offset: Int64(RD_KAFKA_OFFSET_INVALID)) }
        let error = unsafe list.withPointer { unsafe rd_kafka_incremental_unassign(self.handle, $0) }
        // The error is ignored, because the call fails only for partitions that do not need to be unassigned.
        _ = unsafe KafkaFailure(consuming: error)
    }
}

/// A librdkafka queue whose messages are to be discarded.
@safe
private final class MessageQueue {
    private static let messageCount = 1_000

    private let pointer: OpaquePointer

    /// Takes ownership of a reference to a queue, or returns nil if the pointer is nil.
    init?(_ pointer: OpaquePointer?) {
        guard let pointer = unsafe pointer else { return nil }
        unsafe self.pointer = pointer
    }

    deinit {
        unsafe rd_kafka_queue_destroy(self.pointer)
    }

    var isEmpty: Bool { unsafe rd_kafka_queue_length(self.pointer) == 0 }

    /// Discards the messages that are queued or arrive within the timeout.
    func dropMessages(milliseconds: Int32) {
        let messages = UnsafeMutableBufferPointer<UnsafeMutablePointer<rd_kafka_message_t>?>.allocate(
            capacity: Self.messageCount
        )
        defer { unsafe messages.deallocate() }
        unsafe messages.initialize(repeating: nil)
        let address = messages.baseAddress
        let count = unsafe rd_kafka_consume_batch_queue(self.pointer, milliseconds, address, Self.messageCount)
        for index in 0..<max(0, count) {
            unsafe messages[index].map { unsafe rd_kafka_message_destroy($0) }
        }
    }
}
