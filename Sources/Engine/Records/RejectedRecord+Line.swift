package import ConnectorKit

extension RejectedRecord {
    /// Appends the line for a dead-letter sink.
    ///
    /// The line has the fields `file`, `offset`, `error` and `record` (the record's text). If the record is not valid
    /// UTF-8, a `bytes` field holds it as an array of numbers instead.
    func append(to buffer: inout ByteBuffer) {
        buffer.append("{\"file\":")
        buffer.append(json: self.place.resource)
        buffer.append(",\"offset\":")
        NumberText.append(self.place.offset, to: &buffer)
        if let text = String(validating: self.bytes, as: UTF8.self) {
            buffer.append(",\"record\":")
            buffer.append(json: text)
        } else {
            buffer.append(",\"bytes\":[")
            for (index, byte) in self.bytes.enumerated() {
                if index > 0 { buffer.append(UInt8(ascii: ",")) }
                NumberText.append(Int64(byte), to: &buffer)
            }
            buffer.append("]")
        }
        buffer.append(",\"error\":")
        buffer.append(json: self.reason)
        buffer.append("}\n")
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
