internal import CKernels
internal import JobPlan

/// A scanner that finds record boundaries in the middle of a CSV resource, skipping line terminators inside quotes.
///
/// It reads the preceding data once and searches only for quotes, so it is many times faster than reading records.
///
/// ## Order of calls
/// Call `scan` with consecutive blocks, beginning at the start of a record, until it returns an offset.
package struct CSVRecordStarts {
    private enum State {
        case unquoted
        case quoted
        /// The previous byte was a quote inside a quoted field.
        ///
        /// It either closed the field or started a doubled quote.
        case quoteSeen
        /// The previous byte was an escape character inside a quoted field.
        case escaped
        case comment
    }

    private let syntax: CSVSyntax
    private var state = State.unquoted

    /// The most recent non-space byte.
    ///
    /// If it is a separator or line terminator, a following quote opens a quoted field.
    private var last: UInt8

    /// Whether the next byte starts a record.
    private var isAtStart = true

    package init(_ syntax: CSVSyntax) {
        self.syntax = syntax
        self.last = syntax.lineEnd
    }

    /// Scans the block at `offset`.
    ///
    /// `edge` is the offset at which the resource was split.
    ///
    /// Returns the first offset at or after `edge` at which a record starts, or nil if the block ends first.
    package mutating func scan(_ block: Bytes, at offset: Int64, edge: Int64) -> Int64? {
        var index = 0
        while index < block.count {
            switch self.state {
            case .unquoted:
                if self.isAtStart, self.syntax.comment != 0, block[index] == self.syntax.comment {
                    self.state = .comment
                    continue
                }
                // Line terminators before the split boundary matter only if a comment may start after them.
                let target = self.syntax.comment == 0 ? edge - 1 - offset : 0
                let next = self.stop(in: block, from: index, target: Int(clamping: target))
                self.isAtStart = false
                if next > index { self.last = self.lastByte(of: block, from: index, to: next) }
                index = next
                guard index < block.count else { return nil }
                if block[index] == self.syntax.lineEnd {
                    self.last = self.syntax.lineEnd
                    self.isAtStart = true
                    let start = offset + Int64(index) + 1
                    if start >= edge { return start }
                } else if self.syntax.hasQuotes, self.last == self.syntax.lineEnd || self.last == self.syntax.separator
                {
                    self.state = .quoted
                } else {
                    self.last = CSVDialect.quote
                }
            case .quoted:
                index = self.quotedStop(in: block, from: index)
                guard index < block.count else { return nil }
                self.state = block[index] == CSVDialect.quote ? .quoteSeen : .escaped
            case .escaped: self.state = .quoted
            case .quoteSeen:
                self.state = block[index] == CSVDialect.quote ? .quoted : .unquoted
                if self.state == .unquoted {
                    self.last = CSVDialect.quote
                    continue
                }
            case .comment:
                index += unsafe weir_find_byte(block.start + index, self.syntax.lineEnd, block.count - index)
                self.state = .unquoted
                guard index < block.count else {
                    self.state = .comment
                    return nil
                }
                continue
            }
            index += 1
        }
        return nil
    }

    /// Returns the index of the first quote at or after `start`, or of the first line terminator at or after `target`,
    /// whichever comes first.
    private func stop(in block: Bytes, from start: Int, target: Int) -> Int {
        var index = start
        if index < target {
            let count = min(target, block.count) - index
            let found = unsafe weir_find_byte(block.start + index, CSVDialect.quote, count)
            index += found
            if found < count { return index }
        }
        while index &+ 16 <= block.count {
            let stops = unsafe weir_either16(block.start + index, CSVDialect.quote, self.syntax.lineEnd)
            if stops != 0 { return index &+ stops.trailingZeroBitCount }
            index &+= 16
        }
        while index < block.count, block[index] != CSVDialect.quote, block[index] != self.syntax.lineEnd { index &+= 1 }
        return index
    }

    private func quotedStop(in block: Bytes, from start: Int) -> Int {
        let left = block.count - start
        guard self.syntax.escape != 0 else {
            return unsafe start + weir_find_byte(block.start + start, CSVDialect.quote, left)
        }
        var index = start
        while index < block.count, block[index] != CSVDialect.quote, block[index] != self.syntax.escape { index &+= 1 }
        return index
    }

    /// Returns the last non-space byte in the range, or the most recent non-space byte before it if the range has none.
    private func lastByte(of block: Bytes, from start: Int, to end: Int) -> UInt8 {
        let isBlankSeparator = self.syntax.separator == UInt8(ascii: " ")
        var index = end
        while index > start {
            index &-= 1
            if block[index] != UInt8(ascii: " ") || isBlankSeparator { return block[index] }
        }
        return self.last
    }
}
