internal import Columns

/// A compiled `LIKE` pattern.
///
/// The pattern is split into segments at each `%`. The first and last segments are anchored, and every other segment
/// takes its leftmost match. Matching never backtracks, so its running time is at most proportional to the length of
/// the pattern times the length of the text.
final class LikePattern {
    /// A run of `_` wildcards followed by literal bytes.
    private struct Piece: BitwiseCopyable {
        var skipped = 0
        var start: Int
        var end: Int
    }

    /// The part of the pattern between two `%` wildcards, as a range of pieces.
    private struct Segment: BitwiseCopyable {
        let start: Int
        let end: Int
    }

    /// Views of the compiled pattern, for use in the loop over rows.
    private struct Program {
        let literals: Bytes
        let pieces: Cells<Piece>
        let segments: Cells<Segment>
    }

    /// The number of pieces from which a search can be slow enough to need a check for cancellation.
    private static let slowPieceCount = 256

    private let buffers: [Buffer]
    private let program: Program

    /// Compiles a pattern, or returns nil if it ends with the escape character.
    ///
    /// `escape` may be empty.
    init?(_ pattern: Bytes, escape: Bytes) {
        var literals: [UInt8] = []
        var pieces = [Piece(start: 0, end: 0)]
        var segments: [Segment] = []
        var offset = 0
        while offset < pattern.count {
            let isEscaped = escape.count > 0 && pattern.suffix(from: offset).starts(with: escape)
            if isEscaped { offset += escape.count }
            guard offset < pattern.count else { return nil }
            let byte = pattern[offset]
            offset += 1
            if byte == UInt8(ascii: "%"), !isEscaped {
                segments.append(Segment(start: segments.last?.end ?? 0, end: pieces.count))
                pieces.append(Piece(start: literals.count, end: literals.count))
            } else if byte == UInt8(ascii: "_"), !isEscaped {
                if pieces[pieces.count - 1].start < literals.count {
                    pieces.append(Piece(start: literals.count, end: literals.count))
                }
                pieces[pieces.count - 1].skipped += 1
            } else {
                literals.append(byte)
                pieces[pieces.count - 1].end += 1
            }
        }
        segments.append(Segment(start: segments.last?.end ?? 0, end: pieces.count))
        let buffers = [Buffer(copying: literals), Self.buffer(pieces), Self.buffer(segments)]
        self.buffers = buffers
        self.program = Program(literals: buffers[0].bytes, pieces: buffers[1].cells(), segments: buffers[2].cells())
    }

    private static func buffer<Element: BitwiseCopyable>(_ elements: [Element]) -> Buffer {
        let buffer = Buffer(byteCount: elements.count * MemoryLayout<Element>.stride)
        for (index, element) in elements.enumerated() { buffer.cells()[index] = element }
        return buffer
    }

    /// Whether matching gives up if the statement is cancelled, so that the caller must check for that afterwards.
    var isInterruptible: Bool { self.program.pieces.count >= Self.slowPieceCount }

    func matches(_ text: Bytes) -> Bool { Self.matches(text, self.program) }

    func matches(_ column: Column) -> Column {
        var result = Column(.byte, count: column.count)
        let (texts, flags, program) = (column.texts, result.flags, self.program)
        // Most rows can be decided from the four-byte prefix that is stored inline in the text view.
        let first = program.pieces[0]
        let known = first.skipped == 0 ? min(first.end, 4) : 0
        let mask = ((UInt64(1) << (8 * known)) - 1) << 32
        let prefix = (program.literals.word(at: 0) << 32) & mask
        let isPlain =
            program.pieces.count == program.segments.count
            && (0..<program.pieces.count).allSatisfy { program.pieces[$0].skipped == 0 }
        for row in 0..<column.count {
            let isMatch =
                texts[row].head & mask == prefix
                && (isPlain
                    ? Self.matchesPlain(texts.bytes(at: row), program) : Self.matches(texts.bytes(at: row), program))
            flags[row] = isMatch ? 1 : 0
        }
        result.setNulls(column.nulls)
        return result
    }

