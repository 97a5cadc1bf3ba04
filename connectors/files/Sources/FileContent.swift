internal import Compression
internal import ConnectorKit

/// What a file holds, by its first bytes; its name says nothing, but for files that were cut.
enum FileContent {
    /// Bytes in which a line ends with a newline.
    case plain
    case compressed(CompressionFormat)
    /// Text that must be converted.
    case encoded(TextEncoding)
    case foreign(ForeignFormat)

    /// How many of a file's first bytes say what it is: a tar archive says so behind the name of its first file.
    static let headLength = 512

    /// - Parameters:
    ///   - head: The first bytes, all where there are fewer than ``headLength``.
    ///   - fileName: To tell what is left of a compressed file from text.
    ///   - encoding: What the program says.
    init(head: UnsafeRawBufferPointer, fileName: String, encoding: TextEncoding?) {
        if unsafe Self.isSurelyText(head) {
            self = encoding.map { $0.isPlain ? .plain : .encoded($0) } ?? .plain
            return
        }
        if let format = unsafe CompressionFormat(sniffing: head) {
            // Both formats may begin with a skippable frame, which can be longer than the head.
            let isLz4 = format == .zstd && (unsafe head[0] != 0x28) && CompressionFormat(fileName: fileName) == .lz4
            self = .compressed(isLz4 ? .lz4 : format)
            return
        }
        // What a broken transfer leaves of a compressed file is no text.
        if let named = CompressionFormat(fileName: fileName), unsafe named.isBegun(by: head) {
            self = .compressed(named)
            return
        }
        let bytes = unsafe Array(head)
        if let format = ForeignFormat(bytes, fileName: fileName) {
            self = .foreign(format)
        } else if let marked = TextEncoding(mark: bytes) {
            // The mark knows better than the program.
            self = .encoded(marked)
        } else if let encoding {
            self = encoding.isPlain ? .plain : .encoded(encoding)
        } else {
            self = TextEncoding(guessing: bytes).map { .encoded($0) } ?? .plain
        }
    }
}

extension FileContent {
    /// Whether there are only letters of ASCII, and not those by which a format is known: most files are so, and there may be
    /// very many.
    private static func isSurelyText(_ head: UnsafeRawBufferPointer) -> Bool {
        // Fewer may be left of a compressed file.
        guard head.count > 3 else { return false }
        let first = unsafe head[0]
        guard first != UInt8(ascii: "B"), first != UInt8(ascii: "%") else { return false }
        for index in 0..<head.count {
            if unsafe head[index] &- 0x09 >= 0x77 { return false }
        }
        return true
    }

    /// Whether the file can be read from the middle.
    var isPlain: Bool { if case .plain = self { true } else { false } }
}
