internal import Columns
internal import ConnectorKit
internal import RecordCodecs
internal import TableKit

/// The places in which the messages of a table refer to their schemas.
struct MessageFraming {
    static let problem = "the message does not start with the byte 0 and a schema ID"

    let part: MessageContext.Part
    let hasIndexes: Bool

    /// Whether frames are recognised; if not, each message is passed on whole.
    var isEnabled = true

    func frame(in value: [UInt8]) -> SchemaFrame? {
        withExtendedLifetime(Buffer(copying: value)) { SchemaFrame($0.bytes, hasIndexes: self.hasIndexes) }
    }

    /// Groups the indexes of the messages that have a value by their frames, and passes each one's contents to `body`.
    ///
    /// The indexes are relative to the start of the range.
    @inline(__always) func groups(
        in block: MessageBlock,
        _ range: Range<Int>,
        _ body: (Int, Bytes) -> Void = { _, _ in }
    ) -> [(frame: SchemaFrame?, messages: [Int])] {
        var groups: [(frame: SchemaFrame?, messages: [Int])] = []
        var group = -1
        self.forEach(in: block, range) { index, frame, bytes in
            if group < 0 || groups[group].frame != frame {
                group = groups.firstIndex { $0.frame == frame } ?? groups.count
            }
            if group == groups.count { groups.append((frame, [])) }
            groups[group].messages.append(index - range.lowerBound)
            body(index - range.lowerBound, bytes)
        }
        return groups
    }

    /// Calls `body` with the index, the frame and the remaining bytes of each message that has a value.
    @inline(__always) func forEach(
        in block: MessageBlock,
        _ range: Range<Int>,
        _ body: (Int, SchemaFrame?, Bytes) -> Void
    ) {
        let name = Bytes(self.part == .key ? "__key_schema_id" : "__value_schema_id")
        let reader = self.isEnabled ? block.reader : nil
        for index in range {
            let message = block[index]
            guard let buffer = unsafe message.value else { continue }
            let value = unsafe Bytes(buffer.baseAddress ?? name.base, count: buffer.count)
            // The header comes first, because a message without a frame may also start with the byte 0.
            if let header = unsafe reader?.header(
                UnsafeRawBufferPointer(start: name.base, count: name.count),
                of: message
            ) {
                let bytes = unsafe Bytes(header.baseAddress ?? name.base, count: header.count)
                body(index, SchemaFrame(bytes, hasIndexes: self.hasIndexes), value)
            } else {
                let frame = self.isEnabled ? SchemaFrame(value, hasIndexes: self.hasIndexes) : nil
                body(index, frame, value[(frame?.byteCount ?? 0)..<value.count])
            }
        }
    }
}
