/// The compressed formats that Weir reads.
package enum CompressionFormat: String, Hashable, Sendable, CaseIterable {
    /// One or more concatenated members (RFC 1952).
    case gzip
    /// One or more concatenated frames, which may include skippable frames (RFC 8878).
    case zstd
    /// One or more concatenated xz streams.
    case xz
    /// One or more concatenated bzip2 streams.
    case bzip2
    /// One or more concatenated lz4 frames.
    case lz4

    /// Recognises a format by the first bytes of a resource.
    ///
    /// Returns nil if the bytes match no format or are shorter than the format's signature.
    package init?(sniffing bytes: UnsafeRawBufferPointer) {
        let format = Self.allCases.first { format in
            format.signatures.contains { signature in
                bytes.count >= signature.count ? unsafe Self.agree(bytes, signature) : false
            }
        }
        guard let format else { return nil }
        self = unsafe format == .zstd && Self.hasLz4AfterSkippableFrames(bytes) ? .lz4 : format
    }

    /// Returns whether the first non-skippable frame is an lz4 frame.
    ///
    /// Skippable frames do not identify the format, because they are the same in zstd and lz4.
    private static func hasLz4AfterSkippableFrames(_ bytes: UnsafeRawBufferPointer) -> Bool {
        let word = { (offset: Int) in
            Int(UInt32(littleEndian: unsafe bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self)))
        }
        var offset = 0
        while offset + 8 <= bytes.count, word(offset) & ~0xF == 0x184D_2A50 { offset += 8 + word(offset + 4) }
        return offset + 4 <= bytes.count && word(offset) == 0x184D_2204
    }

    /// Infers the format from the extension of a file name.
    ///
    /// The extension is only a hint, because the file's contents may be in a different format.
    package init?(fileName: String) {
        guard let format = Self.allCases.first(where: { $0.endings.contains(where: fileName.hasSuffix) }) else {
            return nil
        }
        self = format
    }

    /// Returns whether `bytes` is a non-empty prefix of the format's signature that is too short for
    /// ``init(sniffing:)``, as in a truncated file.
    package func isBegun(by bytes: UnsafeRawBufferPointer) -> Bool {
        guard bytes.count > 0 else { return false }
        return self.signatures.contains { signature in
            bytes.count < signature.count ? unsafe Self.agree(bytes, signature) : false
        }
    }

    /// Returns whether the bytes match a signature, comparing only as many bytes as the shorter of the two contains.
    private static func agree(_ bytes: UnsafeRawBufferPointer, _ signature: [ClosedRange<UInt8>]) -> Bool {
        unsafe zip(bytes, signature).allSatisfy { byte, range in range.contains(byte) }
    }

    /// Whether the format allows zero padding after a member, as added by tape archives and some writers.
    var allowsPadding: Bool { self == .gzip || self == .xz || self == .bzip2 }

    private var endings: [String] {
        switch self {
        case .gzip: [".gz"]
        case .zstd: [".zst", ".zstd"]
        case .xz: [".xz"]
        case .bzip2: [".bz2"]
        case .lz4: [".lz4"]
        }
    }

    /// The signatures that can start a file of this format, with the allowed range of each byte.
    private var signatures: [[ClosedRange<UInt8>]] {
        switch self {
        case .gzip: Self.gzipSignatures
        case .zstd: Self.zstdSignatures
        case .xz: Self.xzSignatures
        case .bzip2: Self.bzip2Signatures
        case .lz4: Self.lz4Signatures
        }
    }

    // Deflate (8) is the only method that RFC 1952 defines.
    private static let gzipSignatures = [Self.exactly(0x1F, 0x8B, 8)]
    private static let zstdSignatures = [
        Self.exactly(0x28, 0xB5, 0x2F, 0xFD), [0x50...0x5F] + Self.exactly(0x2A, 0x4D, 0x18),
    ]
    private static let xzSignatures = [Self.exactly(0xFD, 0x37, 0x7A, 0x58, 0x5A, 0)]
    private static let lz4Signatures = [Self.exactly(0x04, 0x22, 0x4D, 0x18)]

    // Plain text could start with "BZh" and a digit, so the signature includes the bytes that follow.
    private static let bzip2Signatures = [
        Self.exactly(0x42, 0x5A, 0x68) + [0x31...0x39] + Self.exactly(0x31, 0x41, 0x59, 0x26, 0x53, 0x59),
        Self.exactly(0x42, 0x5A, 0x68) + [0x31...0x39] + Self.exactly(0x17, 0x72, 0x45, 0x38, 0x50, 0x90),
    ]

    private static func exactly(_ bytes: UInt8...) -> [ClosedRange<UInt8>] { bytes.map { $0...$0 } }
}