    /// Matches a pattern that is used only once, or returns nil if it has a `_` or a backslash and must be compiled.
    @inline(__always) static func matches(_ text: Bytes, uncompiled pattern: Bytes) -> Bool? {
        var (first, last) = (pattern.count, -1)
        for index in 0..<pattern.count {
            let byte = pattern[index]
            guard byte != UInt8(ascii: "_"), byte != UInt8(ascii: "\\") else { return nil }
            if byte == UInt8(ascii: "%") { (first, last) = (min(first, index), index) }
        }
        guard last >= 0 else { return text.equals(pattern) }
        let (head, tail) = (pattern.prefix(first), pattern.suffix(from: last &+ 1))
        guard text.count >= head.count &+ tail.count, head.count == 0 || text.starts(with: head),
            tail.count == 0 || text.ends(with: tail)
        else { return false }
        let middle = text.prefix(text.count &- tail.count)
        var (offset, start) = (head.count, first &+ 1)
        for end in start..<last &+ 1 where pattern[end] == UInt8(ascii: "%") {
            guard let found = middle.find(pattern[start..<end], from: offset) else { return false }
            (offset, start) = (found &+ end &- start, end &+ 1)
        }
        return true
    }

    /// Matches a pattern that has no `_` wildcards, so that each segment is a single literal.
    @inline(__always) private static func matchesPlain(_ text: Bytes, _ program: Program) -> Bool {
        let (literals, pieces) = (program.literals, program.pieces)
        guard pieces.count > 1 else { return text.equals(literals) }
        let (head, tail) = (literals.prefix(pieces[0].end), literals.suffix(from: pieces[pieces.count &- 1].start))
        guard text.count >= literals.count, head.count == 0 || text.starts(with: head),
            tail.count == 0 || text.ends(with: tail)
        else { return false }
        let middle = text.prefix(text.count &- tail.count)
        var offset = head.count
        for index in 1..<pieces.count &- 1 {
            let literal = literals[pieces[index].start..<pieces[index].end]
            guard let found = middle.find(literal, from: offset) else { return false }
            offset = found &+ literal.count
        }
        return true
    }

    private static func matches(_ text: Bytes, _ program: Program) -> Bool {
        let segments = program.segments
        guard var offset = self.match(segments[0].start..<segments[0].end, text, at: 0, program) else { return false }
        guard segments.count > 1 else { return offset == text.count }
        for index in 1..<segments.count - 1 {
            guard let end = self.search(segments[index], text, from: offset, program) else { return false }
            offset = end
        }
        var rest = text.suffix(from: offset)
        for index in (segments[segments.count - 1].start..<program.pieces.count).reversed() {
            let piece = program.pieces[index]
            guard rest.ends(with: program.literals[piece.start..<piece.end]) else { return false }
            rest = rest.prefix(rest.count - (piece.end - piece.start))
            for _ in 0..<piece.skipped {
                guard rest.count > 0 else { return false }
                rest = rest.prefix(rest.before(rest.count))
            }
        }
        return true
    }

    /// Matches the pieces at the given offset and returns the end offset, or nil if they do not match.
    private static func match(_ pieces: Range<Int>, _ text: Bytes, at start: Int, _ program: Program) -> Int? {
        var offset = start
        for index in pieces {
            let piece = program.pieces[index]
            guard let next = self.skip(piece.skipped, text, at: offset),
                text.suffix(from: next).starts(with: program.literals[piece.start..<piece.end])
            else { return nil }
            offset = next + piece.end - piece.start
        }
        return offset
    }

    private static func skip(_ characters: Int, _ text: Bytes, at start: Int) -> Int? {
        var offset = start
        for _ in 0..<characters {
            guard offset < text.count else { return nil }
            offset = text.after(offset)
        }
        return offset
    }

    /// Returns the end offset of a segment's leftmost match.
    private static func search(_ segment: Segment, _ text: Bytes, from start: Int, _ program: Program) -> Int? {
        let first = program.pieces[segment.start]
        let literal = program.literals[first.start..<first.end]
        guard var offset = self.skip(first.skipped, text, at: start) else { return nil }
        while offset <= text.count, let found = text.find(literal, from: offset) {
            if let end = self.match(segment.start + 1..<segment.end, text, at: found + literal.count, program) {
                return end
            }
            offset = found + 1
            if segment.end - segment.start >= Self.slowPieceCount, Interruption.isRequested { return nil }
        }
        return nil
    }
}
