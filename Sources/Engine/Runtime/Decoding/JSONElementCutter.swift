/// A converter that rewrites a JSON document in place to one value per line.
///
/// No byte moves, so offsets are preserved.
///
/// Newlines within a value become spaces, and the separators between values become newlines. A top-level array is
/// unwrapped, so that its elements are the values. The document may be split into chunks at any byte.
package struct JSONElementCutter {
    /// The nesting depth of objects and arrays, excluding an unwrapped top-level array.
    private var depth = 0
    private(set) var isInArray = false
    private var isInString = false
    private var isEscaped = false

    package init() {}

    /// Whether the current position is between top-level values, where the document may validly end.
    var isBetweenValues: Bool { self.depth == 0 && !self.isInArray && !self.isInString }

    /// Converts a chunk in place.
    ///
    /// Returns the index after the last newline in the converted chunk, or nil if there is none.
    package mutating func cut(_ bytes: UnsafeMutablePointer<UInt8>, count: Int) -> Int? {
        var lastEnd: Int? = nil
        for index in 0..<count {
            let byte = unsafe bytes[index]
            if self.isInString {
                if let replacement = self.passString(byte) { unsafe bytes[index] = replacement }
                continue
            }
            // Most bytes are neither whitespace nor structural characters.
            guard byte <= UInt8(ascii: ",") || byte >= UInt8(ascii: "[") else { continue }
            let replacement = self.replacement(of: byte)
            if replacement != byte { unsafe bytes[index] = replacement }
            if replacement == UInt8(ascii: "\n") { lastEnd = index + 1 }
        }
        return lastEnd
    }

    /// Processes a byte inside a string.
    ///
    /// A raw newline is replaced with a carriage return, so that it still causes an error but does not split the
    /// record.
    private mutating func passString(_ byte: UInt8) -> UInt8? {
        if self.isEscaped {
            self.isEscaped = false
        } else if byte == UInt8(ascii: "\\") {
            self.isEscaped = true
        } else if byte == UInt8(ascii: "\"") {
            self.isInString = false
        }
        return byte == UInt8(ascii: "\n") ? UInt8(ascii: "\r") : nil
    }

    private mutating func replacement(of byte: UInt8) -> UInt8 {
        let lineEnd = UInt8(ascii: "\n")
        switch byte {
        case UInt8(ascii: "\""):
            self.isInString = true
        case UInt8(ascii: " "), UInt8(ascii: "\t"), UInt8(ascii: "\r"), lineEnd:
            // At the top level, whitespace separates values.
            return self.isBetweenValues ? lineEnd : UInt8(ascii: " ")
        case UInt8(ascii: ",") where self.depth == 0 && self.isInArray:
            return lineEnd
        case UInt8(ascii: "[") where self.isBetweenValues:
            self.isInArray = true
            return UInt8(ascii: " ")
        case UInt8(ascii: "]") where self.depth == 0 && self.isInArray:
            self.isInArray = false
            return lineEnd
        case UInt8(ascii: "{"), UInt8(ascii: "["):
            self.depth += 1
        case UInt8(ascii: "}"), UInt8(ascii: "]"):
            self.depth = max(0, self.depth - 1)
        default: break
        }
        return byte
    }
}
