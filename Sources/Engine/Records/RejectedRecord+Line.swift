package import ConnectorKit

extension RejectedRecord {
    /// Appends the line for a dead-letter sink.
    ///
    /// The line has the fields `file`, `offset`, `error` and `record` (the record's text). If the record is not valid
    /// UTF-8, a `bytes` field holds it as an array of numbers instead. Likewise, a message's key is in `key` or
    /// `key-bytes`.
    func append(to buffer: inout ByteBuffer) {
        buffer.append("{\"file\":")
        buffer.append(json: self.place.resource)
        buffer.append(",\"offset\":")
        NumberText.append(self.place.offset, to: &buffer)
        if let key { Self.append(key, as: ("key", "key-bytes"), to: &buffer) }
        Self.append(self.bytes, as: ("record", "bytes"), to: &buffer)
        buffer.append(",\"error\":")
        buffer.append(json: self.reason)
        buffer.append("}\n")
    }

    /// The line for a dead-letter sink.
    package var line: [UInt8] {
        var buffer = ByteBuffer()
        self.append(to: &buffer)
        return buffer.bytes.array
    }

    private static func append(_ bytes: [UInt8], as names: (text: String, bytes: String), to buffer: inout ByteBuffer) {
        let text = String(validating: bytes, as: UTF8.self)
        buffer.append(",")
        buffer.append(json: text == nil ? names.bytes : names.text)
        buffer.append(":")
        if let text { return buffer.append(json: text) }
        buffer.append("[")
        for (index, byte) in bytes.enumerated() {
            if index > 0 { buffer.append(UInt8(ascii: ",")) }
            NumberText.append(Int64(byte), to: &buffer)
        }
        buffer.append("]")
    }
}

extension OutputBlock {
    /// Appends the dead-letter line for a record.
    package func append(_ record: RejectedRecord) {
        var line = ByteBuffer()
        record.append(to: &line)
        let bytes = line.bytes
        unsafe self.append(
            key: nil,
            value: UnsafeRawBufferPointer(start: bytes.start, count: bytes.count),
            timestamp: nil
        )
    }
}
