internal import ConnectorKit
private import Glibc

/// A converter from another text encoding to UTF-8, which passes one buffer at a time to the C library's `iconv`.
@safe
final class TextConverter {
    /// The output buffer size needed for one input character, which may convert to several characters.
    private static let outputBytesNeeded = 16

    private let descriptor: iconv_t
    private let name: String
    private let path: String
    private let mark: [UInt8]

    /// Whether the input is still being written, so that it may end within a character.
    private let mayGrow: Bool
    private var offset: Int64 = 0

    /// Creates a converter, and throws if the C library of this machine does not support the encoding.
    init(_ encoding: TextEncoding, for path: String, mayGrow: Bool) throws(ConnectorError) {
        let (name, mark): (String, [UInt8]) =
            switch encoding {
            case .utf8: ("UTF-8", [])
            case .utf16(let isBigEndian): isBigEndian ? ("UTF-16BE", [0xFE, 0xFF]) : ("UTF-16LE", [0xFF, 0xFE])
            case .utf32(let isBigEndian):
                isBigEndian ? ("UTF-32BE", [0, 0, 0xFE, 0xFF]) : ("UTF-32LE", [0xFF, 0xFE, 0, 0])
            case .library(let name): (name, [])
            }
        let descriptor = unsafe iconv_open("UTF-8", name)
        guard let descriptor = unsafe descriptor, Int(bitPattern: descriptor) != -1 else {
            let message =
                "cannot read '\(path)': the C library on this machine does not support the encoding \(name); install "
                + "its extra encodings (libc-gconv-modules-extra on Debian, glibc-gconv-extra on Fedora), or "
                + "convert the file with iconv on another machine"
            throw ConnectorError(.external, retry: .never, message)
        }
        unsafe self.descriptor = descriptor
        (self.name, self.path, self.mark, self.mayGrow) = (name, path, mark, mayGrow)
    }

    deinit {
        unsafe iconv_close(self.descriptor)
    }

    /// Converts as many whole characters from the start of `input` as fit in `output`, without a byte order mark.
    ///
    /// `isLast` means that no input follows.
    func convert(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isLast: Bool
    ) throws(ConnectorError) -> (consumed: Int, produced: Int) {
        let skipped = unsafe self.offset == 0 && input.starts(with: self.mark) ? self.mark.count : 0
        let start = unsafe input.baseAddress?.advanced(by: skipped).assumingMemoryBound(to: CChar.self)
        var from = unsafe UnsafeMutablePointer(mutating: start)
        var to = unsafe output.baseAddress?.assumingMemoryBound(to: CChar.self)
        var (left, freeBytes) = (input.count - skipped, output.count)
        let code = unsafe left > 0 && iconv(self.descriptor, &from, &left, &to, &freeBytes) == -1 ? errno : 0
        self.offset += Int64(input.count - left)
        guard code != EILSEQ, code != EINVAL || !isLast || self.mayGrow else {
            let message =
                "cannot read '\(self.path)': it is not valid \(self.name) at byte \(self.offset); correct the file, or "
                + "set the option encoding to its real encoding"
            throw ConnectorError(.user, retry: .never, message)
        }
        // Encodings with combining marks hold back the last character.
        if isLast, left == 0, freeBytes >= Self.outputBytesNeeded {
            _ = unsafe iconv(self.descriptor, nil, nil, &to, &freeBytes)
        }
        return (input.count - left, output.count - freeBytes)
    }
}
