internal import ConnectorKit
private import Glibc

/// A converter from another text encoding to UTF-8, which works one buffer at a time.
protocol TextConverter: AnyObject {
    /// The output buffer size that is sufficient for any single character.
    static var outputBytesNeeded: Int { get }

    /// Converts as many whole characters from the start of `input` as fit in `output`.
    ///
    /// Invalid sequences become U+FFFD.
    ///
    /// `isLast` means that no input follows, so an incomplete character is invalid.
    func convert(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isLast: Bool
    ) -> (consumed: Int, produced: Int)
}

extension TextEncoding {
    /// Creates a converter, and throws if the C library of this machine does not support the encoding.
    func makeConverter(for path: String) throws(ConnectorError) -> any TextConverter {
        switch self {
        case .utf8: return UnicodeConverter(unitBytes: 1, isBigEndian: false)
        case .utf16(let isBigEndian): return UnicodeConverter(unitBytes: 2, isBigEndian: isBigEndian)
        case .utf32(let isBigEndian): return UnicodeConverter(unitBytes: 4, isBigEndian: isBigEndian)
        case .library(let name):
            if let converter = LibraryConverter(name) { return converter }
            let message =
                "cannot read '\(path)': the C library on this machine does not support the encoding \(name); install "
                + "its extra encodings (libc-gconv-modules-extra on Debian, glibc-gconv-extra on Fedora), or "
                + "convert the file with iconv on another machine"
            throw ConnectorError(.external, retry: .never, message)
        }
    }
}

/// A converter from UTF-16 or UTF-32 to UTF-8.
///
/// A leading byte order mark is dropped.
final class UnicodeConverter: TextConverter {
    static var outputBytesNeeded: Int { 4 }

    private let unitBytes: Int
    private let isBigEndian: Bool
    private var isAtStart = true

    init(unitBytes: Int, isBigEndian: Bool) {
        self.unitBytes = unitBytes
        self.isBigEndian = isBigEndian
    }

    func convert(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isLast: Bool
    ) -> (consumed: Int, produced: Int) {
        var (consumed, produced) = (0, 0)
        while output.count - produced >= Self.outputBytesNeeded, consumed < input.count {
            guard let (scalar, length) = unsafe self.scalar(input, at: consumed, isLast: isLast) else { break }
            consumed += length
            defer { self.isAtStart = false }
            if self.isAtStart, scalar == 0xFEFF { continue }
            if scalar < 0x80 {
                unsafe output[produced] = UInt8(truncatingIfNeeded: scalar)
                produced += 1
                continue
            }
            for byte in UTF8.encode(Unicode.Scalar(scalar) ?? "\u{FFFD}") ?? UTF8.encodedReplacementCharacter {
                unsafe output[produced] = byte
                produced += 1
            }
        }
        return (consumed, produced)
    }

    /// Returns the next code point, which may be invalid, or nil if more input is needed.
    @inline(__always)
    private func scalar(
        _ input: UnsafeRawBufferPointer,
        at index: Int,
        isLast: Bool
    ) -> (scalar: UInt32, length: Int)? {
        let left = input.count - index
        guard left >= self.unitBytes else { return isLast ? (0xFFFD, left) : nil }
        guard self.unitBytes == 2 else {
            guard self.unitBytes == 4 else { return (UInt32(unsafe input[index]), 1) }
            let word = unsafe input.loadUnaligned(fromByteOffset: index, as: UInt32.self)
            return (self.isBigEndian ? UInt32(bigEndian: word) : UInt32(littleEndian: word), 4)
        }
        let first = unsafe self.unit(input, at: index)
        guard first & 0xF800 == 0xD800 else { return (first, 2) }
        guard first < 0xDC00 else { return (0xFFFD, 2) }
        guard left >= 4 else { return isLast ? (0xFFFD, 2) : nil }
        let second = unsafe self.unit(input, at: index + 2)
        guard second & 0xFC00 == 0xDC00 else { return (0xFFFD, 2) }
        return (0x1_0000 + (first & 0x3FF) << 10 + second & 0x3FF, 4)
    }

    @inline(__always)
    private func unit(_ input: UnsafeRawBufferPointer, at index: Int) -> UInt32 {
        let word = unsafe input.loadUnaligned(fromByteOffset: index, as: UInt16.self)
        return UInt32(self.isBigEndian ? UInt16(bigEndian: word) : UInt16(littleEndian: word))
    }
}

/// A converter that uses the C library's `iconv`.
///
/// The library loads a separate module for each encoding.
@safe
final class LibraryConverter: TextConverter {
    /// The output buffer size needed for one input character, which may convert to several characters.
    static var outputBytesNeeded: Int { 16 }

