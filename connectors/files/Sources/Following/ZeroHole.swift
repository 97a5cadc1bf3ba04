/// Functions that find holes, which are long runs of zero bytes in a text file.
///
/// `copytruncate` leaves a hole at the start of a log whose writer does not use append mode, and a crash can leave
/// a hole anywhere.
enum ZeroHole {
    /// The minimum number of consecutive zero bytes that form a hole.
    ///
    /// Shorter runs are treated as data.
    static let minimum = 64

    /// The minimum length of a hole at the start of a file.
    ///
    /// Text in UTF-32 can start with three zeros.
    static let leadingMinimum = 4

    /// Returns the start of the first run of at least ``minimum`` zero bytes within `from ..< to`.
    ///
    /// For text without zeros, only one byte in every ``minimum`` is examined.
    static func first(in memory: UnsafeRawPointer, from: Int, to: Int) -> Int? {
        var probe = from &+ Self.minimum &- 1
        while probe < to {
            if unsafe memory.load(fromByteOffset: probe, as: UInt8.self) == 0 {
                var start = probe
                while start > from, unsafe memory.load(fromByteOffset: start - 1, as: UInt8.self) == 0 { start -= 1 }
                let end = unsafe self.end(in: memory, from: probe, to: min(to, start + Self.minimum))
                if end - start >= Self.minimum { return start }
            }
            probe &+= Self.minimum
        }
        return nil
    }

    /// Returns the first index in `1 ... limit` at which a line begins, which is after a newline or at the start of a hole.
    static func firstLineStart(in memory: UnsafeRawPointer, count: Int, limit: Int) -> Int? {
        let newline = unsafe Newline.first(in: memory, from: 0, to: limit).map { $0 + 1 }
        // A hole that includes the first byte started earlier.
        let from = unsafe self.end(in: memory, from: 0, to: count)
        let hole = unsafe self.first(in: memory, from: from, to: min(count, (newline ?? limit) + Self.minimum))
        return hole ?? newline
    }

    /// Returns the index of the first byte in `from ..< to` that is not zero, or `to`.
    static func end(in memory: UnsafeRawPointer, from: Int, to: Int) -> Int {
        var index = from
        while index + 8 <= to, unsafe memory.loadUnaligned(fromByteOffset: index, as: UInt64.self) == 0 { index += 8 }
        while index < to, unsafe memory.load(fromByteOffset: index, as: UInt8.self) == 0 { index += 1 }
        return index
    }
}
