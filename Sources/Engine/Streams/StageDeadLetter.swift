internal import ConnectorKit

/// A dead letter for a record, timer or window rejected downstream of the source stage, written as one JSON line.
///
/// | field                        | content                                                          |
/// | ---------------------------- | ---------------------------------------------------------------- |
/// | `key`                        | the key, for a keyed stage or window                             |
/// | `time`                       | the event time of a record or timer, in milliseconds since 1970  |
/// | `window-start`, `window-end` | the bounds of a window, in milliseconds since 1970               |
/// | `record`                     | the JSON text of a record, as a string                           |
/// | `error`                      | the reason for the rejection; always present                     |
struct StageDeadLetter {
    var key: Value?
    var time: Int64?
    var window: FiredWindow?

    /// The encoded record, or the encoded records that were joined.
    var records: [Bytes] = []

    /// The text of a record whose value is not available.
    var original: Bytes?
    let reason: String

    private static let arenaBytes = 64 << 20

    func append(to block: OutputBlock) {
        var line = ByteBuffer()
        line.append("{")
        if let key = self.key {
            line.append("\"key\":")
            line.append(json: key)
            line.append(",")
        }
        for (name, time) in [
            ("time", self.time), ("window-start", self.window?.start), ("window-end", self.window?.end),
        ] {
            guard let time else { continue }
            line.append(json: name)
            line.append(":")
            NumberText.append(time, to: &line)
            line.append(",")
        }
        if !self.records.isEmpty || self.original?.count ?? 0 > 0 {
            line.append("\"record\":")
            line.append(json: self.text)
            line.append(",")
        }
        line.append("\"error\":")
        line.append(json: self.reason)
        line.append("}\n")
        let bytes = line.bytes
        unsafe block.append(
            key: nil,
            value: UnsafeRawBufferPointer(start: bytes.start, count: bytes.count),
            timestamp: self.time
        )
    }

    /// The record as JSON, or a JSON array if there are several.
    var text: String {
        if let original = self.original { return original.string }
        var arena = Arena(limitBytes: Self.arenaBytes)
        var text = ByteBuffer()
        if self.records.count > 1 { text.append("[") }
        for (index, record) in self.records.enumerated() {
            if index > 0 { text.append(",") }
            arena.reset()
            text.append(json: (try? ValueCodec.decode(record, in: &arena, text: .borrowed)) ?? .nil)
        }
        if self.records.count > 1 { text.append("]") }
        return text.bytes.string
    }
}

extension ByteBuffer {
    /// Appends a value as JSON, or `null` if it cannot be represented.
    fileprivate mutating func append(json value: Value) {
        let start = self.count
        var json = ValueJSON()
        do {
            try json.append(value, to: &self)
        } catch {
            self.truncate(to: start)
            self.append("null")
        }
    }
}
