/// A first line of a CSV file that has numbers or dates, which may name columns as in `country,2023,2024`.
struct PeriodNames {
    private static let years: ClosedRange<Int> = 1_800...2_100

    private let cells: [String]
    private let rows: [[String]]

    /// The columns in which the first line has a number, a boolean or a date.
    private let columns: [Int]

    init(_ cells: [String], above rows: [[String]]) {
        (self.cells, self.rows) = (cells, rows.filter { $0.count == cells.count })
        self.columns = cells.indices.filter { CSVFile.isValue(cells[$0]) == true }
    }

    /// Whether the line is a header, or nil if it could also be a row.
    var isHeader: Bool? {
        guard !self.rows.isEmpty else { return false }
        if self.standsOut(by: Self.isDate) { return true }
        let steps: [Int] = self.steps(in: self.cells)
        let isOrdered: Bool = !steps.isEmpty && (steps.allSatisfy { $0 > 0 } || steps.allSatisfy { $0 < 0 })
        if self.standsOut(by: { Int($0).map(Self.years.contains) == true }) {
            if isOrdered, steps.count > 1 || [1, 5, 10].contains(abs(steps[0])) { return true }
            // One number among other rows' numbers is no sign of a header, unless a label precedes it.
            let hasLabel: Bool = self.columns.count < self.cells.count
            return hasLabel && (isOrdered || self.columns.count == 1) ? nil : false
        }
        // Months, sizes and similar names form a progression, which no row below them does.
        func isProgression(_ steps: [Int]) -> Bool { steps.count > 1 && steps[0] != 0 && Set<Int>(steps).count == 1 }
        let isUnique: Bool = isProgression(steps) && !self.rows.contains { isProgression(self.steps(in: $0)) }
        return isUnique && self.columns.count < self.cells.count ? nil : false
    }

    /// Returns whether all values of the first line are of a kind that is rare in the rows below.
    private func standsOut(by isOfKind: (String) -> Bool) -> Bool {
        let below: [String] = self.rows.flatMap { row in self.columns.map { row[$0] } }
            .filter { CSVFile.isValue($0) == true }
        return self.columns.allSatisfy { isOfKind(self.cells[$0]) } && 2 * below.count(where: isOfKind) < below.count
    }

    /// Returns the differences between adjacent values of a line, or none unless all are small integers.
    private func steps(in line: [String]) -> [Int] {
        let numbers: [Int] = self.columns.compactMap { Int32(line[$0]).map { Int($0) } }
        return numbers.count < self.columns.count ? [] : zip(numbers.dropFirst(), numbers).map { $0 - $1 }
    }

    private static func isDate(_ value: String) -> Bool { value.dropFirst(4).first == "-" && value.utf8.count >= 10 }
}
