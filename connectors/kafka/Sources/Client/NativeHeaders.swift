internal import CRdkafka
internal import ConnectorKit

/// Conversions between librdkafka header lists and ``MessageHeaders``.
enum NativeHeaders {
    /// Converts encoded headers to a librdkafka header list.
    ///
    /// The caller owns the list until a producer accepts it.
    static func make(_ encoded: UnsafeRawBufferPointer) -> OpaquePointer? {
        let list = unsafe rd_kafka_headers_new(0)
        unsafe MessageHeaders.forEach(in: encoded) { name, value in
            // This fails only if the header list has already been sent.
            _ = unsafe rd_kafka_header_add(
                list,
                name.baseAddress?.assumingMemoryBound(to: CChar.self),
                name.count,
                value?.baseAddress,
                value?.count ?? 0
            )
        }
        return unsafe list
    }

    static func append(of message: UnsafePointer<rd_kafka_message_t>, to bytes: inout [UInt8]) {
        var list: OpaquePointer?
        guard unsafe rd_kafka_message_headers(message, &list) == RD_KAFKA_RESP_ERR_NO_ERROR else { return }
        for index in 0..<(unsafe rd_kafka_header_cnt(list)) {
            var name: UnsafePointer<CChar>?
            var value: UnsafeRawPointer?
            var count = 0
            guard unsafe rd_kafka_header_get_all(list, index, &name, &value, &count) == RD_KAFKA_RESP_ERR_NO_ERROR,
                let name = unsafe name
            else { return }
            var length = 0
            while unsafe name[length] != 0 { length += 1 }
            unsafe MessageHeaders.append(
                name: UnsafeRawBufferPointer(start: name, count: length),
                value: value.map { unsafe UnsafeRawBufferPointer(start: $0, count: count) },
                to: &bytes
            )
        }
    }
}

extension KafkaReader: HeaderListingReader {
    func appendHeaders(of message: StreamMessage, to bytes: inout [UInt8]) {
        guard let message = unsafe message.handle?.assumingMemoryBound(to: rd_kafka_message_t.self) else { return }
        unsafe NativeHeaders.append(of: message, to: &bytes)
    }
}
