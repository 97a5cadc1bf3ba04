/// The encoding of the records that jobs exchange with distributed maps, queues and actors.
///
/// It is based on ``ValueCodec``.
package enum StoredRecord {
    /// The size of a frame header in a batch job's output.
    ///
    /// The header holds the 4-byte lengths of the key and the value.
    ///
    /// A key length of 0 means that there is no key.
    package static let frameHeaderBytes = 8

    /// Appends the key, if there is one, and then the value.
    ///
    /// Returns the length of the key.
    ///
    /// If there is no explicit key, the record's `:key` field is used if present.
    static func append(key: Value, value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) -> Int {
        let start = buffer.count
        let key = key.has(.nil) ? self.keyField(of: value) : key
        if !key.has(.nil) { try ValueCodec.encodeKey(key, into: &buffer) }
        let keyCount = buffer.count - start
        try ValueCodec.encode(value, into: &buffer)
        return keyCount
    }

    static func appendFrame(key: Value, value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        let start = buffer.count
        buffer.append(littleEndian: UInt64(0))
        do throws(ValueWalkError) {
            let keyCount = try self.append(key: key, value: value, to: &buffer)
            let valueCount = buffer.count - start - self.frameHeaderBytes - keyCount
            buffer.replace(at: start, littleEndian: UInt32(clamping: keyCount))
            buffer.replace(at: start + 4, littleEndian: UInt32(clamping: valueCount))
        } catch {
            buffer.truncate(to: start)
            throw error
        }
    }

    private static func keyField(of record: Value) -> Value {
        guard record.has(.map) else { return .nil }
        let name: StaticString = "key"
        let bytes = unsafe Bytes(start: name.utf8Start, count: name.utf8CodeUnitCount)
        for index in 0..<record.count where record.pairs[2 * index].isTextKey {
            if Bytes.areEqual(record.pairs[2 * index].text, bytes) { return record.pairs[2 * index + 1] }
        }
        return .nil
    }

    package static func isNil(_ value: [UInt8]) -> Bool { value.count == 1 && value[0] == ValueCodec.Mark.nil }

    /// Returns the message that `!` sends for a value.
    ///
    /// A symbol or keyword becomes a message without arguments.
    package static func message(_ value: [UInt8]) -> [UInt8] {
        guard value.first == ValueCodec.Mark.symbol || value.first == ValueCodec.Mark.keyword else { return value }
        var bytes = [ValueCodec.Mark.list, 1, 0, 0, 0]
        self.appendNested(value, to: &bytes)
        return bytes
    }

    private static let keyName = [ValueCodec.Mark.keyword] + Array("key".utf8)
    private static let valueName = [ValueCodec.Mark.keyword] + Array("value".utf8)

    /// Appends the record `{:key KEY :value VALUE}`.
    package static func appendChange(key: [UInt8], value: [UInt8]?, to bytes: inout [UInt8]) {
        bytes += [ValueCodec.Mark.map, 2, 0, 0, 0]
        self.appendNested(self.keyName, to: &bytes)
        self.appendNested(key, to: &bytes)
        self.appendNested(self.valueName, to: &bytes)
        self.appendNested(value ?? [ValueCodec.Mark.nil], to: &bytes)
    }

    /// Appends an encoded value as an element of a collection.
    ///
    /// A nested string needs its length inserted after the type marker.
    private static func appendNested(_ value: [UInt8], to bytes: inout [UInt8]) {
        switch value.first {
        case ValueCodec.Mark.string, ValueCodec.Mark.keyword, ValueCodec.Mark.symbol, ValueCodec.Mark.longInteger:
            bytes.append(value[0])
            for shift in stride(from: 0, to: 32, by: 8) {
                bytes.append(UInt8(truncatingIfNeeded: (value.count - 1) >> shift))
            }
            bytes += value.dropFirst()
        default: bytes += value
        }
    }
}
