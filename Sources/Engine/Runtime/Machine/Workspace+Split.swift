internal import CKernels
internal import FluentSyntax
internal import RegularExpressions

/// The incremental implementation of `split`.
///
/// The state occupies four registers: the text, the offset of the next substring (past the end if there is none), the
/// separator, and a lookahead mask. The separator is a string or a regex. A regex that is a single byte class is stored
/// as an integer instead: its bits are the address of the regex record, and its count indicates whether the class is
/// repeated.
///
/// Only a byte class uses the lookahead. Its bits mark the unconsumed separators in a 64-byte window, and its count is
/// the offset of that window. The end of the text acts as a separator.
extension Workspace {
    mutating func beginSplit(_ i: Instruction, _ registers: Registers) throws(Code) {
        let text = try self.countedText(registers[i.b], .split)
        let separator = registers[i.c]
        guard separator.has(.string) || separator.has(.regex) else {
            throw self.mismatch(.split, TypeName.string, separator)
        }
        registers[i.a] = registers[i.b]
        if separator.has(.regex), Self.isByteClass(separator.regexRecord, for: text) {
            return Self.beginSplit(text, byClassOf: separator, i, registers)
        }
        registers[i.a, 1] = Value(Int64(0))
        registers[i.a, 2] = separator
        registers[i.a, 3] = Value(Int64(0))
    }

    @inline(__always)
    private static func beginSplit(_ text: Bytes, byClassOf separator: Value, _ i: Instruction, _ registers: Registers)
    {
        let record = separator.regexRecord
        // If the text starts with a separator, the empty first piece is dropped.
        let isDropped = !record.isRepeated && text.count > 0 && record.contains(text[0])
        let ahead = Registers.separators(of: record, in: text, at: 0)
        registers[i.a, 1] = Value(Int64(isDropped ? 1 : 0))
        registers[i.a, 2] = Value(.integer, bits: separator.bits, count: record.isRepeated ? 1 : 0)
        registers[i.a, 3] = Value(.integer, bits: ahead, count: 0)
    }

    /// Returns whether the regex can be matched byte by byte on this text.
    ///
    /// This may be impossible if the text is invalid UTF-8, because invalid bytes match no class.
    private static func isByteClass(_ record: RegexRecord, for text: Bytes) -> Bool {
        guard unsafe record.byteClass != nil else { return false }
        return !record.contains(0x80) || text.isASCII || text.isUTF8
    }

    /// Loads the next substring into register `b` if the separator is a string or a general regex.
    ///
    /// Returns false if no substring remains.
    @inline(never)
    mutating func nextPiece(_ i: Instruction, _ registers: Registers) throws(Code) -> Bool {
        let text = registers[i.a].text
        var start = Int(registers[i.a, 1].integer)
        guard start <= text.count else { return false }
        let separator = registers[i.a, 2]
        if separator.has(.string) {
            return Self.nextPiece(of: text, at: start, separator: separator.text, i, registers)
        }
        var match = try self.separator(separator, in: text, from: start)
        if start == 0, let first = match, first.lowerBound == 0 {
            start = first.upperBound
            match = try self.separator(separator, in: text, from: start)
        }
        let end = match?.lowerBound ?? text.count
        if match == nil, start == end {
            registers[i.a, 1] = Value(Int64(text.count + 1))
            return false
        }
        registers[i.b] = Value(.string, text: text.slice(start, end))
        registers[i.a, 1] = Value(Int64(match?.upperBound ?? text.count + 1))
        return true
    }

    private static func nextPiece(
        of text: Bytes,
        at start: Int,
        separator: Bytes,
        _ i: Instruction,
        _ registers: Registers
    ) -> Bool {
        var end = text.count
        var following = text.count + 1
        if separator.count == 0 {
            guard start < text.count else { return false }
            end = start + text.unitLength(at: start)
            following = end
        } else if let found = text.firstIndex(of: separator, from: start) {
            end = found
            following = found + separator.count
        }
        registers[i.b] = Value(.string, text: text.slice(start, end))
        registers[i.a, 1] = Value(Int64(following))
        return true
    }

