internal import ConnectorKit
internal import FluentSyntax

/// A record, or the merged records of a slice, that may be behind the watermark.
struct LateRecord {
    let key: StateKey
    let time: Int64
    let states: Bytes
    /// The text of the record, or nil if it has been pre-aggregated.
    let text: Bytes?

    private static let arenaBytes: Int = 64 << 20

    /// Appends a JSON line with the fields `time`, `key` and `record` for the `:late` sink.
    func append(to block: OutputBlock) throws(EngineError) {
        var arena = Arena(limitBytes: Self.arenaBytes)
        var line = ByteBuffer()
        line.append("{\"time\":")
        NumberText.append(self.time, to: &line)
        line.append(",\"key\":")
        do {
            var json = ValueJSON()
            try json.append(try self.key.value(in: &arena), to: &line)
        } catch {
            throw .corrupt("cannot decode a key: \(error)")
        }
        line.append(",\"record\":")
        if let bytes = self.text, let text = String(validating: bytes.array, as: UTF8.self) {
            line.append(json: text)
        } else {
            line.append("null")
        }
        line.append("}\n")
        unsafe block.append(key: nil, value: UnsafeRawBufferPointer(line.bytes.buffer), timestamp: self.time)
    }
}
