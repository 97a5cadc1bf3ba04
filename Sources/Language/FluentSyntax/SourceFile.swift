/// The text of a program, with an index of its line starts.
///
/// The text may be a ``ProgramBundle``. Locations then refer to the original files.
package struct SourceFile: Sendable {
    /// The file name used in messages: a path, or `<input>`.
    package let name: String

    /// The text, which may be invalid UTF-8.
    ///
    /// A UTF-16 file has been converted to UTF-8.
    package let bytes: [UInt8]

    private let lineStarts: [Int]
    /// The segments of the bundle, or an empty array if the text is not a bundle.
    private let segments: [ProgramBundle.Segment]

    /// The texts that ``EmbeddedFiles`` has inserted, which the user has not written.
    private let inserted: [Range<Int>]

    package init(name: String, bytes: [UInt8]) {
        let bytes = ProgramText.utf8(bytes)
        self.name = name
        self.bytes = bytes
        var starts = [0]
        for (index, byte) in bytes.enumerated() where byte == UInt8(ascii: "\n") {
            starts.append(index + 1)
        }
        self.lineStarts = starts
        self.inserted = EmbeddedFiles.ranges(in: bytes)
        self.segments = ProgramBundle.segments(of: bytes) ?? []
    }

    package init(name: String, text: String) {
        self.init(name: name, bytes: Array(text.utf8))
    }

    /// Returns the line and column of a byte offset, which is clamped to the text.
    package func location(of offset: Int) -> SourceLocation {
        let offset = min(max(offset, 0), self.bytes.count)
        let index = self.lineIndex(of: offset)
        // Columns count scalars, and each scalar has exactly one byte that is not a continuation byte.
        let column = self.written(self.lineStarts[index]..<offset).count { $0 & 0xC0 != 0x80 } + 1
        guard let segment = self.segment(at: offset) else { return SourceLocation(line: index + 1, column: column) }
        return SourceLocation(line: segment.line + max(index - self.lineIndex(of: segment.start), 0), column: column)
    }

    /// Returns the name of the original file that contains a byte offset.
    package func fileName(at offset: Int) -> String {
        guard let path = self.segment(at: offset)?.path, !path.isEmpty else { return self.name }
        guard !path.hasPrefix("/"), let slash = self.name.lastIndex(of: "/") else { return path }
        return self.name[...slash] + path
    }

    /// Returns the position of an offset as `file:line:column`.
    package func position(of offset: Int) -> String {
        let location = self.location(of: offset)
        return "\(self.fileName(at: offset)):\(location.line):\(location.column)"
    }

    /// Returns the position of an offset as `line:column`, prefixed with the file name if the program has several
    /// files.
    package func shortPosition(of offset: Int) -> String {
        guard self.segments.isEmpty else { return self.position(of: offset) }
        let location = self.location(of: offset)
        return "\(location.line):\(location.column)"
    }

    /// Returns the line that contains a byte offset and the line before it.
    ///
    /// Invalid UTF-8 is replaced.
    func lines(at offset: Int) -> (previous: String, current: String) {
        let index = self.lineIndex(of: offset)
        return (index > 0 ? self.line(index - 1) : "", self.line(index))
    }

    private func line(_ index: Int) -> String {
        let start = self.lineStarts[index]
        var end = index + 1 < self.lineStarts.count ? self.lineStarts[index + 1] - 1 : self.bytes.count
        if end > start, self.bytes[end - 1] == UInt8(ascii: "\r") { end -= 1 }
        return String(decoding: self.written(start..<end), as: UTF8.self)
    }

    private func written(_ range: Range<Int>) -> ArraySlice<UInt8> {
        var bytes: ArraySlice<UInt8> = self.bytes[range]
        for hidden in self.inserted.reversed() where hidden.overlaps(range) {
            bytes = ArraySlice(
                bytes.prefix(max(hidden.lowerBound - range.lowerBound, 0))
                    + bytes.dropFirst(hidden.upperBound - range.lowerBound)
            )
        }
        return bytes
    }

    private func lineIndex(of offset: Int) -> Int {
        Self.lastIndex(in: self.lineStarts) { $0 <= offset }
    }

    private func segment(at offset: Int) -> ProgramBundle.Segment? {
        self.segments.isEmpty ? nil : self.segments[Self.lastIndex(in: self.segments) { $0.start <= offset }]
    }

    /// Returns the index of the last element that satisfies the condition, or 0 if none does.
    ///
    /// This is a binary search, so the elements that satisfy the condition must come first.
    private static func lastIndex<Element>(in elements: [Element], where holds: (Element) -> Bool) -> Int {
        var (low, high) = (0, elements.count)
        while high - low > 1 {
            let middle = (low + high) / 2
            if holds(elements[middle]) { low = middle } else { high = middle }
        }
        return low
    }
}

/// A line and a column, both starting at 1.
///
/// Columns count Unicode scalars.
package struct SourceLocation: Hashable, Sendable {
    package let line: Int
    package let column: Int

    package init(line: Int, column: Int) {
        self.line = line
        self.column = column
    }
}

/// A half-open range of bytes in a program's text.
package struct SourceRange: Hashable, Sendable {
    package let start: Int
    package let end: Int

    package init(start: Int, end: Int) {
        self.start = start
        self.end = end
    }
}
