extension LookupTable {
    /// Returns the record for the given key.
    ///
    /// If there is no exact match, numbers and numeric strings match each other: "7" finds 7, and 7 finds "7".
    ///
    /// This is needed because CSV fields are strings, whereas IDs in JSON are usually numbers. A numeric string matches
    /// the number regardless of its formatting, but two strings must match exactly. `buffer` is scratch space for the
    /// key.
    func record(of key: Value, encodedIn buffer: inout ByteBuffer) throws(ValueWalkError) -> Bytes? {
        try Self.record(of: key, encodedIn: &buffer) {
            self.record(of: $0)
        } spelled: {
            self.entry(ofSpelledNumber: $0)?.record
        }
    }

    /// Tries the spellings of a key, given the functions that look up an encoded key and an encoded number.
    @inline(__always)
    static func record(
        of key: Value,
        encodedIn buffer: inout ByteBuffer,
        exact: (Bytes) -> Bytes?,
        spelled: (Bytes) -> Bytes?
    ) throws(ValueWalkError) -> Bytes? {
        buffer.removeAll()
        try ValueCodec.encodeKey(key, into: &buffer)
        if let record = exact(buffer.bytes) { return record }
        if key.isTextKey {
            guard let number = key.text.writtenNumber else { return nil }
            buffer.removeAll()
            try ValueCodec.encodeKey(number, into: &buffer)
            return exact(buffer.bytes)
        }
        guard key.isNumber else { return nil }
        if key.appendPlainTextKey(to: &buffer), let record = exact(buffer.bytes) { return record }
        buffer.removeAll()
        try ValueCodec.encodeKey(key, into: &buffer)
        return spelled(buffer.bytes)
    }
}

extension Value {
    /// Encodes the number's digits as a string key in `buffer`.
    ///
    /// Returns false if the number has a fractional part.
    fileprivate func appendPlainTextKey(to buffer: inout ByteBuffer) -> Bool {
        buffer.removeAll()
        buffer.append(ValueCodec.Mark.string)
        if self.has(.longInteger) {
            buffer.append(self.text)
            return true
        }
        guard let integer = self.integralNumber else { return false }
        NumberText.append(integer, to: &buffer)
        return true
    }

    /// The integer that equals this number, if there is one.
    fileprivate var integralNumber: Int64? {
        if self.has(.integer) { return self.integer }
        return self.has(.float) ? Int64(exactly: self.float) : nil
    }
}
