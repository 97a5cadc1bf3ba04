internal import Calendars
internal import Columns

extension FunctionCall {
    /// Runs a kernel once for each day, hour or minute in a batch, if the batch spans few of them.
    ///
    /// The result must depend only on the `part` of the timestamp at `position`, and on larger parts.
    func run(_ kernel: Kernel, oncePer part: DatePart?, of position: Int) -> Column {
        guard let part, self.hasConstantOptions else { return self.run(kernel) }
        // Each divisor is a constant, so that the compiler replaces the division by a multiplication.
        let periods: (rows: Selection, codes: Selection)? =
            switch part {
            case .second, .millisecond, .microsecond, .epoch: nil
            case .minute: Self.periods(of: self.arguments[position], length: 60_000_000)
            case .hour: Self.periods(of: self.arguments[position], length: 3_600_000_000)
            default: Self.periods(of: self.arguments[position], length: 86_400_000_000)
            }
        guard let periods else { return self.run(kernel) }
        return ColumnDictionary(self.run(kernel, on: periods.rows)).column(periods.codes)
    }

    /// Returns the first row of each period, and for every row the position of its period among those rows.
    @inline(__always) private static func periods(of column: Column, length: Int64) -> (Selection, Selection)? {
        let (times, nulls, limit) = (column.int64s, column.nullFlags, column.count / 2)
        guard let first = (0..<column.count).first(where: { nulls?[$0] != 1 }), limit > 1 else { return nil }
        let seen = Buffer(byteCount: 4 * (2 * limit + 1), isZeroed: true)
        defer { extendLifetime(seen) }
        var (rows, codes) = (Selection(capacity: limit), Selection(capacity: column.count))
        let (entries, numbers) = (seen.cells(UInt32.self), codes.rows)
        let origin = Int(times[first].flooredQuotient(length)) - limit
        for row in 0..<column.count {
            var index = 2 &* limit
            if nulls?[row] != 1 {
                index = Int(times[row].flooredQuotient(length)) &- origin
                guard index >= 0, index < 2 &* limit else { return nil }
            }
            if entries[index] == 0 {
                guard rows.count < limit else { return nil }
                rows.rows[rows.count] = UInt32(row)
                rows.count += 1
                entries[index] = UInt32(rows.count)
            }
            numbers[row] = entries[index] &- 1
        }
        codes.count = column.count
        return (rows, codes)
    }
}

extension DateFormat {
    /// The smallest of day, hour and minute that the pattern prints, or nil if it may print something finer.
    var resolution: DatePart? {
        var result = DatePart.day
        for item in self.items {
            switch item.kind {
            case .byte, .name, .era, .romanMonth, .groupedYear, .number(.last(.year), _), .number(.week, _): break
            case .number(.part(.minute), _): result = .minute
            case .number(.part(.hour), _), .number(.hour12, _), .meridiem: if result == .day { result = .hour }
            case .number(.part(let part), _) where !part.isOfTime && part != .epoch: break
            default: return nil
            }
        }
        return result
    }
}
