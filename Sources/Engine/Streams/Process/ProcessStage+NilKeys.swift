internal import JobPlan

extension ProcessStage where Store: ~Copyable {
    /// Applies the ``NilKeyPolicy`` to a record.
    ///
    /// - Returns: False if the record must still be processed normally.
    @inline(__always)
    mutating func takeNilKey(
        _ record: Bytes,
        _ metadata: Bytes?,
        at time: Int64,
        of key: StateKey
    ) throws(EngineError) -> Bool {
        guard !key.words.isText, key.words.integer == nil, self.hasNil(key) else { return false }
        switch (self.settings.nilKeys, self.operation) {
        case (.match, _): return false
        case (.drop, _): self.filteredCount += 1
        case (.pass, .join(let operation)): try self.passUnmatched(record, at: time, of: key, operation)
        case (.pass, _): self.pass(record, metadata, at: time, of: key)
        }
        return true
    }

    /// Returns whether the key is nil or is a list with nil as a direct element.
    private mutating func hasNil(_ key: StateKey) -> Bool {
        self.keyEncoding.removeAll(capacityLimit: ProcessLimits.stateBytes)
        key.appendBytes(to: &self.keyEncoding)
        let bytes = self.keyEncoding.bytes
        guard bytes.count > 0 else { return false }
        guard bytes[0] == ValueCodec.Mark.list else { return bytes[0] == ValueCodec.Mark.nil }
        var offset = 5
        // The number of values that remain to be skipped in nested collections.
        var nestedCount = 0
        while offset < bytes.count {
            let mark = bytes[offset]
            if mark == ValueCodec.Mark.nil, nestedCount == 0 { return true }
            nestedCount = max(nestedCount - 1, 0)
            offset += 1
            let count = bytes.count - offset >= 4 ? Int(bytes.littleEndian(UInt32.self, at: offset)) : 0
            switch mark {
            case ValueCodec.Mark.nil, ValueCodec.Mark.false, ValueCodec.Mark.true: break
            case ValueCodec.Mark.integer, ValueCodec.Mark.float: offset += 8
            case ValueCodec.Mark.list, ValueCodec.Mark.set, ValueCodec.Mark.map:
                nestedCount += mark == ValueCodec.Mark.map ? 2 * count : count
                offset += 4
            default: offset += 4 + count
            }
        }
        return false
    }
}
