internal import ConnectorKit

/// A check that samples files for invalid UTF-8, so that a wrong encoding is reported before it garbles the results.
///
/// Only a few ranges are checked. Normal reads do not validate bytes and therefore incur no overhead.
enum EncodingSample {
    /// The maximum number of files to sample, and the size of each sample.
    private static let fileLimit = 32
    private static let sampleBytes = 64 * 1_024

    /// The number of evenly spaced samples taken from a large file.
    private static let sampleCount: Int64 = 4

    struct Finding: Equatable {
        let byte: UInt8
        let offset: Int64

        /// The line number, or nil if it is unknown because the preceding bytes were not all sampled.
        let line: Int?
    }

    /// Returns the first invalid UTF-8 byte in the samples of a file.
    ///
    /// Returns nil if there is none or the file cannot be read, which is reported elsewhere.
    static func finding(in path: String, of source: FilesSource, size: Int64) -> Finding? {
        guard let file = try? source.open(path),
            let content = try? SplitOpening.content(of: file, encoding: nil), content.isPlain
        else { return nil }
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: self.sampleBytes, alignment: 64)
        defer { unsafe memory.deallocate() }
        let distance = max(size / self.sampleCount, Int64(self.sampleBytes))
        for start in stride(from: 0, to: max(size, 1), by: Int(distance)) {
            guard let count = try? unsafe file.read(at: start, into: memory), count > 0 else { return nil }
            let bytes = unsafe UnsafeRawBufferPointer(rebasing: memory[0..<count])
            guard let index = unsafe self.firstInvalid(in: bytes, isCutBefore: start > 0) else { continue }
            let lineCount = unsafe bytes[0..<index].count { $0 == UInt8(ascii: "\n") }
            return Finding(
                byte: unsafe bytes[index],
                offset: start + Int64(index),
                line: start == 0 ? lineCount + 1 : nil
            )
        }
        return nil
    }

    /// Returns the index of the first byte that is not valid UTF-8.
    ///
    /// The bytes may end in the middle of a character. If `isCutBefore` is true, they may also start in the middle of
    /// one.
    static func firstInvalid(in bytes: UnsafeRawBufferPointer, isCutBefore: Bool) -> Int? {
        var index = 0
        if isCutBefore {
            while index < min(3, bytes.count), unsafe bytes[index] & 0xC0 == 0x80 { index += 1 }
        }
        while index < bytes.count {
            // Most text is ASCII, so check eight bytes at a time.
            while index + 8 <= bytes.count,
                unsafe bytes.loadUnaligned(fromByteOffset: index, as: UInt64.self) & 0x8080_8080_8080_8080 == 0
            {
                index += 8
            }
            guard index < bytes.count else { return nil }
            let lead = unsafe bytes[index]
            let length =
                switch lead {
                case 0..<0x80: 1
                case 0xC2..<0xE0: 2
                case 0xE0..<0xF0: 3
                case 0xF0..<0xF5: 4
                default: 0
                }
            guard length > 0 else { return index }
            let end = min(index + length, bytes.count)
            for place in index + 1..<max(end, index + 1) where unsafe bytes[place] & 0xC0 != 0x80 { return index }
            index += length
        }
        return nil
    }
}

extension FilesSource {
    /// Returns a warning if some files are not UTF-8 and the program specifies no encoding, or nil otherwise.
    func encodingRemark(on files: [FileFinder.File], framing: Framing) -> String? {
        if case .whole = framing { return nil }
        guard self.encoding == nil else { return nil }
        var first: (path: String, finding: EncodingSample.Finding)?
        var count = 0
        for file in EncodingSample.chosen(of: files) where !file.isPipe {
            let size = file.version == nil ? file.size : 0
            guard let finding = EncodingSample.finding(in: file.path, of: self, size: size) else { continue }
            count += 1
            if first == nil { first = (file.path, finding) }
        }
        guard let first else { return nil }
        let digits = String(first.finding.byte, radix: 16, uppercase: true)
        let place = first.finding.line.map { "on line \($0)" } ?? "at byte \(first.finding.offset)"
        let others = count > 1 ? ", and neither are \(count - 1) of the other sampled files" : ""
        return
            "'\(first.path)' is not valid UTF-8 (byte \(digits) \(place))\(others); specify the encoding, such as "
            + ":encoding \"windows-1252\", or non-ASCII characters will be garbled"
    }
}

extension EncodingSample {
    /// Returns an evenly spaced sample of the given files.
    fileprivate static func chosen(of files: [FileFinder.File]) -> [FileFinder.File] {
        guard files.count > self.fileLimit else { return files }
        return (0..<self.fileLimit).map { files[$0 * files.count / self.fileLimit] }
    }
}
