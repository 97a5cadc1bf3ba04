/// The results of the queries, computed from all records at once.
extension TimedQuery {
    func results(of records: [TimedInput.Record]) -> [TimedRow] {
        Dictionary(grouping: records, by: \.key).flatMap { key, all in
            self.results(of: key, all.filter { !$0.isRight }, all.filter(\.isRight))
        }
    }

    /// Counts rows in windows of two seconds, as the second job of a chain does.
    static func counts(of rows: [TimedRow]) -> [TimedRow] {
        Dictionary(grouping: rows) { TimedRow(k: $0.k, ts: $0.ts - $0.ts % 2_000 + 2_000) }.map {
            TimedRow(k: $0.k, ts: $0.ts, n: Int64($1.count))
        }
    }

    private func results(of key: String, _ left: [TimedInput.Record], _ right: [TimedInput.Record]) -> [TimedRow] {
        func total(_ end: Int64, _ records: [TimedInput.Record]) -> TimedRow {
            TimedRow(k: key, ts: end, n: Int64(records.count), s: records.reduce(0) { $0 + $1.id })
        }
        func partners(_ record: TimedInput.Record) -> [TimedInput.Record] {
            right.filter { (0...Self.span).contains($0.time - record.time) }
        }
        // The positions of the records after which the key is silent for the span.
        let ends = left.indices.filter { $0 + 1 == left.count || left[$0 + 1].time - left[$0].time > Self.span }
        switch self {
        case .tumbling, .sliding, .frequent:
            var windows: [Int64: [TimedInput.Record]] = [:]
            for record in left {
                for step in 1...Int64(self == .sliding ? 3 : 1) {
                    windows[record.time - record.time % 2_000 + 2_000 * step, default: []].append(record)
                }
            }
            return windows.filter { self != .frequent || $1.count > 1 }.map(total)
        case .counted:
            return stride(from: 2, to: left.count, by: 3).map { total(left[$0].time + 1, Array(left[($0 - 2)...$0])) }
        case .session:
            return zip([-1] + ends, ends).map { total(left[$1].time + Self.span, Array(left[($0 + 1)...$1])) }
        case .duplicates: return left.map { TimedRow(k: key, ts: $0.time, s: $0.id) }
        case .join, .flowJoin:
            return left.flatMap { record in partners(record).map { TimedRow(k: key, ts: $0.time, s: record.id) } }
        case .unmatched: return left.filter { partners($0).isEmpty }.map { TimedRow(k: key, ts: $0.time, s: $0.id) }
        case .ordered, .merged, .actors:
            return left.enumerated().map { TimedRow(k: key, ts: $1.time, n: Int64($0 + 1), s: $1.id) }
        case .timers: return ends.map { TimedRow(k: key, ts: left[$0].time + Self.span, n: Int64($0 + 1)) }
        case .absence: return ends.map { TimedRow(k: key, ts: left[$0].time + Self.span, s: left[$0].id) }
        case .versions:
            return left.map { record in TimedRow(k: key, ts: record.time, s: right.last { $0.time <= record.time }?.id)
            }
        case .pattern:
            var declines: [TimedInput.Record] = []
            return left.compactMap { record in
                if record.isDeclined { declines.append(record) }
                guard !record.isDeclined, let first = declines.dropLast().last,
                    record.time - first.time <= 2 * Self.span + 1
                else { return nil }
                declines = []
                return TimedRow(k: key, ts: record.time, s: first.id)
            }
        }
    }
}
