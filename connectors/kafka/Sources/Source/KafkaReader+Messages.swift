internal import CRdkafka
internal import ConnectorKit

/// The fields of the messages of librdkafka.
extension KafkaReader {
    static func message(
        _ message: UnsafeMutablePointer<rd_kafka_message_t>,
        position: Int64,
        split: Int
    ) -> StreamMessage {
        let (value, key) = unsafe (message.pointee.payload, message.pointee.key)
        return unsafe StreamMessage(
            value: value.map { unsafe UnsafeRawBufferPointer(start: $0, count: message.pointee.len) },
            key: key.map { unsafe UnsafeRawBufferPointer(start: $0, count: message.pointee.key_len) },
            timestamp: Self.time(of: message),
            position: position,
            split: split,
            handle: UnsafeMutableRawPointer(message)
        )
    }

    static func time(of message: UnsafePointer<rd_kafka_message_t>) -> Int64? {
        var type = RD_KAFKA_TIMESTAMP_NOT_AVAILABLE
        let time = unsafe rd_kafka_message_timestamp(message, &type)
        // Records in old Kafka message formats have a timestamp type but no timestamp.
        return type == RD_KAFKA_TIMESTAMP_NOT_AVAILABLE || time < 0 ? nil : time
    }

    /// Throws if a message corrects an earlier result.
    @inline(__always)
    func refuseCorrection(
        _ message: StreamMessage,
        in partition: @autoclosure () -> TopicPartition
    ) throws(ConnectorError) {
        var headers: OpaquePointer?
        guard let native = unsafe message.handle?.assumingMemoryBound(to: rd_kafka_message_t.self),
            unsafe rd_kafka_message_headers(native, &headers) == RD_KAFKA_RESP_ERR_NO_ERROR,
            unsafe CorrectionHeader.nameBytes.withUnsafeBytes({ unsafe self.header($0, of: message) != nil })
        else { return }
        throw CorrectionHeader.refusal(at: "offset \(message.position) of \(partition().name)")
    }

    func header(_ name: UnsafeRawBufferPointer, of message: StreamMessage) -> UnsafeRawBufferPointer? {
        guard let message = unsafe message.handle?.assumingMemoryBound(to: rd_kafka_message_t.self) else { return nil }
        var headers: OpaquePointer?
        guard unsafe rd_kafka_message_headers(message, &headers) == RD_KAFKA_RESP_ERR_NO_ERROR else { return nil }
        var value: UnsafeRawPointer?
        var count = 0
        // The library needs a NUL-terminated name.
        let code = unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: name.count + 1) { text in
            for index in 0..<name.count { unsafe text[index] = CChar(bitPattern: name[index]) }
            unsafe text[name.count] = 0
            return unsafe rd_kafka_header_get_last(headers, text.baseAddress, &value, &count)
        }
        guard code == RD_KAFKA_RESP_ERR_NO_ERROR, let start = unsafe value else { return nil }
        return unsafe UnsafeRawBufferPointer(start: start, count: count)
    }
}