    /// Returns the next match that acts as a separator.
    ///
    /// Empty matches at the start of a substring or at the end of the text are ignored.
    private mutating func separator(
        _ regex: Value,
        in text: Bytes,
        from start: Int
    ) throws(Code) -> Range<Int>? {
        guard let match = try self.find(regex, in: text, from: start) else { return nil }
        guard match.isEmpty, match.lowerBound == start else {
            return match.isEmpty && match.lowerBound == text.count ? nil : match
        }
        guard start < text.count else { return nil }
        let later = try self.find(regex, in: text, from: start + text.unitLength(at: start))
        return later.flatMap { $0.isEmpty && $0.lowerBound == text.count ? nil : $0 }
    }

    /// Returns the next match of a regex.
    ///
    /// The capture groups remain available from the matcher until the next search.
    mutating func find(_ regex: Value, in text: Bytes, from start: Int) throws(Code) -> Range<Int>? {
        let expression = self.regexes[regex.regexRecord.index]
        switch unsafe self.matcher.findNext(expression, in: text.buffer, from: start) {
        case .matched: return self.matcher.group(0)
        case .unmatched: return nil
        case .tooMuchWork: throw .regexLimit
        }
    }

    /// The length up to which two scans of a text are faster than a search for each separator.
    private static var shortTextBytes: Int { 128 }

    private mutating func split(_ text: Bytes, at separator: UInt8) throws(Code) -> Value {
        if (8...64).contains(text.count) { return try self.split(text, at: text.positions(of: separator)) }
        var count: Int = 1
        for index in 0..<text.count { count &+= text[index] == separator ? 1 : 0 }
        try self.count(count)
        let list: Elements = try self.makeElements(count)
        var (piece, start): (Int, Int) = (0, 0)
        // The list first receives the end of each piece, which needs no branch.
        for index in 0..<text.count {
            list[piece].bits = UInt64(truncatingIfNeeded: index)
            piece &+= text[index] == separator ? 1 : 0
        }
        list[piece].bits = UInt64(text.count)
        for index in 0..<count {
            let end = Int(list[index].integer)
            (list[index], start) = (Value(.string, text: text.slice(start, end)), end &+ 1)
        }
        return Value(.list, of: list)
    }

    /// Splits a text at the bytes whose bits are set.
    @inline(__always)
    private mutating func split(_ text: Bytes, at separators: UInt64) throws(Code) -> Value {
        let count: Int = separators.nonzeroBitCount &+ 1
        try self.count(count)
        let list: Elements = try self.makeElements(count)
        var (rest, start): (UInt64, Int) = (separators, 0)
        for index in 0..<count {
            let end: Int = min(rest.trailingZeroBitCount, text.count)
            (list[index], start, rest) = (Value(.string, text: text.slice(start, end)), end &+ 1, rest & (rest &- 1))
        }
        return Value(.list, of: list)
    }

    /// Splits a string and returns all substrings as a list.
    mutating func split(_ arguments: Elements) throws(Code) -> Value {
        if arguments[1].has(.string), arguments[1].count == 1, arguments[0].count <= Self.shortTextBytes {
            return try self.split(try self.countedText(arguments[0], .split), at: arguments[1].text[0])
        }
        let state = try self.makeElements(7)
        state[5] = arguments[0]
        state[6] = arguments[1]
        let registers = unsafe Registers(state.start)
        try self.beginSplit(Instruction(.splitBegin, a: 0, b: 5, c: 6), registers)
        let next = Instruction(.splitNext, a: 0, b: 4)
        let isByClass = state[2].has(.integer)
        var list = Value.emptyBuilder
        while isByClass ? Registers.nextPieceByClass(next, registers) : try self.nextPiece(next, registers) {
            try self.count(1)
            list = try self.appending(state[4], to: list)
        }
        return list.finishedBuilder
    }
}

