internal import CKernels
internal import JobPlan

/// The fast path of the CSV scanner, which finds fields 64 bytes at a time.
///
/// It handles records that are entirely inside one block and use no unusual syntax, and it gives the same results as
/// ``CSVScanner``.
struct CSVRecordScan {
    private let separator: UInt8
    private let lineEnd: UInt8
    private let comment: UInt8
    private let hasEscape: Bool
    private let hasQuotes: Bool
    private let distrustsQuotes: Bool

    /// The offset of the 64-byte window that the ``stops`` mask covers.
    private var window = 0
    /// A bit mask of the separators, line terminators and quotes after ``next``.
    private var stops: UInt64 = 0
    /// The offset of the next record, or -1 if it is unknown.
    private var next = -1

    init(_ syntax: CSVSyntax) {
        self.separator = syntax.separator
        self.lineEnd = syntax.lineEnd
        self.comment = syntax.comment
        self.hasEscape = syntax.escape != 0
        self.hasQuotes = syntax.hasQuotes
        self.distrustsQuotes = syntax.distrustsQuotes
    }

    /// Resets the scanner for a new block.
    mutating func beginBlock() { self.next = -1 }

    /// Appends the fields of the record that starts at `start`, and returns the index after its end.
    ///
    /// Returns nil if ``CSVScanner`` must handle the record. The caller must then discard any appended fields.
    @inline(__always)
    mutating func record(in block: Bytes, from start: Int, into fields: inout CSVFieldList) -> Int? {
        // Use a local copy. Otherwise, the vector loads of the settings overlap `window` and stall after each store.
        var scan = self
        defer { (self.window, self.stops, self.next) = (scan.window, scan.stops, scan.next) }
        return scan.findFields(in: block, from: start, into: &fields)
    }

    @inline(__always)
    private mutating func findFields(in block: Bytes, from start: Int, into fields: inout CSVFieldList) -> Int? {
        let last = block.count &- 64
        guard start <= last else { return nil }
        if self.next != start { self.loadWindow(at: start, in: block) }
        self.next = -1
        if self.comment != 0, block[start] == self.comment { return nil }
        var fieldStart = start
        while true {
            while self.stops == 0 {
                guard self.window &+ 64 <= last else { return nil }
                self.loadWindow(at: self.window &+ 64, in: block)
            }
            let stop = self.window &+ self.stops.trailingZeroBitCount
            self.stops &= self.stops &- 1
            let byte = block[stop]
            if byte == CSVDialect.quote {
                // A quote after leading spaces may open a quoted field, which needs the slow path. After any other
                // character, a quote is literal text.
                guard stop == fieldStart, self.hasQuotes else {
                    if block[fieldStart] == UInt8(ascii: " ") { return nil }
                    continue
                }
                guard let end = self.quotedField(in: block, from: stop, start, into: &fields) else { return nil }
                fieldStart = end &+ 1
                guard fieldStart <= last else { return block[end] == self.lineEnd ? fieldStart : nil }
                self.loadWindow(at: fieldStart, in: block)
                if block[end] == self.separator { continue }
                self.next = fieldStart
                return fieldStart
            }
            fields.append(
                CSVField(
                    start: Int32(truncatingIfNeeded: fieldStart &- start),
                    end: Int32(truncatingIfNeeded: stop &- start),
                    isEscaped: false,
                    isQuoted: false
                )
            )
            fieldStart = stop &+ 1
            if byte == self.separator { continue }
            self.next = fieldStart
            return fieldStart
        }
    }

    @inline(__always)
    private mutating func loadWindow(at window: Int, in block: Bytes) {
        self.window = window
        self.stops = unsafe weir_csv_stops(block.start + window, self.separator, self.lineEnd)
    }

    /// Appends a field whose opening quote is at `quote`.
    ///
    /// Returns the index of the separator or line terminator after it, or nil if anything else follows.
    @inline(__always)
    private func quotedField(
        in block: Bytes,
        from quote: Int,
        _ recordStart: Int,
        into fields: inout CSVFieldList
    ) -> Int? {
        guard !self.hasEscape else { return nil }
        var end = quote &+ 1
        var isEscaped = false
        while true {
            end = Self.quote(in: block, from: end)
            // The code below reads two more bytes.
            guard end &+ 2 < block.count else { return nil }
            guard block[end &+ 1] == CSVDialect.quote else { break }
            isEscaped = true
            end &+= 2
        }
        if self.distrustsQuotes, self.spansLines(block, from: quote, to: end) { return nil }
        var after = end &+ 1
        if block[after] == UInt8(ascii: "\r"), block[after &+ 1] == self.lineEnd { after &+= 1 }
        let byte = block[after]
        guard byte == self.lineEnd || byte == self.separator && after == end &+ 1 else { return nil }
        fields.append(
            CSVField(
                start: Int32(truncatingIfNeeded: quote &+ 1 &- recordStart),
                end: Int32(truncatingIfNeeded: end &- recordStart),
                isEscaped: isEscaped,
                isQuoted: true
            )
        )
        return after
    }

    @inline(__always)
    private func spansLines(_ block: Bytes, from quote: Int, to end: Int) -> Bool {
        // Usually the closing quote is the next bit in the `stops` mask.
        if self.stops != 0, self.window &+ self.stops.trailingZeroBitCount == end { return false }
        return unsafe weir_find_byte(block.start + quote, self.lineEnd, end &- quote) < end &- quote
    }

    /// Returns the index of the first quote at or after `start`, or the end of the block.
    @inline(__always)
    private static func quote(in block: Bytes, from start: Int) -> Int {
        var index = start
        while index &+ 64 <= block.count {
            let hits = unsafe weir_byte_mask(block.start + index, CSVDialect.quote)
            if hits != 0 { return index &+ hits.trailingZeroBitCount }
            index &+= 64
        }
        while index < block.count, block[index] != CSVDialect.quote { index &+= 1 }
        return index
    }
}
