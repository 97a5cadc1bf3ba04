/// A JSON parsing error.
package enum JSONError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The input at `offset` is not what the parser expected.
    case unexpected(offset: Int, expected: String)
    /// The input has trailing characters after a complete value.
    case continues(offset: Int)
    /// The value is nested deeper than ``JSONReader/depthLimit``.
    case tooDeep(offset: Int)
    case outOfMemory

    package var description: String {
        switch self {
        case .unexpected(let offset, let expected): "byte \(offset) of the JSON text: expected \(expected)"
        case .continues(let offset): "byte \(offset) of the JSON text: expected the end of the text"
        case .tooDeep(let offset):
            "byte \(offset) of the JSON text: values are nested more than \(JSONReader.depthLimit) levels deep"
        case .outOfMemory:
            "the JSON text exceeds the memory limit for one record (raise the limit with --record-memory)"
        }
    }
}

/// A parser for JSON (RFC 8259) that also accepts `NaN`, `Infinity` and `-Infinity`.
///
/// Numbers without a fraction or exponent become integers, and all others become floats. If an object has duplicate
/// keys, the last value is kept, at the position of the first key. Strings without escapes and integers wider than 64
/// bits point into the input.
package struct JSONReader: ~Copyable {
    package static let depthLimit = 128
    /// The number of keys above which duplicates are detected with a hash table instead of a linear scan.
    private static let scannedKeyCount = 16
    private static let shortDigitCount = 18

    private let text: Bytes
    private var offset = 0
    private var pending: PendingValues

    private init(_ text: Bytes, pending: consuming PendingValues) {
        self.text = text
        self.pending = pending
    }

    /// Parses a complete JSON text into a value allocated in `arena`.
    ///
    /// The text must outlive the value.
    package static func read(_ text: Bytes, in arena: inout Arena) throws(JSONError) -> Value {
        let result = unsafe withUnsafeTemporaryAllocation(of: Value.self, capacity: PendingValues.stackCapacity) {
            var reader = JSONReader(text, pending: unsafe PendingValues($0))
            return Result { () throws(JSONError) in try reader.readAll(in: &arena) }
        }
        return try result.get()
    }

    private mutating func readAll(in arena: inout Arena) throws(JSONError) -> Value {
        let value = try self.readValue(in: &arena, depth: 0)
        self.skipSpace()
        guard self.offset == self.text.count else { throw .continues(offset: self.offset) }
        return value
    }

    private func unexpected(_ expected: String) -> JSONError {
        .unexpected(offset: self.offset, expected: expected)
    }

    private var peek: UInt8 { self.offset < self.text.count ? self.text[self.offset] : 0 }

    @inline(__always)
    private mutating func skipSpace() {
        while self.offset < self.text.count {
            let byte = self.text[self.offset]
            guard byte <= 0x20, byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 else { return }
            self.offset &+= 1
        }
    }

    @inline(__always)
    private mutating func readValue(in arena: inout Arena, depth: Int) throws(JSONError) -> Value {
        guard depth <= Self.depthLimit else { throw .tooDeep(offset: self.offset) }
        self.skipSpace()
        switch self.peek {
        case UInt8(ascii: "{"): return try self.readObject(in: &arena, depth: depth)
        case UInt8(ascii: "["): return try self.readArray(in: &arena, depth: depth)
        case UInt8(ascii: "\""): return try self.readString(in: &arena)
        case UInt8(ascii: "t"): return try self.readWord("true", .true)
        case UInt8(ascii: "f"): return try self.readWord("false", .false)
        case UInt8(ascii: "n"): return try self.readWord("null", .nil)
        case UInt8(ascii: "N"): return try self.readWord("NaN", Value(Double.nan))
        case UInt8(ascii: "I"): return try self.readWord("Infinity", Value(Double.infinity))
        default:
            guard let integer = self.readShortInteger() else { return try self.readNumber() }
            return integer
        }
    }

    private mutating func readWord(_ word: StaticString, _ value: Value) throws(JSONError) -> Value {
        let expected = unsafe Bytes(start: word.utf8Start, count: word.utf8CodeUnitCount)
        let end = self.offset + expected.count
        guard end <= self.text.count, Bytes.areEqual(self.text.slice(self.offset, end), expected) else {
            throw self.unexpected("a value")
        }
        self.offset = end
        return value
    }

    /// Reads a positive integer that cannot overflow, or returns nil without advancing.
    @inline(__always)
    private mutating func readShortInteger() -> Value? {
        var (end, integer) = (self.offset, Int64(0))
        while end < self.text.count, case let digit = self.text[end] &- UInt8(ascii: "0"), digit < 10 {
            (end, integer) = (end &+ 1, integer &* 10 &+ Int64(digit))
        }
        let count = end &- self.offset
        guard count == 1 || (count > 1 && count <= Self.shortDigitCount && self.peek != UInt8(ascii: "0")),
            end == self.text.count
                || (self.text[end] != UInt8(ascii: ".") && self.text[end] | 0x20 != UInt8(ascii: "e"))
        else { return nil }
        self.offset = end
        return Value(integer)
    }

    private mutating func readNumber() throws(JSONError) -> Value {
        var scan = NumberScan(text: self.text, offset: self.offset)
        guard scan.skip(allowsPlus: false) else { return try self.readWord("-Infinity", Value(-Double.infinity)) }
        let digits = self.text.slice(self.offset, scan.offset)
        let first = digits[0] == UInt8(ascii: "-") ? 1 : 0
        if digits[first] == UInt8(ascii: "0"), digits.count > first + 1, digits[first + 1] &- UInt8(ascii: "0") < 10 {
            throw self.unexpected("a number without leading zeros")
        }
        let value = JSONNumber.value(of: digits, isWhole: !scan.isFractional)
        if value.has(.float), !value.float.isFinite { throw self.unexpected("a number within the range of floats") }
        self.offset = scan.offset
        return value
    }

    private mutating func readArray(in arena: inout Arena, depth: Int) throws(JSONError) -> Value {
        let base = self.pending.count
        self.offset &+= 1
        self.skipSpace()
        if self.peek == UInt8(ascii: "]") {
            self.offset &+= 1
            return try self.take(.list, from: base, in: &arena)
        }
        while true {
            let element = try self.readValue(in: &arena, depth: depth + 1)
            self.pending.append(element)
            self.skipSpace()
            let byte = self.peek
            guard byte == UInt8(ascii: ",") || byte == UInt8(ascii: "]") else { throw self.unexpected("a comma or ]") }
            self.offset &+= 1
            if byte == UInt8(ascii: "]") { return try self.take(.list, from: base, in: &arena) }
        }
    }

    private mutating func readObject(in arena: inout Arena, depth: Int) throws(JSONError) -> Value {
        let base = self.pending.count
        var seen: EncodedKeySet? = nil
        var signatures: UInt64 = 0
        self.offset &+= 1
        self.skipSpace()
        if self.peek == UInt8(ascii: "}") {
            self.offset &+= 1
            return try self.take(.map, from: base, in: &arena)
        }
        while true {
            self.skipSpace()
            guard self.peek == UInt8(ascii: "\"") else { throw self.unexpected("a key in double quotes") }
            let key = try self.readString(in: &arena)
            self.skipSpace()
            guard self.peek == UInt8(ascii: ":") else { throw self.unexpected("a colon") }
            self.offset &+= 1
            let value = try self.readValue(in: &arena, depth: depth + 1)
            let signature = Self.signature(of: key.text)
            if signatures & signature == 0 {
                self.pending.append(key)
                self.pending.append(value)
            } else {
                self.store(key, value, from: base, seen: &seen)
            }
            signatures |= signature
            self.skipSpace()
            let byte = self.peek
            guard byte == UInt8(ascii: ",") || byte == UInt8(ascii: "}") else { throw self.unexpected("a comma or }") }
            self.offset &+= 1
            if byte == UInt8(ascii: "}") { return try self.take(.map, from: base, in: &arena) }
        }
    }

    /// Returns one bit that equal keys share, so that most keys need no search for a duplicate.
    @inline(__always)
    private static func signature(of key: Bytes) -> UInt64 {
        guard key.count > 0 else { return 1 }
        return 1 &<< UInt64(truncatingIfNeeded: key.count &+ 7 &* Int(key[0]) &+ 13 &* Int(key[key.count &- 1]))
    }

    private mutating func store(_ key: Value, _ value: Value, from base: Int, seen: inout EncodedKeySet?) {
        let count = (self.pending.count - base) / 2
        if let known = self.index(of: key, among: count, from: base, seen: &seen) {
            self.pending[base + 2 * known + 1] = value
        } else {
            self.pending.append(key)
            self.pending.append(value)
        }
    }

    private func index(of key: Value, among count: Int, from base: Int, seen: inout EncodedKeySet?) -> Int? {
        guard count >= Self.scannedKeyCount else {
            for index in 0..<count where self.pending[base + 2 * index].text.matches(key.text) { return index }
            return nil
        }
        var table = seen.take() ?? EncodedKeySet()
        let found = self.find(key, among: count, from: base, in: &table)
        seen = consume table
        return found
    }

    private func find(_ key: Value, among count: Int, from base: Int, in table: inout EncodedKeySet) -> Int? {
        var walk = ValueWalk()
        for index in table.count..<max(table.count, count) {
            // Encoding a string cannot fail.
            _ = try? table.insert(self.pending[base + 2 * index], walk: &walk)
        }
        guard let found = try? table.insert(key, walk: &walk) else { return nil }
        return found.isNew ? nil : found.index
    }

    private mutating func take(_ tag: Value.Tag, from base: Int, in arena: inout Arena) throws(JSONError) -> Value {
        let count = self.pending.count - base
        guard let elements = arena.makeElements(count) else { throw .outOfMemory }
        for index in 0..<count { elements[index] = self.pending[base + index] }
        self.pending.count = base
        return Value(tag, of: elements)
    }

    @inline(__always)
    private mutating func readString(in arena: inout Arena) throws(JSONError) -> Value {
        self.offset &+= 1
        let start = self.offset
        while self.offset &+ 8 <= self.text.count {
            let stops = ValueJSON.escapeBits(self.text.littleEndian(UInt64.self, at: self.offset))
            self.offset &+= stops.trailingZeroBitCount / 8
            if stops != 0 { break }
        }
        while self.offset < self.text.count {
            let byte = self.text[self.offset]
            if byte == UInt8(ascii: "\"") {
                defer { self.offset &+= 1 }
                return Value(.string, text: self.text.slice(start, self.offset))
            }
            if byte == UInt8(ascii: "\\") { return try self.readEscapedString(from: start, in: &arena) }
            if byte < 0x20 {
                throw self.unexpected("an escape sequence: control characters are not allowed in strings")
            }
            self.offset &+= 1
        }
        throw self.unexpected("a closing quote")
    }

    private mutating func readEscapedString(from start: Int, in arena: inout Arena) throws(JSONError) -> Value {
        var buffer = ByteBuffer()
        buffer.append(self.text.slice(start, self.offset))
        while self.offset < self.text.count {
            let byte = self.text[self.offset]
            if byte < 0x20 {
                throw self.unexpected("an escape sequence: control characters are not allowed in strings")
            }
            self.offset &+= 1
            if byte == UInt8(ascii: "\"") {
                guard let value = arena.makeText(.string, copying: buffer.bytes) else { throw .outOfMemory }
                return value
            }
            if byte == UInt8(ascii: "\\") {
                try self.readEscape(into: &buffer)
            } else {
                buffer.append(byte)
            }
        }
        throw self.unexpected("a closing quote")
    }

    private mutating func readEscape(into buffer: inout ByteBuffer) throws(JSONError) {
        let byte = self.peek
        self.offset &+= 1
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): buffer.append(byte)
        case UInt8(ascii: "b"): buffer.append(0x08)
        case UInt8(ascii: "f"): buffer.append(0x0C)
        case UInt8(ascii: "n"): buffer.append(0x0A)
        case UInt8(ascii: "r"): buffer.append(0x0D)
        case UInt8(ascii: "t"): buffer.append(0x09)
        case UInt8(ascii: "u"): buffer.append(utf8: String(try self.readScalar()))
        default:
            self.offset &-= 1
            throw self.unexpected("one of \" \\ / b f n r t u after a backslash")
        }
    }

    /// Reads a scalar written as four hexadecimal digits or as a surrogate pair.
    ///
    /// An unpaired surrogate becomes U+FFFD.
    private mutating func readScalar() throws(JSONError) -> Character {
        let first = try self.readHexadecimal()
        if let scalar = Unicode.Scalar(first) { return Character(scalar) }
        let isPair =
            first < 0xDC00 && self.peek == UInt8(ascii: "\\") && self.offset + 1 < self.text.count
            && self.text[self.offset + 1] == UInt8(ascii: "u")
        guard isPair else { return "\u{FFFD}" }
        let mark = self.offset
        self.offset &+= 2
        let second = try self.readHexadecimal()
        guard second >= 0xDC00, second < 0xE000,
            let scalar = Unicode.Scalar(0x10000 + (first - 0xD800) << 10 + (second - 0xDC00))
        else {
            self.offset = mark
            return "\u{FFFD}"
        }
        return Character(scalar)
    }

    private mutating func readHexadecimal() throws(JSONError) -> UInt32 {
        var result: UInt32 = 0
        for _ in 0..<4 {
            let byte = self.peek
            let digit: UInt8
            switch byte {
            case 0x30...0x39: digit = byte - 0x30
            case 0x61...0x66: digit = byte - 0x61 + 10
            case 0x41...0x46: digit = byte - 0x41 + 10
            default: throw self.unexpected("four hexadecimal digits")
            }
            result = result << 4 | UInt32(digit)
            self.offset &+= 1
        }
        return result
    }
}

/// The elements of the open containers, which stay on the stack unless there are many.
@safe
private struct PendingValues: ~Copyable {
    static let stackCapacity = 64

    var count = 0
    private var storage: UnsafeMutableBufferPointer<Value>

    init(_ storage: UnsafeMutableBufferPointer<Value>) {
        unsafe self.storage = storage.extracting(..<Self.stackCapacity)
    }

    deinit { if unsafe self.storage.count > Self.stackCapacity { unsafe self.storage.deallocate() } }

    @inline(__always)
    subscript(index: Int) -> Value {
        get { unsafe self.storage[index] }
        set { unsafe self.storage[index] = newValue }
    }

    @inline(__always)
    mutating func append(_ value: Value) {
        if unsafe self.count == self.storage.count { self.grow() }
        self[self.count] = value
        self.count &+= 1
    }

    @inline(never)
    private mutating func grow() {
        let larger = UnsafeMutableBufferPointer<Value>.allocate(capacity: 4 * self.count)
        _ = unsafe larger.initialize(fromContentsOf: self.storage)
        if self.count > Self.stackCapacity { unsafe self.storage.deallocate() }
        unsafe self.storage = larger
    }
}