    private static let replacement: [UInt8] = [0xEF, 0xBF, 0xBD]

    /// The fallback variant of each encoding.
    ///
    /// A variant covers characters that are common in real files but missing from the encoding itself.
    private static let variants = ["BIG5-HKSCS": "CP950", "GB18030": "CP936", "EUC-JP": "EUC-JP-MS", "CP949": "EUC-KR"]

    private let name: String
    private let framing: CharacterFraming
    private let descriptor: iconv_t

    /// The converter for the fallback encoding, which is loaded when the first unconvertible character is found.
    private lazy var variant = Self.variants[self.name].flatMap { LibraryConverter($0) }

    /// Creates a converter, or returns nil if the library does not support the encoding.
    init?(_ name: String) {
        let descriptor = unsafe iconv_open("UTF-8", name)
        guard let descriptor = unsafe descriptor, Int(bitPattern: descriptor) != -1 else { return nil }
        unsafe self.descriptor = descriptor
        self.name = name
        self.framing = CharacterFraming(name)
    }

    deinit {
        unsafe iconv_close(self.descriptor)
    }

    func convert(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isLast: Bool
    ) -> (consumed: Int, produced: Int) {
        var (consumed, produced) = (0, 0)
        while consumed < input.count, output.count - produced >= Self.outputBytesNeeded {
            let start = consumed
            guard let code = unsafe self.step(input, &consumed, output, &produced) else { break }
            // The UHC module of glibc reports an error for this character only after consuming it.
            if code == EILSEQ, self.name == "CP949", consumed - start >= 2,
                unsafe input[consumed - 2] == 0xA2 && input[consumed - 1] == 0xE8
            {
                consumed -= 2
            }
            let next = unsafe Array(input[consumed...].prefix(CharacterFraming.lengthLimit))
            let needsInput = !isLast && (code == EINVAL || next.count < CharacterFraming.lengthLimit)
            guard code != E2BIG, !needsInput, !next.isEmpty, output.count - produced >= Self.outputBytesNeeded else {
                break
            }
            // Encodings with combining marks buffer the previous character.
            if self.framing == .singleByte { unsafe self.flush(output, &produced) }
            let length = self.framing.invalidLength(next)
            for byte in self.variant?.character(Array(next.prefix(length))) ?? Self.replacement {
                unsafe output[produced] = byte
                produced += 1
            }
            consumed += length
        }
        if isLast, consumed == input.count, output.count - produced >= Self.outputBytesNeeded {
            unsafe self.flush(output, &produced)
        }
        return (consumed, produced)
    }

    /// Converts as much input as possible.
    ///
    /// Returns the error code if conversion stopped early, or otherwise nil.
    private func step(
        _ input: UnsafeRawBufferPointer,
        _ consumed: inout Int,
        _ output: UnsafeMutableRawBufferPointer,
        _ produced: inout Int
    ) -> Int32? {
        let start = unsafe input.baseAddress?.advanced(by: consumed).assumingMemoryBound(to: CChar.self)
        var from = unsafe UnsafeMutablePointer(mutating: start)
        var to = unsafe output.baseAddress?.advanced(by: produced).assumingMemoryBound(to: CChar.self)
        var (left, freeBytes) = (input.count - consumed, output.count - produced)
        let code = unsafe iconv(self.descriptor, &from, &left, &to, &freeBytes) == -1 ? errno : nil
        (consumed, produced) = (input.count - left, output.count - freeBytes)
        return code
    }

    /// Writes any character that `iconv` has buffered while waiting for a possible combining mark.
    private func flush(_ output: UnsafeMutableRawBufferPointer, _ produced: inout Int) {
        var to = unsafe output.baseAddress?.advanced(by: produced).assumingMemoryBound(to: CChar.self)
        var freeBytes = output.count - produced
        _ = unsafe iconv(self.descriptor, nil, nil, &to, &freeBytes)
        produced = output.count - freeBytes
    }

    /// Converts one character to UTF-8.
    ///
    /// Returns nil if it is invalid in this encoding or maps to a control character.
    private func character(_ bytes: [UInt8]) -> [UInt8]? {
        let output = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.outputBytesNeeded, alignment: 1)
        defer { unsafe output.deallocate() }
        var (consumed, produced) = (0, 0)
        let code = unsafe bytes.withUnsafeBytes { unsafe self.step($0, &consumed, output, &produced) }
        let text = unsafe Array(output[0..<produced])
        return code == nil && text.count > 1 && (text[0] != 0xC2 || text[1] >= 0xA0) ? text : nil
    }
}
