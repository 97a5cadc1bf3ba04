internal import CRdkafka
internal import ConnectorKit

/// A partition of a topic, which is one split of a stream.
struct TopicPartition: Hashable, Sendable {
    let topic: String
    let partition: Int32

    /// The name of the split, such as `clicks/3`.
    ///
    /// Topic names never contain a slash.
    var name: String { "\(self.topic)/\(self.partition)" }

    init(topic: String, partition: Int32) {
        self.topic = topic
        self.partition = partition
    }

    /// Parses the name of a split, or returns nil if it does not identify a partition.
    init?(name: String) {
        guard let slash = name.lastIndex(of: "/"), let partition = Int32(name[name.index(after: slash)...]) else {
            return nil
        }
        guard slash > name.startIndex, partition >= 0 else { return nil }
        self.init(topic: String(name[..<slash]), partition: partition)
    }

    /// Creates the partition for a split, and throws if the split's name does not denote a Kafka partition.
    init(split: StreamSplit) throws(ConnectorError) {
        guard let parsed = TopicPartition(name: split.name) else {
            let message =
                "cannot read \"\(split.name)\": it is not a partition name of the form topic/number; was the "
                + "checkpoint taken with another source?"
            throw ConnectorError(.internal, retry: .never, message)
        }
        self = parsed
    }
}

/// A librdkafka list of partitions, each with an offset.
@safe
struct TopicPartitionList: ~Copyable {
    private let pointer: UnsafeMutablePointer<rd_kafka_topic_partition_list_t>

    init(capacity: Int) {
        unsafe self.pointer = rd_kafka_topic_partition_list_new(Int32(clamping: capacity))
    }

    deinit {
        unsafe rd_kafka_topic_partition_list_destroy(self.pointer)
    }

    var count: Int { unsafe Int(self.pointer.pointee.cnt) }

    mutating func append(_ partition: TopicPartition, offset: Int64, metadata: String = "") {
        guard let added = unsafe rd_kafka_topic_partition_list_add(self.pointer, partition.topic, partition.partition)
        else { preconditionFailure("librdkafka failed to add a partition to a list") }
        unsafe added.pointee.offset = offset
        let bytes = Array(metadata.utf8)
        // The partition list takes ownership of the copy and frees it.
        guard !bytes.isEmpty, let copy = unsafe rd_kafka_mem_malloc(nil, bytes.count) else { return }
        unsafe copy.copyMemory(from: bytes, byteCount: bytes.count)
        unsafe added.pointee.metadata = copy
        unsafe added.pointee.metadata_size = bytes.count
    }

    /// Returns the metadata string that was committed with an offset.
    func metadata(at index: Int) -> String {
        precondition(index >= 0 && index < self.count, "the partition index is out of range")
        let element = unsafe self.pointer.pointee.elems[index]
        guard let start = unsafe element.metadata else { return "" }
        return unsafe String(
            decoding: UnsafeRawBufferPointer(start: start, count: element.metadata_size),
            as: UTF8.self
        )
    }

    func offset(at index: Int) -> Int64 {
        precondition(index >= 0 && index < self.count, "the partition index is out of range")
        return unsafe self.pointer.pointee.elems[index].offset
    }

    /// Returns the error of one partition, or nil if it has none.
    func failure(at index: Int) -> KafkaFailure? {
        precondition(index >= 0 && index < self.count, "the partition index is out of range")
        let code = unsafe self.pointer.pointee.elems[index].err
        return code == RD_KAFKA_RESP_ERR_NO_ERROR ? nil : KafkaFailure(code)
    }

    /// The first error among the partitions.
    var firstFailure: KafkaFailure? {
        for index in 0..<self.count {
            if let failure = self.failure(at: index) { return failure }
        }
        return nil
    }

    func withPointer<Result>(_ body: (UnsafeMutablePointer<rd_kafka_topic_partition_list_t>) -> Result) -> Result {
        unsafe body(self.pointer)
    }
}
