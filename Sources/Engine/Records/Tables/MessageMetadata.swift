internal import ConnectorKit

/// The key and headers of a source message, which travel with the message's records if the sink preserves them.
///
/// | bytes | field                                     |
/// | ----: | ----------------------------------------- |
/// |     4 | ``mark`` or ``tombstoneMark``             |
/// |     4 | length of the key, LE; all ones for none  |
/// |     – | the key, then the `MessageHeaders`        |
struct MessageMetadata {
    /// A marker that distinguishes metadata from the text of a late record, since both are stored in the same row
    /// field.
    ///
    /// Its first byte is 0xFF, which cannot start UTF-8 text.
    private static let mark: UInt32 = 0x014D_57FF

    /// The marker of a nil record that stands for a forwarded tombstone, and that no function receives.
    private static let tombstoneMark: UInt32 = 0x024D_57FF
    private static let prefixBytes = 8

    let key: Bytes?
    let headers: Bytes
    let isTombstone: Bool

    /// Parses encoded metadata, or returns nil if the bytes are not metadata.
    init?(_ bytes: Bytes) {
        guard bytes.count >= Self.prefixBytes else { return nil }
        let mark = bytes.littleEndian(UInt32.self, at: 0)
        guard mark == Self.mark || mark == Self.tombstoneMark else { return nil }
        self.isTombstone = mark == Self.tombstoneMark
        let keyCount = bytes.littleEndian(UInt32.self, at: 4)
        let end = Self.prefixBytes + (keyCount == .max ? 0 : Int(keyCount))
        guard end <= bytes.count else { return nil }
        self.key = keyCount == .max ? nil : bytes.slice(Self.prefixBytes, end)
        self.headers = bytes.slice(end, bytes.count)
    }

    /// An encoder for the metadata of one message at a time.
    struct Encoder: ~Copyable {
        private var buffer = ByteBuffer()
        private var headers: [UInt8] = []

        /// Encodes the key and headers of the given message, or returns nil if it has neither.
        ///
        /// The result is valid until the next call. The headers are omitted if `reader` is nil.
        mutating func encode(
            _ message: StreamMessage,
            of reader: (any HeaderListingReader)?,
            isTombstone: Bool = false
        ) -> Bytes? {
            // For a change event from the store, the key is in Weir's internal encoding.
            guard !message.isEncodedValue else { return nil }
            if let reader {
                self.headers.removeAll(keepingCapacity: true)
                reader.appendHeaders(of: message, to: &self.headers)
            }
            let hasHeaders = reader != nil && !self.headers.isEmpty
            guard unsafe message.key != nil || hasHeaders else { return nil }
            self.buffer.removeAll()
            self.buffer.append(littleEndian: isTombstone ? MessageMetadata.tombstoneMark : MessageMetadata.mark)
            self.buffer.append(littleEndian: unsafe message.key.map { UInt32($0.count) } ?? .max)
            if let key = unsafe message.key { unsafe Self.append(key, to: &self.buffer) }
            if hasHeaders { unsafe self.headers.withUnsafeBytes { unsafe Self.append($0, to: &self.buffer) } }
            return self.buffer.bytes
        }

        private static func append(_ bytes: UnsafeRawBufferPointer, to buffer: inout ByteBuffer) {
            guard let start = unsafe bytes.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return }
            buffer.append(unsafe Bytes(start: start, count: bytes.count))
        }
    }
}

extension Value {
    /// Returns the value of the named field, whose key may be a string or a keyword.
    ///
    /// Returns nil if this value is not a map or has no such field.
    func field(named name: [UInt8]) -> Value? {
        unsafe name.withUnsafeBufferPointer { name in
            // An empty array also has an address.
            unsafe name.baseAddress.flatMap { unsafe self.entry(Bytes(start: $0, count: name.count)) }
        }
    }
}
