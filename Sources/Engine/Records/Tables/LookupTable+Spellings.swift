extension LookupTable {
    /// The record of a key, or where it has none, of the same number in the other form: 7 is found by "7", and "7" by 7.
    ///
    /// Fields of CSV are text, and ids in JSON are numbers as a rule. Text that reads as a number is that number, however it
    /// is spelled; two texts are compared letter by letter. `buffer` is room for the key.
    func record(of key: Value, encodedIn buffer: inout ByteBuffer) throws(ValueWalkError) -> Bytes? {
        buffer.removeAll()
        try ValueCodec.encodeKey(key, into: &buffer)
        if let record = self.record(of: buffer.bytes) { return record }
        if key.isTextKey {
            guard let number = key.text.writtenNumber else { return nil }
            buffer.removeAll()
            try ValueCodec.encodeKey(number, into: &buffer)
            return self.record(of: buffer.bytes)
        }
        guard key.isNumber else { return nil }
        if key.appendPlainTextKey(to: &buffer), let record = self.record(of: buffer.bytes) { return record }
        buffer.removeAll()
        try ValueCodec.encodeKey(key, into: &buffer)
        return self.record(ofSpelledNumber: buffer.bytes)
    }
}

extension Value {
    /// Puts the key in a buffer that the digits of a number are as text; false where it has a fraction.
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

    /// The integer that is equal to it.
    fileprivate var integralNumber: Int64? {
        if self.has(.integer) { return self.integer }
        return self.has(.float) ? Int64(exactly: self.float) : nil
    }
}
