internal import Calendars

/// A reusable buffer for building one text value.
///
/// Bytes beyond the length limit are dropped, and ``isTooLong`` becomes true.
@safe @usableFromInline
package struct TextWriter {
    @usableFromInline var buffer = Buffer(byteCount: 128)

    /// The buffer, whose first ``count`` bytes may be changed in place.
    @usableFromInline package private(set) var cells: Cells<UInt8>
    @usableFromInline package var count = 0
    package private(set) var isTooLong = false
    private let lengthLimit: Int

    package init(lengthLimit: Int = TextView.lengthLimit) {
        self.cells = self.buffer.cells()
        self.lengthLimit = lengthLimit
    }

    /// The text so far, which is valid until the next change.
    @inlinable package var bytes: Bytes { unsafe Bytes(self.cells.base, count: self.count) }

    /// Reserves space for more bytes, or returns false if they would exceed the limit.
    @inlinable package mutating func reserve(_ added: Int) -> Bool {
        added <= self.cells.count &- self.count || self.grow(added)
    }

    @usableFromInline mutating func grow(_ added: Int) -> Bool {
        guard added <= self.lengthLimit - self.count else {
            self.isTooLong = true
            return false
        }
        let buffer = Buffer(byteCount: min(max(self.count + added, 2 * self.cells.count), self.lengthLimit))
        unsafe buffer.base.copyMemory(from: self.buffer.base, byteCount: self.count)
        self.buffer = buffer
        self.cells = buffer.cells()
        return true
    }

    @inlinable package mutating func append(byte: UInt8) {
        guard self.reserve(1) else { return }
        self.cells[self.count] = byte
        self.count &+= 1
    }

    @inlinable package mutating func append(_ bytes: Bytes) {
        guard self.reserve(bytes.count) else { return }
        unsafe UnsafeMutableRawPointer(self.cells.base + self.count).copyMemory(
            from: bytes.base,
            byteCount: bytes.count
        )
        self.count &+= bytes.count
    }

    @inlinable package mutating func append(_ literal: StaticString) { self.append(Bytes(literal)) }

    package mutating func append(string: String) {
        for byte in string.utf8 { self.append(byte: byte) }
    }

    package mutating func append(scalar: Unicode.Scalar) {
        UTF8.encode(scalar) { self.append(byte: $0) }
    }

    /// Appends a number, padded with zeros to at least `width` digits.
    ///
    /// `width` must be at most 64.
    package mutating func append(digits value: UInt64, width: Int = 1) {
        var length = 1
        var bound: UInt64 = 10
        while length < 20, value >= bound { (length, bound) = (length &+ 1, bound &* 10) }
        length = max(length, width)
        guard self.reserve(length) else { return }
        let (cells, start) = (self.cells, self.count)
        var (rest, end) = (value, start &+ length)
        while end &- start >= 2 {
            let pair = UInt8(truncatingIfNeeded: rest % 100)
            (cells[end &- 2], cells[end &- 1]) = (pair / 10 &+ 48, pair % 10 &+ 48)
            (rest, end) = (rest / 100, end &- 2)
        }
        if end > start { cells[start] = UInt8(truncatingIfNeeded: rest) &+ 48 }
        self.count &+= length
    }

    package mutating func append(integer value: Int64, width: Int = 1) {
        if value < 0 { self.append(byte: UInt8(ascii: "-")) }
        self.append(digits: value.magnitude, width: width)
    }

    package mutating func append(decimal value: Int128, scale: Int) {
        if value < 0 { self.append(byte: UInt8(ascii: "-")) }
        if let narrow = UInt64(exactly: value.magnitude) {
            self.append(digits: narrow, width: scale &+ 1)
        } else {
            let (high, low) = value.magnitude.quotientAndRemainder(dividingBy: 10_000_000_000_000_000_000)
            self.append(digits: UInt64(high), width: scale - 18)
            self.append(digits: UInt64(low), width: 19)
        }
        guard scale > 0, self.reserve(1) else { return }
        for index in (self.count &- scale..<self.count).reversed() { self.cells[index &+ 1] = self.cells[index] }
        self.cells[self.count &- scale] = UInt8(ascii: ".")
        self.count &+= 1
    }

    /// Appends the shortest decimal text that parses back to the same double.
    package mutating func append(double value: Double) {
        guard value.isFinite else { return self.append(value.isNaN ? "NaN" : value < 0 ? "-Infinity" : "Infinity") }
        // A round-tripping representation with at most 15 digits is unique, so removing its trailing zeros gives the
        // shortest one.
        let scaled = (value * 10_000).rounded()
        guard scaled != 0, scaled.magnitude < 1e15, scaled / 10_000 == value else {
            return self.append(string: value.description)
        }
        self.append(decimal: Int128(Int64(scaled)), scale: 4)
        self.dropTrailingZeros(limit: 3)
    }

    private mutating func dropTrailingZeros(limit: Int) {
        for _ in 0..<limit where self.count > 0 && self.cells[self.count &- 1] == 48 { self.count &-= 1 }
    }

    package mutating func append(hex bytes: Bytes) {
        guard self.reserve(2 &* bytes.count) else { return }
        let (digits, cells, start) = (Bytes("0123456789abcdef"), self.cells, self.count)
        for index in 0..<bytes.count {
            cells[start &+ 2 &* index] = digits[Int(bytes[index] >> 4)]
            cells[start &+ 2 &* index &+ 1] = digits[Int(bytes[index] & 15)]
        }
        self.count &+= 2 &* bytes.count
    }

    /// Appends a date.
    ///
    /// If `time` is given, the separator and the time of day follow. `zone` is appended last.
    package mutating func append(
        days: Int64,
        time: Int64? = nil,
        separator: StaticString = " ",
        zone: StaticString = ""
    ) {
        let date = CivilDate(days: days)
        self.append(integer: date.year > 0 ? date.year : 1 &- date.year, width: 4)
        self.append(byte: UInt8(ascii: "-"))
        self.append(integer: date.month, width: 2)
        self.append(byte: UInt8(ascii: "-"))
        self.append(integer: date.day, width: 2)
        if let time {
            self.append(separator)
            self.append(time: time.magnitude)
            self.append(zone)
        }
        if date.year <= 0 { self.append(" BC") }
    }

    package mutating func append(time: UInt64) {
        self.append(digits: time / 3_600_000_000, width: 2)
        self.append(byte: UInt8(ascii: ":"))
        self.append(digits: time / 60_000_000 % 60, width: 2)
        self.append(byte: UInt8(ascii: ":"))
        self.append(digits: time / 1_000_000 % 60, width: 2)
        guard time % 1_000_000 != 0 else { return }
        self.append(byte: UInt8(ascii: "."))
        self.append(digits: time % 1_000_000, width: 6)
        self.dropTrailingZeros(limit: 5)
    }

    mutating func append(interval: Interval) {
        let start = self.count
        var isAfterNegative = false
        func part(_ value: Int32, _ unit: StaticString) {
            guard value != 0 else { return }
            if self.count > start { self.append(isAfterNegative && value > 0 ? " +" : " ") }
            self.append(integer: Int64(value))
            self.append(unit)
            if value != 1 { self.append("s") }
            isAfterNegative = value < 0
        }
        part(interval.months / 12, " year")
        part(interval.months % 12, " mon")
        part(interval.days, " day")
        let time = interval.microseconds
        guard time != 0 || self.count == start else { return }
        if self.count > start { self.append(" ") }
        self.append(time < 0 ? "-" : isAfterNegative ? "+" : "")
        self.append(time: time.magnitude)
    }

    /// Appends text as a JSON string.
    package mutating func append(jsonString text: Bytes) {
        self.append(byte: UInt8(ascii: "\""))
        var start = 0
        for index in 0..<text.count {
            let byte = text[index]
            guard byte < 32 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") else { continue }
            self.append(text[start..<index])
            start = index &+ 1
            switch byte {
            case 8: self.append("\\b")
            case 9: self.append("\\t")
            case 10: self.append("\\n")
            case 12: self.append("\\f")
            case 13: self.append("\\r")
            case 34: self.append("\\\"")
            case 92: self.append("\\\\")
            default:
                self.append("\\u00")
                self.append(hex: text[index..<index &+ 1])
            }
        }
        self.append(text[start..<text.count])
        self.append(byte: UInt8(ascii: "\""))
    }
}
