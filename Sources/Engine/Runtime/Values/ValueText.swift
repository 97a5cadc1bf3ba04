internal import CKernels
internal import FluentSyntax

/// A writer that formats values as text for `str` and `println`.
///
/// Collections are printed in literal syntax: `[1 "a" nil]`, `{:a 1}`, `#{1 2}`.
package struct ValueText {
    /// The maximum size of the output in bytes.
    ///
    /// Longer output is an error.
    package let byteLimit: Int
    package var walk: ValueWalk

    package init(byteLimit: Int = .max, walk: ValueWalk = ValueWalk()) {
        self.byteLimit = byteLimit
        self.walk = walk
    }

    /// Appends a value as `str` formats it: strings are unquoted, and nil is empty.
    @inline(__always)
    package mutating func append(_ value: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        if value.has(.string) || value.has(.symbol) {
            guard buffer.count &+ value.count <= self.byteLimit else { throw .tooLarge }
            buffer.append(value.text)
        } else if !value.has(.nil) {
            try self.appendForm(value, to: &buffer, depth: 0)
        }
    }

    /// Appends a value as it is printed inside a collection: strings are quoted, and nil is `nil`.
    mutating func appendForm(_ value: Value, to buffer: inout ByteBuffer, depth: Int) throws(ValueWalkError) {
        guard buffer.count <= self.byteLimit else { throw .tooLarge }
        switch value.tag {
        case .nil: buffer.append("nil")
        case .boolean: value.bits == 0 ? buffer.append("false") : buffer.append("true")
        case .integer: NumberText.append(value.integer, to: &buffer)
        case .float: buffer.append(utf8: FloatText.text(of: value.float))
        case .string: Self.appendQuoted(value.text, to: &buffer)
        case .symbol, .longInteger: buffer.append(value.text)
        case .keyword:
            buffer.append(UInt8(ascii: ":"))
            buffer.append(value.text)
        case .list: try self.appendElements(value.elements, "[", "]", to: &buffer, depth: depth)
        case .map: try self.appendElements(value.pairs, "{", "}", to: &buffer, depth: depth)
        case .set: try self.appendElements(value.elements, "#{", "}", to: &buffer, depth: depth)
        case .function, .builtin: buffer.append("#<function>")
        case .regex: Self.appendPattern(value.regexPattern, to: &buffer)
        case .stream: buffer.append("#<values>")
        case .handle: buffer.append("#<handle>")
        }
    }

    private mutating func appendElements(
        _ elements: Elements,
        _ opening: StaticString,
        _ closing: StaticString,
        to buffer: inout ByteBuffer,
        depth: Int
    ) throws(ValueWalkError) {
        try self.walk.visit(elements.count, depth: depth)
        buffer.append(opening)
        for index in 0..<elements.count {
            if index > 0 { buffer.append(UInt8(ascii: " ")) }
            try self.appendForm(elements[index], to: &buffer, depth: depth + 1)
        }
        buffer.append(closing)
    }

    private static func appendQuoted(_ text: Bytes, to buffer: inout ByteBuffer) {
        buffer.append(UInt8(ascii: "\""))
        for index in 0..<text.count {
            switch text[index] {
            case UInt8(ascii: "\n"): buffer.append("\\n")
            case UInt8(ascii: "\t"): buffer.append("\\t")
            case UInt8(ascii: "\r"): buffer.append("\\r")
            case UInt8(ascii: "\\"): buffer.append("\\\\")
            case UInt8(ascii: "\""): buffer.append("\\\"")
            case 0: buffer.append("\\0")
            case let byte: buffer.append(byte)
            }
        }
        buffer.append(UInt8(ascii: "\""))
    }

    private static func appendPattern(_ pattern: Bytes, to buffer: inout ByteBuffer) {
        buffer.append("#\"")
        for index in 0..<pattern.count {
            if pattern[index] == UInt8(ascii: "\"") { buffer.append(UInt8(ascii: "\\")) }
            buffer.append(pattern[index])
        }
        buffer.append(UInt8(ascii: "\""))
    }
}

