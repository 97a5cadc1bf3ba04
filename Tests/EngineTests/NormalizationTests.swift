import Testing

@testable import Engine

/// Expected values are those of Python's `unicodedata`.
@Suite struct NormalizationTests {
    private static func normalised(_ text: [UInt8], _ name: String, bytesLimit: Int = 1 << 20) throws -> [UInt8]? {
        let form = try #require(NormalizationForm(name: name))
        var buffer = ByteBuffer()
        let isDone = unsafe text.withUnsafeBufferPointer { bytes in
            guard let start = bytes.baseAddress else { return true }
            return unsafe form.append(Bytes(start: start, count: bytes.count), to: &buffer, bytesLimit: bytesLimit)
        }
        return isDone ? buffer.bytes.array : nil
    }

    private static func codes(_ text: String, _ name: String) throws -> [UInt32] {
        let bytes = try #require(try self.normalised(Array(text.utf8), name))
        return String(decoding: bytes, as: UTF8.self).unicodeScalars.map(\.value)
    }

    @Test(
        arguments: [
            ("e\u{301}a", "nfc", [0xE9, 0x61]), ("é", "nfd", [0x65, 0x301]),
            ("a\u{301}\u{323}", "nfc", [0x1EA1, 0x301]), ("ﬁ①x", "nfkc", [0x66, 0x69, 0x31, 0x78]),
            ("ﬁ①x", "nfc", [0xFB01, 0x2460, 0x78]), ("한", "nfd", [0x1112, 0x1161, 0x11AB]),
            ("\u{1112}\u{1161}\u{11AB}", "nfc", [0xD55C]), ("ẛ\u{323}", "nfkc", [0x1E69]),
            ("ẛ\u{323}", "nfkd", [0x73, 0x323, 0x307]), ("c\u{1DE4}\u{F73}", "nfd", [0x63, 0xF71, 0xF72, 0x1DE4]),
            ("Å", "nfc", [0xC5]), ("①②", "nfkd", [0x31, 0x32]), ("\u{1D7CE}\u{1CCF9}", "nfkd", [0x30, 0x39]),
        ] as [(String, String, [UInt32])]
    )
    func `text is normalised to the requested form`(text: String, form: String, codes: [UInt32]) throws {
        #expect(try Self.codes(text, form) == codes)
    }

    @Test func `invalid UTF-8 bytes are preserved`() throws {
        let text: [UInt8] = [0x61, 0xFF, 0x65, 0xCC, 0x81, 0xC3]

        #expect(try Self.normalised(text, "nfc") == [0x61, 0xFF, 0xC3, 0xA9, 0xC3])
    }

    @Test func `normalisation fails if the result would exceed the limit`() throws {
        // This three-byte character expands to eighteen characters.
        let text = Array(String(repeating: "\u{FDFA}", count: 1_000).utf8)

        #expect(try Self.normalised(text, "nfkd", bytesLimit: 10_000) == nil)
        #expect(try Self.normalised(text, "nfkd")?.count == 33_000)
    }
}
