/// Functions that detect and convert the text encoding of a program file.
enum ProgramText {
    /// Returns the length of the UTF-8 byte order mark at the start of `bytes`, or 0 if there is none.
    static func markLength(of bytes: [UInt8]) -> Int { bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0 }

    /// Converts UTF-16, which Notepad and PowerShell write, to UTF-8.
    ///
    /// Other input, including invalid UTF-16, is returned unchanged.
    ///
    /// UTF-16 is detected by its byte order mark, or by a leading ASCII character, one of whose bytes is zero.
    static func utf8(_ bytes: [UInt8]) -> [UInt8] {
        guard bytes.count >= 2, bytes.count.isMultiple(of: 2) else { return bytes }
        let isBigEndian: Bool
        switch (bytes[0], bytes[1]) {
        case (0xFF, 0xFE), (1...0x7F, 0): isBigEndian = false
        case (0xFE, 0xFF), (0, 1...0x7F): isBigEndian = true
        default: return bytes
        }
        var units = stride(from: 0, to: bytes.count, by: 2).map { index in
            let (first, second) = (UInt16(bytes[index]), UInt16(bytes[index + 1]))
            return isBigEndian ? first << 8 | second : second << 8 | first
        }
        if units.first == 0xFEFF { units.removeFirst() }
        return String(validating: units, as: UTF16.self).map { Array($0.utf8) } ?? bytes
    }
}