/// Conversions between numbers and decimal text.
package enum NumberText {
    /// The maximum length of a 64-bit integer's decimal representation, in bytes.
    private static let byteLimit = 20

    package static func append(_ integer: Int64, to buffer: inout ByteBuffer) {
        buffer.reserve(self.byteLimit)
        unsafe buffer.accept(upTo: self.write(integer, to: buffer.end))
    }

    package static func append(magnitude: UInt64, to buffer: inout ByteBuffer) {
        buffer.reserve(self.byteLimit)
        unsafe buffer.accept(upTo: self.write(magnitude: magnitude, to: buffer.end))
    }

    /// Writes a number to `target`, which must have space for ``byteLimit`` bytes, and returns the end address.
    @inline(__always)
    static func write(_ integer: Int64, to target: UnsafeMutablePointer<UInt8>) -> UnsafeMutablePointer<UInt8> {
        guard integer < 0 else { return unsafe self.write(magnitude: UInt64(integer), to: target) }
        unsafe target.pointee = UInt8(ascii: "-")
        return unsafe self.write(magnitude: integer.magnitude, to: target + 1)
    }

    @inline(__always)
    private static func write(
        magnitude: UInt64,
        to target: UnsafeMutablePointer<UInt8>
    ) -> UnsafeMutablePointer<UInt8> {
        guard magnitude >= 10 else {
            unsafe target.pointee = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: magnitude)
            return unsafe target + 1
        }
        return unsafe self.write(digitsOf: magnitude, to: target)
    }

    /// Writes the digits from right to left, two at a time.
    private static func write(
        digitsOf magnitude: UInt64,
        to target: UnsafeMutablePointer<UInt8>
    ) -> UnsafeMutablePointer<UInt8> {
        let end = unsafe target + self.digitCount(magnitude)
        var first = unsafe end
        var rest = magnitude
        while rest >= 10 {
            let (quotient, pair) = rest.quotientAndRemainder(dividingBy: 100)
            let tens = (pair &* 103) &>> 10
            unsafe first -= 2
            unsafe first[0] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: tens)
            unsafe first[1] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: pair &- tens &* 10)
            rest = quotient
        }
        // One leading digit remains if the number of digits is odd.
        if unsafe first > target { unsafe target.pointee = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest) }
        return unsafe end
    }

    /// Returns the number of decimal digits in a number.
    private static func digitCount(_ magnitude: UInt64) -> Int {
        var count = 1
        var rest = magnitude
        while rest >= 10_000 {
            rest /= 10_000
            count &+= 4
        }
        return count &+ (rest >= 1_000 ? 3 : rest >= 100 ? 2 : rest >= 10 ? 1 : 0)
    }

    /// Parses text of the form `[+-]?[0-9]+`, or returns nil if it does not match or does not fit in 64 bits.
    package static func integer(of text: Bytes) -> Int64? {
        var index = 0
        let isNegative = text.count > 0 && text[0] == UInt8(ascii: "-")
        if text.count > 0, isNegative || text[0] == UInt8(ascii: "+") { index = 1 }
        guard index < text.count else { return nil }
        var result: Int64 = 0
        while index < text.count {
            let digit = text[index] &- UInt8(ascii: "0")
            guard digit < 10 else { return nil }
            let (product, overflowed) = result.multipliedReportingOverflow(by: 10)
            let (sum, overflowedAgain) = product.subtractingReportingOverflow(Int64(digit))
            if overflowed || overflowedAgain { return nil }
            result = sum
            index += 1
        }
        if isNegative { return result }
        return result == .min ? nil : -result
    }

    /// Parses text of the form `[+-]?[0-9]+(\.[0-9]+)?([eE][+-]?[0-9]+)?`.
    ///
    /// The result is nil if the text does not match or the number is out of range.
    package static func float(of text: Bytes) -> Double? {
        if let value = self.shortFloat(text) { return value }
        var scan = NumberScan(text: text, offset: 0)
        guard scan.skip(allowsPlus: true), scan.offset == text.count else { return nil }
        guard let value = Double(text.string), value.isFinite else { return nil }
        return value
    }

    /// Parses a short float without an exponent, or returns nil for any other text.
    ///
    /// The digits form an exact integer that is divided by an exact power of ten, so the result is rounded only once.
    @inline(__always)
    private static func shortFloat(_ text: Bytes) -> Double? {
        guard text.count > 0, text.count <= 15 else { return nil }
        let isNegative = text[0] == UInt8(ascii: "-")
        let first = isNegative || text[0] == UInt8(ascii: "+") ? 1 : 0
        var magnitude: UInt64 = 0
        var index = first
        var pointIndex = text.count
        while index < text.count {
            let digit = text[index] &- UInt8(ascii: "0")
            if digit < 10 {
                magnitude = magnitude &* 10 &+ UInt64(digit)
            } else {
                guard text[index] == UInt8(ascii: "."), pointIndex == text.count, index > first else { return nil }
                pointIndex = index
            }
            index &+= 1
        }
        guard index > first, pointIndex != text.count &- 1 else { return nil }
        let fractionCount = max(text.count &- pointIndex &- 1, 0)
        let value = Double(magnitude) / weir_exact_power_of_ten(fractionCount)
        return isNegative ? -value : value
    }
}

/// A scanner for the syntax of decimal numbers.
struct NumberScan {
    let text: Bytes
    var offset: Int
    /// Whether the number has a fraction or an exponent.
    var isFractional = false

    init(text: Bytes, offset: Int) {
        self.text = text
        self.offset = offset
    }

    /// Advances past a number, or returns false if there is no number at the current offset.
    mutating func skip(allowsPlus: Bool) -> Bool {
        if self.peek == UInt8(ascii: "-") || (allowsPlus && self.peek == UInt8(ascii: "+")) { self.offset += 1 }
        guard self.skipDigits() else { return false }
        if self.peek == UInt8(ascii: ".") {
            self.offset += 1
            self.isFractional = true
            guard self.skipDigits() else { return false }
        }
        if self.peek == UInt8(ascii: "e") || self.peek == UInt8(ascii: "E") {
            self.offset += 1
            self.isFractional = true
            if self.peek == UInt8(ascii: "-") || self.peek == UInt8(ascii: "+") { self.offset += 1 }
            guard self.skipDigits() else { return false }
        }
        return true
    }

    private var peek: UInt8 { self.offset < self.text.count ? self.text[self.offset] : 0 }

    private mutating func skipDigits() -> Bool {
        let start = self.offset
        while self.peek &- UInt8(ascii: "0") < 10 { self.offset += 1 }
        return self.offset > start
    }
}