extension Bytes {
    /// Returns one bit for each occurrence of a byte in a text of 8 to 64 bytes.
    @inline(__always)
    fileprivate func positions(of byte: UInt8) -> UInt64 {
        let (pattern, low): (UInt64, UInt64) = (UInt64(byte) &* 0x0101_0101_0101_0101, 0x7F7F_7F7F_7F7F_7F7F)
        var positions: UInt64 = 0
        for word in 0..<(self.count &+ 7) >> 3 {
            // The last word overlaps the one before it.
            let offset: Int = Swift.min(8 &* word, self.count &- 8)
            let difference: UInt64 = self.littleEndian(UInt64.self, at: offset) ^ pattern
            let matches: UInt64 = ~((difference & low) &+ low | difference | low)
            positions |= (((matches >> 7) &* 0x0102_0408_1020_4080) >> 56) &<< UInt64(truncatingIfNeeded: offset)
        }
        return positions
    }
}

extension Registers {
    /// Loads the next substring of a byte-class split, if it is not empty and its end is already in the lookahead mask.
    ///
    /// Otherwise, returns false and changes nothing, and the caller must search for the substring.
    @inline(__always)
    static func takePiece(_ i: Instruction, _ registers: Registers) -> Bool {
        // Only a byte-class separator uses the lookahead mask.
        let ahead = registers[i.a, 3]
        guard ahead.bits != 0 else { return false }
        let start = Int(registers[i.a, 1].integer)
        let end = ahead.count &+ ahead.bits.trailingZeroBitCount
        guard end > start else { return false }
        registers[i.b] = unsafe Value(.string, text: registers[i.a].address + start, count: end &- start)
        registers.setBits(i.a, 1, UInt64(bitPattern: Int64(end &+ 1)))
        registers.setBits(i.a, 3, ahead.bits & (ahead.bits &- 1))
        return true
    }

    /// Loads the next substring into register `b` if the separator is a byte class.
    ///
    /// Returns false if no substring remains.
    @inline(never)
    static func nextPieceByClass(_ i: Instruction, _ registers: Registers) -> Bool {
        let text = registers[i.a].text
        let separator = registers[i.a, 2]
        var start = Int(registers[i.a, 1].integer)
        var separators = registers[i.a, 3].bits
        var window = registers[i.a, 3].count
        while true {
            while separators == 0 {
                window &+= Self.windowBytes
                guard window <= text.count else { return false }
                separators = Self.separators(of: separator.regexRecord, in: text, at: window)
            }
            let end = window &+ separators.trailingZeroBitCount
            separators &= separators &- 1
            // An empty piece is dropped if the class is repeated or the piece is at the end of the text.
            if end > start || (end == start && end < text.count && separator.count == 0) {
                registers[i.b] = Value(.string, text: text.slice(start, end))
                registers[i.a, 1] = Value(Int64(end &+ 1))
                registers[i.a, 3] = Value(.integer, bits: separators, count: window)
                return true
            }
            // Ignore a separator before the start offset. It ended an empty first piece, which was dropped.
            if end >= start { start = end &+ 1 }
        }
    }

    /// Returns a bit mask of the separators in the 64-byte window at `offset`.
    ///
    /// The end of the text is also marked if it falls within the window.
    @inline(__always)
    static func separators(of record: RegexRecord, in text: Bytes, at offset: Int) -> UInt64 {
        let left = text.count &- offset
        let mask = unsafe weir_class_mask(text.start + offset, left, record.byteClass.unsafelyUnwrapped)
        return left < 64 ? mask | 1 << UInt64(left) : mask
    }

    static var windowBytes: Int { 64 }
}

extension RegexRecord {
    /// Returns whether a byte is in the class.
    ///
    /// The regex must be a byte class.
    @inline(__always)
    func contains(_ byte: UInt8) -> Bool {
        // The member table is the first field of the class.
        unsafe UnsafeRawPointer(self.byteClass.unsafelyUnwrapped).load(fromByteOffset: Int(byte), as: UInt8.self) != 0
    }
}

extension Bytes {
    /// Whether the bytes are valid UTF-8.
    var isUTF8: Bool {
        var offset = 0
        while offset < self.count {
            let length = self.unitLength(at: offset)
            if length == 1, self[offset] >= 0x80 { return false }
            offset &+= length
        }
        return true
    }
}
