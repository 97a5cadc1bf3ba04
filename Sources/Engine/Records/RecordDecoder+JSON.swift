/// The tests of bytes that precede the decoding of a JSON record.
extension RecordDecoder {
    /// Returns whether a line contains only JSON whitespace.
    @inline(__always)
    static func isBlank(_ line: Bytes) -> Bool {
        guard line.count > 0 else { return true }
        return line[0] <= UInt8(ascii: " ") && Self.hasOnlySpace(line)
    }

    private static func hasOnlySpace(_ line: Bytes) -> Bool {
        for index in 0..<line.count {
            switch line[index] {
            case UInt8(ascii: " "), UInt8(ascii: "\t"), UInt8(ascii: "\r"): continue
            default: return false
            }
        }
        return true
    }

    static func isContainer(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "{") || byte == UInt8(ascii: "[") }

    /// Returns the number of bytes from `end` to the end of its memory page, all of which are safe to read.
    static func readableCount(after end: UnsafePointer<UInt8>) -> Int {
        let offset = Int(UInt(bitPattern: end) & 4_095)
        return offset == 0 ? 0 : 4_096 - offset
    }
}
