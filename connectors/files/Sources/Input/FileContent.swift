internal import Compression
internal import ConnectorKit

/// The kind of content in a file, detected from its first bytes.
///
/// The file name is generally ignored, except for truncated files.
enum FileContent {
    /// Uncompressed text that needs no conversion and whose lines end with a newline byte.
    case plain
    case compressed(CompressionFormat)
    /// Text that must be converted to UTF-8.
    case encoded(TextEncoding)
    case foreign(ForeignFormat)

    /// The number of leading bytes needed to detect a format.
    ///
    /// It is this large because a tar archive's signature comes after the name of its first file.
    static let headLength = 512

    /// Detects the kind of content.
    ///
    /// - Parameters:
    ///   - head: The first ``headLength`` bytes, or the whole file if it is shorter.
    ///   - fileName: The name, which distinguishes a truncated compressed file from text.
    ///   - encoding: The encoding that the program specifies, if any.
    init(head: UnsafeRawBufferPointer, fileName: String, encoding: TextEncoding?) {
        if unsafe Self.isSurelyText(head) {
            self = encoding.map { $0.isPlain ? .plain : .encoded($0) } ?? .plain
            return
        }
        if let format = unsafe CompressionFormat(sniffing: head) {
            // Both formats may start with a skippable frame, which can be longer than the leading bytes examined here.
            let isLz4 = format == .zstd && (unsafe head[0] != 0x28) && CompressionFormat(fileName: fileName) == .lz4
            self = .compressed(isLz4 ? .lz4 : format)
            return
        }
        // A compressed file that was truncated by a failed transfer must not be read as text.
        if let named = CompressionFormat(fileName: fileName), unsafe named.isBegun(by: head) {
            self = .compressed(named)
            return
        }
        let bytes = unsafe Array(head)
        if let format = ForeignFormat(bytes, fileName: fileName) {
            self = .foreign(format)
        } else if let marked = TextEncoding(mark: bytes) {
            // A byte order mark overrides the encoding that the program specifies.
            self = .encoded(marked)
        } else if let encoding {
            self = encoding.isPlain ? .plain : .encoded(encoding)
        } else {
            self = ForeignFormat.hasStrayZeros(bytes) ? .foreign(.zeros) : .plain
        }
    }
}

extension FileContent {
    /// Returns whether the first bytes of a file are plain ASCII and cannot be a format signature.
    ///
    /// This fast path covers most files, which matters for sources with many files.
    private static func isSurelyText(_ head: UnsafeRawBufferPointer) -> Bool {
        // Fewer bytes could be a truncated compressed file.
        guard head.count > 3 else { return false }
        let first = unsafe head[0]
        guard first != UInt8(ascii: "B"), first != UInt8(ascii: "%") else { return false }
        for index in 0..<head.count {
            if unsafe head[index] &- 0x09 >= 0x77 { return false }
        }
        return true
    }

    /// Whether the file is plain text, so that reading can start at any offset.
    var isPlain: Bool { if case .plain = self { true } else { false } }
}
