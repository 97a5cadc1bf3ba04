package import ConnectorKit

/// The first records of a development topic, as one batch of Kafka's protocol.
///
/// Only a single partition keeps their order. The broker drops old batches beyond 5 MiB but always keeps the newest, and
/// librdkafka's producer cannot put more than a million records in one batch.
package struct TopicContents {
    /// The maximum size of the encoded records, which is below the size of the largest response that a client accepts.
    package static let bytesLimit = 90 << 20

    private var records: [UInt8] = []
    package private(set) var count = 0
    package var byteCount: Int { self.records.count }

    package init() {}

    /// Appends the values of a block as records without keys.
    package mutating func append(_ block: OutputBlock) {
        var head: [UInt8] = []
        for index in 0..<block.count {
            unsafe block.withRecord(index) { _, value, _ in
                guard let value = unsafe value else { return }
                // The fields are the attributes, the relative time and offset, and the lengths of the key and the value.
                head.removeAll(keepingCapacity: true)
                for field in [0, 0, self.count, -1, value.count] { head.append(varint: field) }
                self.records.append(varint: head.count + value.count + 1)
                self.records += head
                unsafe self.records.append(contentsOf: value)
                self.records.append(varint: 0)
                self.count += 1
            }
        }
    }

    /// Returns a Produce request of version 3 for the first partition of a topic.
    package func request(topic: String) -> [UInt8] {
        let now = Int(WallTime.now)
        // The fields are the attributes, the last offset, two times, an absent producer and the number of records.
        let checked =
            [UInt8](fields: (0, 2), (self.count - 1, 4), (now, 8), (now, 8), (-1, 14), (self.count, 4)) + self.records
        // The fields are the first offset, the length, the leader's epoch, the version and the checksum.
        let head = [UInt8](fields: (0, 8), (checked.count + 9, 4), (0, 4), (2, 1), (Int(Self.crc32c(checked)), 4))
        // The header is followed by an absent transaction, the acknowledgements, the timeout and the number of topics.
        var request = [UInt8](fields: (0, 2), (3, 2), (1, 4), (0, 2), (-1, 2), (1, 2), (60_000, 4), (1, 4))
        request += [UInt8](fields: (topic.utf8.count, 2)) + topic.utf8
        request += [UInt8](fields: (1, 4), (0, 4), (head.count + checked.count, 4)) + head
        return [UInt8](fields: (request.count + checked.count, 4)) + request + checked
    }

    /// Returns the length of the start of the response, whose last two bytes are the error code.
    package static func responseBytes(topic: String) -> Int { 24 + topic.utf8.count }

    private static func crc32c(_ bytes: [UInt8]) -> UInt32 {
        let table = (0..<UInt32(256)).map { byte in
            (0..<8).reduce(byte) { (sum: UInt32, _: Int) in sum & 1 == 0 ? sum >> 1 : sum >> 1 ^ 0x82F6_3B78 }
        }
        var (sum, index) = (UInt32.max, 0)
        while index < bytes.count {
            sum = table[Int(UInt8(truncatingIfNeeded: sum) ^ bytes[index])] ^ sum >> 8
            index += 1
        }
        return ~sum
    }
}

extension [UInt8] {
    /// Creates big-endian integers of the given sizes.
    fileprivate init(fields: (value: Int, byteCount: Int)...) {
        self = fields.flatMap { value, count in
            (0..<count).reversed().map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
        }
    }

    fileprivate mutating func append(varint value: Int) {
        var rest = UInt(bitPattern: value << 1 ^ value >> 63)
        while rest >= 0x80 {
            self.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        self.append(UInt8(rest))
    }
}
