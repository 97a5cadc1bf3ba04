import CoreTypes

/// A segment file of the log.
///
/// Its name encodes the segment number and the numbers of its first batch and first record.
struct LogSegment: Hashable, Comparable {
    var number: UInt64
    var firstBatch: UInt64
    var firstRecord: UInt64

    /// The highest log index that the segment is known to contain.
    var lastIndex = LogIndex.zero

    private static let prefix = "log"
    static let draftName = "log.new"

    var name: String {
        ([Self.prefix] + [self.number, self.firstBatch, self.firstRecord].map(Self.text)).joined(separator: "-")
    }

    init(number: UInt64, firstBatch: UInt64, firstRecord: UInt64) {
        self.number = number
        self.firstBatch = firstBatch
        self.firstRecord = firstRecord
    }

    /// Parses a file name, or returns nil if it is not the name of a segment.
    init?(name: String) {
        let parts = name.split(separator: "-", omittingEmptySubsequences: false)
        let numbers = parts.dropFirst().compactMap { UInt64($0, radix: 16) }
        guard parts.count == 4, parts[0] == Self.prefix, numbers.count == 3 else { return nil }
        self.init(number: numbers[0], firstBatch: numbers[1], firstRecord: numbers[2])
        guard self.name == name else { return nil }
    }

    private static func text(_ number: UInt64) -> String {
        let digits = String(number, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    static func < (left: LogSegment, right: LogSegment) -> Bool { left.number < right.number }

    /// Returns the newest sequence of consecutively numbered segments.
    ///
    /// Segments before a gap are deleted files that reappeared after a crash.
    static func newest(of segments: [LogSegment]) -> [LogSegment] {
        var newest: [LogSegment] = []
        for segment in segments.sorted() {
            if let last = newest.last, last.number + 1 != segment.number { newest = [] }
            newest.append(segment)
        }
        return newest
    }
}
