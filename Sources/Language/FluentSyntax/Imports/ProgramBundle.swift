/// The text of a program in which each `import` is replaced by the imported file.
///
/// A bundle is submitted, stored and sent to workers like any other program. It is a sequence of segments. Each has a
/// header comment, `;#source BYTES LINE PATH`, then that many bytes and a newline. The path is relative to the main
/// file and is empty for the main file, so the bytes do not depend on the working directory.
struct ProgramBundle {
    /// A range of bytes that was copied from one file.
    struct Segment: Sendable {
        /// The offset of the segment's first byte in the bundle.
        let start: Int
        /// The line number of the segment's first line in its file.
        let line: Int
        let path: String
    }

    private static let marker = Array(";#source ".utf8)

    private(set) var bytes: [UInt8] = []

    /// Appends a byte range of a file, indenting its first line to preserve the original column numbers.
    mutating func append(_ range: Range<Int>, of source: SourceFile, path: String) {
        let location = source.location(of: range.lowerBound)
        let startsLine = location.line == 1 && range.lowerBound == ProgramText.markLength(of: source.bytes)
        let indentation = startsLine ? 0 : location.column - 1
        let header = "\(indentation + range.count) \(location.line) \(path)"
        self.bytes += Self.marker
        self.bytes += header.utf8.map { $0 < TextByte.space ? UInt8(ascii: "?") : $0 }
        self.bytes.append(TextByte.newline)
        self.bytes += repeatElement(TextByte.space, count: indentation)
        self.bytes += source.bytes[range]
        self.bytes.append(TextByte.newline)
    }

    /// Returns the segments of the given text, or nil if it is not a well-formed bundle.
    ///
    /// An edited bundle is treated as a single file.
    static func segments(of bytes: [UInt8]) -> [Segment]? {
        var segments: [Segment] = []
        var rest = bytes[...]
        while !rest.isEmpty {
            guard rest.starts(with: self.marker), let end = rest.firstIndex(of: TextByte.newline) else { return nil }
            let fields = rest[..<end].dropFirst(self.marker.count)
                .split(separator: TextByte.space, maxSplits: 2, omittingEmptySubsequences: false)
                .map { String(decoding: $0, as: UTF8.self) }
            rest = rest[(end + 1)...]
            guard fields.count == 3, let count = UInt32(fields[0]), let line = UInt32(fields[1]),
                rest.dropFirst(Int(count)).first == TextByte.newline
            else { return nil }
            segments.append(Segment(start: rest.startIndex, line: Int(line), path: fields[2]))
            rest = rest.dropFirst(Int(count) + 1)
        }
        return segments
    }
}
