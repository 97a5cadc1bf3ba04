package import WireFormat

/// A unique identifier of a request, chosen by its sender.
package struct IdempotencyKey: Hashable, Sendable {
    package static let bytesLimit = 64

    package let bytes: [UInt8]

    /// Creates a key, or returns nil if `bytes` is empty or longer than ``bytesLimit``.
    package init?(bytes: [UInt8]) {
        guard (1...Self.bytesLimit).contains(bytes.count) else { return nil }
        self.bytes = bytes
    }

    package init?(_ reader: inout ByteReader) {
        guard let bytes = reader.readCounted(limit: Self.bytesLimit) else { return nil }
        self.init(bytes: Array(bytes))
    }

    package func append(to writer: inout ByteWriter) { writer.append(counted: self.bytes) }
}
