internal import CRdkafka
internal import ConnectorKit

/// The partition that librdkafka's configured partitioner chooses for a key.
struct KeyPartitioner: Sendable {
    private enum Hash {
        case murmur2, crc32, fnv1a
    }

    /// The hash of a key, or nil if all records are placed at random.
    private let hash: Hash?

    /// The length below which a key is placed at random, where a missing key has the length -1.
    private let shortestKey: Int

    init(_ configuration: KafkaConfiguration) {
        let given = configuration.value(of: "partitioner") ?? ProducerProperties.preset["partitioner"] ?? ""
        // The library removes the leading white space of every property.
        let name = given.drop(while: \.isWhitespace)
        let hashes: [(prefix: String, hash: Hash)] = [("murmur2", .murmur2), ("consistent", .crc32), ("fnv1a", .fnv1a)]
        self.hash = hashes.first { name.hasPrefix($0.prefix) }?.hash
        self.shortestKey = name == "consistent_random" ? 1 : name.hasSuffix("_random") ? 0 : -1
    }

    /// Returns the partition of a key, or -1 if any partition may get it.
    func partition(of key: UnsafeRawBufferPointer?, count: Int32) -> Int32 {
        guard let hash = self.hash, unsafe key?.count ?? -1 >= self.shortestKey else { return -1 }
        let (bytes, length) = unsafe (key?.baseAddress, key?.count ?? 0)
        return switch hash {
        case .murmur2: unsafe rd_kafka_msg_partitioner_murmur2(nil, bytes, length, count, nil, nil)
        case .crc32: unsafe rd_kafka_msg_partitioner_consistent(nil, bytes, length, count, nil, nil)
        case .fnv1a: unsafe rd_kafka_msg_partitioner_fnv1a(nil, bytes, length, count, nil, nil)
        }
    }

    /// Replaces `partitions` with those of the records from `first` on.
    func assign(_ records: OutputBlock, from first: Int, count: Int, to partitions: inout [Int32]) {
        partitions.removeAll(keepingCapacity: true)
        for index in first..<records.count {
            partitions.append(
                unsafe records.withRecord(index) { key, _, _ in unsafe self.partition(of: key, count: Int32(count)) }
            )
        }
        guard records.hasHeaders else { return }
        for index in first..<records.count {
            if let chosen = records.chosenPartition(index) { partitions[index - first] = Int32(clamping: chosen) }
        }
    }
}
