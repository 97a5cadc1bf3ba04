internal import CKernels

/// An index of the probable start of each field in a record.
///
/// All offsets are found in one pass, so locating a field does not require parsing the previous one.
///
/// Only text without backslashes or control characters can be indexed. In such JSON, every quote starts or ends a
/// string.
@safe
struct JSONFieldIndex: ~Copyable {
    private let positions: UnsafeMutablePointer<UInt32>

    /// The number of fields that the record appears to have, before validation.
    private(set) var count = 0

    /// The number of quotes in the text.
    private(set) var quoteCount = 0

    init() {
        unsafe self.positions = .allocate(capacity: Int(WEIR_FIELD_ROOM))
        unsafe self.positions.initialize(repeating: 0, count: Int(WEIR_FIELD_ROOM))
    }

    deinit {
        unsafe self.positions.deallocate()
    }

    /// Returns the offset of a field's first quote.
    @inline(__always)
    subscript(index: Int) -> Int { unsafe Int(self.positions[index]) }

    /// Indexes `text`, which must be followed by ``JSONScan/readAhead`` readable bytes.
    ///
    /// Returns whether the text is free of backslashes and control characters.
    @inline(__always)
    mutating func read(_ text: Bytes) -> Bool {
        let found = unsafe weir_index_fields(text.start, text.count, self.positions)
        self.count = found.fields
        self.quoteCount = found.quotes
        return found.is_complete != 0 && found.stop == text.count
    }

    /// Indexes the first line of `text`, which must be followed by ``JSONScan/readAhead`` readable bytes.
    @inline(__always)
    mutating func readLine(of text: Bytes) -> JSONLine {
        let found = unsafe weir_index_fields(text.start, text.count, self.positions)
        self.count = found.fields
        self.quoteCount = found.quotes
        let stop = found.stop
        if found.is_complete != 0, stop == text.count || text[stop] == UInt8(ascii: "\n") {
            return JSONLine(length: stop, isPlain: true)
        }
        let length = unsafe stop &+ weir_find_byte(text.start + stop, 0x0A, text.count &- stop)
        let isReturn = text[stop] == UInt8(ascii: "\r") && stop &+ 1 == length && length < text.count
        return JSONLine(length: length, isPlain: isReturn && found.is_complete != 0)
    }
}

/// The result of scanning a line of JSON.
package struct JSONLine {
    /// The length of the line in bytes, without the newline.
    package let length: Int

    /// Whether the line has no backslashes or control characters, apart from a final carriage return.
    package let isPlain: Bool
}
