internal import CKernels
internal import JobPlan

/// A state machine that finds the ends of records and fields in input that may be split at any byte.
///
/// A quote opens a quoted field if only spaces precede it in the field. Any other quote is an ordinary character.
/// Positions are relative to the record's first byte.
package struct CSVScanner {
    package struct Fault {
        package enum Kind {
            case textAfterQuote
            case unclosedQuote
            case oversized
        }

        package let kind: Kind
        let position: Int
    }

    private enum State {
        case recordStart
        case fieldStart
        case unquoted
        case quoted
        /// The previous byte was an escape character inside a quoted field.
        case escaped
        /// The previous byte was a quote inside a quoted field.
        ///
        /// It either closed the field or started a doubled quote.
        case quoteSeen
        /// The scanner has read a closing quote followed by spaces.
        case closed
        /// The scanner has read a closing quote followed by a carriage return.
        case returnSeen
        case comment
    }

    package private(set) var fault: Fault?

    /// Whether the scanned line is a comment rather than a record.
    package private(set) var isComment = false
    package var syntax: CSVSyntax
    private var state = State.recordStart
    private var fieldStart = 0
    private var isQuoted = false
    private var isEscaped = false

    /// The position of the most recent quote.
    private var quoteEnd = 0

    package init(_ syntax: CSVSyntax) {
        self.syntax = syntax
    }

    package mutating func beginRecord() {
        self.fault = nil
        self.isComment = false
        self.state = .recordStart
        self.beginField(at: 0)
    }

    /// Scans a block from index `start`.
    ///
    /// `position` is the offset of the block's first byte relative to the start of the record.
    ///
    /// Returns the index after the record's line terminator, or nil if the block ends first.
    package mutating func scan(_ block: Bytes, from start: Int, position: Int, into fields: inout CSVFieldList) -> Int?
    {
        var index = start
        while index < block.count {
            let byte = block[index]
            switch self.state {
            case .recordStart:
                self.isComment = byte == self.syntax.comment && byte != 0
                self.state = self.isComment ? .comment : .fieldStart
                continue
            case .fieldStart:
                if byte == CSVDialect.quote, self.syntax.hasQuotes {
                    self.isQuoted = true
                    self.fieldStart = position &+ index &+ 1
                    self.state = .quoted
                } else if byte != UInt8(ascii: " ") || byte == self.syntax.separator {
                    self.state = .unquoted
                    continue
                }
            case .unquoted:
                index = self.stop(in: block, from: index)
                guard index < block.count else { return nil }
                if self.endField(block[index], at: position &+ index, into: &fields) { return index &+ 1 }
            case .quoted:
                index = self.quotedStop(in: block, from: index)
                guard index < block.count else { return nil }
                self.stepInQuotes(block[index], at: position &+ index)
            case .escaped: self.state = .quoted
            case .quoteSeen, .closed, .returnSeen:
                let place = position &+ index
                if self.stepAfterQuote(byte, at: place, into: &fields) { return index &+ 1 }
                if self.state == .unquoted { continue }
            case .comment:
                index = Self.find(self.syntax.lineEnd, in: block, from: index)
                return index < block.count ? index &+ 1 : nil
            }
            index &+= 1
        }
        return nil
    }

    /// Ends the record at the end of the resource.
    package mutating func finish(at position: Int, into fields: inout CSVFieldList) {
        switch self.state {
        case .recordStart, .comment: return
        case .quoted, .escaped: self.fail(.unclosedQuote, at: 0)
        case .fieldStart, .unquoted, .quoteSeen, .closed, .returnSeen: break
        }
        _ = self.endField(self.syntax.lineEnd, at: position, into: &fields)
    }

    /// Marks the record as too long, replacing any earlier error.
    mutating func markOversized() { self.fault = Fault(kind: .oversized, position: 0) }

    private mutating func beginField(at position: Int) {
        self.fieldStart = position
        self.isQuoted = false
        self.isEscaped = false
    }

    private mutating func fail(_ kind: Fault.Kind, at position: Int) {
        if self.fault == nil { self.fault = Fault(kind: kind, position: position) }
    }

    /// Ends a field at a separator or line terminator.
    ///
    /// Returns true if that also ends the record.
    private mutating func endField(_ byte: UInt8, at position: Int, into fields: inout CSVFieldList) -> Bool {
        fields.append(
            CSVField(
                start: Int32(truncatingIfNeeded: self.fieldStart),
                end: Int32(truncatingIfNeeded: self.isQuoted ? max(self.quoteEnd, self.fieldStart) : position),
                isEscaped: self.isEscaped,
                isQuoted: self.isQuoted
            )
        )
        self.state = .fieldStart
        self.beginField(at: position &+ 1)
        return byte == self.syntax.lineEnd
    }

    private mutating func stepInQuotes(_ byte: UInt8, at position: Int) {
        if byte == CSVDialect.quote {
            self.quoteEnd = position
            self.state = .quoteSeen
        } else {
            self.isEscaped = true
            self.state = .escaped
        }
    }

    /// Processes a byte after a quote.
    ///
    /// Returns true if the byte ends the record.
    private mutating func stepAfterQuote(_ byte: UInt8, at position: Int, into fields: inout CSVFieldList) -> Bool {
        if byte == CSVDialect.quote, self.state == .quoteSeen {
            self.isEscaped = true
            self.state = .quoted
        } else if byte == self.syntax.lineEnd || byte == self.syntax.separator && self.state != .returnSeen {
            return self.endField(byte, at: position, into: &fields)
        } else if byte == UInt8(ascii: "\r"), self.state != .returnSeen {
            self.state = .returnSeen
        } else if byte == UInt8(ascii: " "), self.state != .returnSeen {
            self.state = .closed
        } else {
            self.fail(.textAfterQuote, at: self.state == .returnSeen ? position &- 1 : position)
            // Quotes in the rest of the field are ordinary characters.
            self.state = .unquoted
        }
        return false
    }

    /// Returns the index at which an unquoted field ends.
    @inline(__always)
    private func stop(in block: Bytes, from start: Int) -> Int {
        var index = start
        while index &+ 16 <= block.count {
            let stops = unsafe weir_either16(block.start + index, self.syntax.separator, self.syntax.lineEnd)
            if stops != 0 { return index &+ stops.trailingZeroBitCount }
            index &+= 16
        }
        while index < block.count, block[index] != self.syntax.separator, block[index] != self.syntax.lineEnd {
            index &+= 1
        }
        return index
    }

    private func quotedStop(in block: Bytes, from start: Int) -> Int {
        guard self.syntax.escape != 0 else { return Self.find(CSVDialect.quote, in: block, from: start) }
        var index = start
        while index &+ 16 <= block.count {
            let stops = unsafe weir_either16(block.start + index, CSVDialect.quote, self.syntax.escape)
            if stops != 0 { return index &+ stops.trailingZeroBitCount }
            index &+= 16
        }
        while index < block.count, block[index] != CSVDialect.quote, block[index] != self.syntax.escape { index &+= 1 }
        return index
    }

    private static func find(_ byte: UInt8, in block: Bytes, from start: Int) -> Int {
        guard start < block.count else { return start }
        return unsafe start &+ weir_find_byte(block.start + start, byte, block.count &- start)
    }
}
