/// Turns a document of JSON into lines of one value each, where it lies: no byte moves, so that offsets stay true.
///
/// Line ends within a value become spaces, and what separates values becomes a line end. An array at the top is opened: its
/// elements are the values. Takes the document in pieces cut anywhere.
package struct JSONElementCutter {
    /// Objects and arrays around, without an array that was opened.
    private var depth = 0
    private(set) var isInArray = false
    private var isInString = false
    private var isEscaped = false

    package init() {}

    /// Whether the document may end here.
    var isBetweenValues: Bool { self.depth == 0 && !self.isInArray && !self.isInString }

    /// - Returns: Behind the last line end; nil where the piece has none.
    package mutating func cut(_ bytes: UnsafeMutablePointer<UInt8>, count: Int) -> Int? {
        var lastEnd: Int? = nil
        for index in 0..<count {
            let byte = unsafe bytes[index]
            if self.isInString {
                if let replacement = self.passString(byte) { unsafe bytes[index] = replacement }
                continue
            }
            // Most bytes are neither white space nor a sign.
            guard byte <= UInt8(ascii: ",") || byte >= UInt8(ascii: "[") else { continue }
            let replacement = self.replacement(of: byte)
            if replacement != byte { unsafe bytes[index] = replacement }
            if replacement == UInt8(ascii: "\n") { lastEnd = index + 1 }
        }
        return lastEnd
    }

    /// Within a string, a line end is an error that belongs to the record.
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
            // At the top, white space separates values.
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
