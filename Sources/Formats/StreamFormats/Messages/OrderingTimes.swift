internal import Columns

/// The times by which the rows of a sink are ordered, which come from its event time or from a column that acts like it.
///
/// A copy needs no watermark, but its readers can declare one. A column acts like event time for as long as it rises in
/// the order of arrival, so that a sort by it only repairs the interleaving of splits.
struct OrderingTimes {
    private struct Candidate {
        let column: Int
        var last: Int64?
        var pairCount = 0
        var riseCount = 0
        var fallCount = 0

        /// Whether the values fall more often than the boundaries between the pieces of splits would explain.
        var isUnrelated: Bool { self.fallCount >= 2 && 5 * self.fallCount > self.pairCount }
    }

    /// The number of rows of each batch that are examined, and the smallest decrease that counts as a fall.
    private static let sampleLimit = 64
    private static let fallMicroseconds: Int64 = 60_000_000

    /// The Unix times from 2001 to 2096, a range in which identifiers and amounts are rare.
    private static let plausibleMicroseconds: Range<Int64> = 1_000_000_000_000_000..<4_000_000_000_000_000

    private let types: [SQLType]
    private let declared: Int?
    private var candidates: [Candidate]

    /// Whether any row has received a time, after which the rows without one must be ordered by the clock.
    private var hasGuessed = false

    /// `declared` is the column that holds the event time, or from which a source computes it.
    init(_ fields: [Field], declared: Int?) {
        let types = fields.map(\.type)
        let possible = types.indices.filter {
            [.timestamp, .timestamptz, .text].contains(types[$0]) || types[$0].isInteger
        }
        self.types = types
        self.declared = possible.first { $0 == declared }
        self.candidates = self.declared == nil ? possible.map { Candidate(column: $0) } : []
    }

    /// Returns the time of each row in microseconds, or nil if the rows have none.
    mutating func times(of rows: ColumnBatch, now: () -> Int64) throws(QueryError) -> Column? {
        if let declared { return try self.microseconds(rows.columns[declared], of: declared) }
        if !self.candidates.isEmpty, rows.count > 0 { try self.examine(rows) }
        guard let best = self.candidates.first(where: { $0.riseCount > 0 }) ?? self.candidates.first else {
            return self.hasGuessed ? Column(.int64, repeating: .int64(now()), count: rows.count) : nil
        }
        self.hasGuessed = true
        return try self.microseconds(rows.columns[best.column], of: best.column)
    }

    private mutating func examine(_ rows: ColumnBatch) throws(QueryError) {
        let sample = Selection(Array(0..<min(rows.count, Self.sampleLimit)))
        var kept: [Candidate] = []
        for var candidate in self.candidates {
            let times = try self.microseconds(rows.columns[candidate.column].gathered(sample), of: candidate.column)
            for row in 0..<times.count
            where !times.isNull(row) && Self.plausibleMicroseconds.contains(times.int64s[row]) {
                guard let last = exchange(&candidate.last, with: times.int64s[row]) else { continue }
                candidate.pairCount += 1
                if times.int64s[row] > last { candidate.riseCount += 1 }
                if times.int64s[row] < last - Self.fallMicroseconds { candidate.fallCount += 1 }
            }
            if candidate.last != nil, !candidate.isUnrelated { kept.append(candidate) }
        }
        self.candidates = kept
    }

    private func microseconds(_ values: Column, of column: Int) throws(QueryError) -> Column {
        if self.types[column] == .text { return try TextConversion.parse(values, as: .timestamptz, isLenient: true) }
        guard self.types[column].isInteger else { return values }
        return Column(
            .int64,
            (0..<values.count).map { values.isNull($0) ? .null : .int64(values.int64s[$0].unixMicroseconds) }
        )
    }
}

extension Int64 {
    /// A Unix time in microseconds, whose original unit follows from its magnitude for any date after 1973.
    fileprivate var unixMicroseconds: Int64 {
        if self.magnitude < 100_000_000_000 { return self * 1_000_000 }
        if self.magnitude < 100_000_000_000_000 { return self * 1_000 }
        return self.magnitude < 100_000_000_000_000_000 ? self : self / 1_000
    }
}
