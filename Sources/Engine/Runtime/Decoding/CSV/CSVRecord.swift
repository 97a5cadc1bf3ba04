internal import JobPlan

/// The bytes of a record, without its line terminator.
package struct CSVRecord {
    let bytes: Bytes

    /// The escape character, or 0 if there is none.
    let escape: UInt8

    package init(bytes: Bytes, escape: UInt8) {
        self.bytes = bytes
        self.escape = escape
    }

    /// Returns a field's text as a `String`, for use outside the hot path.
    package func text(of field: CSVField) -> String {
        let text = self.bytes.slice(Int(field.start), Int(field.end))
        guard field.isEscaped else { return text.string }
        var unescaped: [UInt8] = []
        self.unescape(text) { unescaped.append($0) }
        return String(decoding: unescaped, as: UTF8.self)
    }

    @inline(__always)
    package func value(of field: CSVField, in arena: inout Arena) throws(CSVError) -> Value {
        let text = self.bytes.slice(Int(field.start), Int(field.end))
        return field.isEscaped ? try self.unescaped(text, in: &arena) : Value(.string, text: text)
    }

    private func unescaped(_ text: Bytes, in arena: inout Arena) throws(CSVError) -> Value {
        guard let buffer = unsafe arena.allocate(text.count) else { throw .outOfMemory }
        let output = unsafe buffer.assumingMemoryBound(to: UInt8.self)
        var count = 0
        self.unescape(text) { byte in
            unsafe output[count] = byte
            count &+= 1
        }
        return unsafe Value(.string, text: buffer, count: count)
    }

    /// Unescapes a field.
    ///
    /// A doubled quote is reduced to one quote, and the escape character is dropped only before a quote or another
    /// escape.
    @inline(__always)
    private func unescape(_ text: Bytes, _ append: (UInt8) -> Void) {
        var index = 0
        while index < text.count {
            var byte = text[index]
            if index &+ 1 < text.count, byte == CSVDialect.quote || byte == self.escape && self.escape != 0 {
                let next = text[index &+ 1]
                if next == CSVDialect.quote || next == byte {
                    byte = next
                    index &+= 1
                }
            }
            append(byte)
            index &+= 1
        }
    }
}
