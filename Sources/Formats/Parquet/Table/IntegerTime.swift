internal import Columns

/// A column whose durations or periods are read as integers, because only the file's Arrow schema has their type.
package struct IntegerTime {
    enum Unit: String {
        case years, quarters, months, weeks, days, hours, minutes, seconds, milliseconds, microseconds, nanoseconds
    }

    enum Kind {
        case duration(Unit)
        case period(frequency: String)
    }

    /// The unit of each pandas frequency that has one, including the spellings before pandas 2.2.
    private static let periodUnits: [String: Unit] = [
        "Y-DEC": .years, "A-DEC": .years, "Q-DEC": .quarters, "M": .months, "W-SUN": .weeks, "D": .days, "h": .hours,
        "H": .hours, "min": .minutes, "T": .minutes, "s": .seconds, "S": .seconds, "ms": .milliseconds,
        "L": .milliseconds, "us": .microseconds, "U": .microseconds, "ns": .nanoseconds, "N": .nanoseconds,
    ]

    private static let millisecondConversions: [Unit: String] = [
        .days: "multiply them by 86400000", .hours: "multiply them by 3600000", .minutes: "multiply them by 60000",
        .seconds: "multiply them by 1000", .milliseconds: "use them unchanged", .microseconds: "divide them by 1000",
        .nanoseconds: "divide them by 1000000",
    ]

    private static let pandasAdvice = "convert the column with .dt.to_timestamp() in pandas before writing the file"

    let column: String
    let isNested: Bool
    let kind: Kind

    private var unit: Unit? {
        switch self.kind {
        case .duration(let unit): unit
        // A multiple such as `2D` is still counted in days.
        case .period(let frequency): Self.periodUnits[String(frequency.drop(while: \.isNumber))]
        }
    }

    /// The start of the period 0.
    private var origin: String { self.unit == .weeks ? "1969-12-22" : "1970-01-01" }

    func sqlWarning(file: String) -> String {
        guard let unit = self.unit else { return self.warning(file, Self.pandasAdvice) }
        let value = self.isNested ? "x" : self.column.asQuotedName
        var conversion = unit == .nanoseconds ? "to_microseconds(\(value) / 1000)" : "to_\(unit)(\(value))"
        if case .period = self.kind { conversion = "TIMESTAMP '\(self.origin)' + \(conversion)" }
        return self.warning(file, "convert \(self.isNested ? "each value x" : "them") with \(conversion)")
    }

    /// Returns the warning for a FluentAI job, in which times and durations are milliseconds.
    package func recordWarning(source: String) -> String {
        let conversion = self.unit.flatMap { Self.millisecondConversions[$0] }
        return self.warning(source, conversion.map { "to get milliseconds, \($0)" } ?? Self.pandasAdvice)
    }

    private func warning(_ source: String, _ advice: String) -> String {
        let (type, since) =
            switch self.kind {
            case .duration: ("durations", "")
            case .period(let frequency): ("pandas periods of frequency \(frequency)", " since \(self.origin)")
            }
        let counted = self.unit.map { " that count \($0)\(since)" } ?? ""
        return "the column '\(self.column)' of '\(source)' has \(type), which are read as integers\(counted); \(advice)"
    }
}

extension FileScan {
    /// The columns from which the scan reads durations or periods, each with the first such leaf.
    var integerTimes: [IntegerTime] {
        let schema = self.footer.schema
        guard let arrow = self.footer.arrowSchema, !schema.isConformed else { return [] }
        let integers = Set(self.leaves.filter { schema.leaves[$0].type == .bigint })
        return schema.columns.enumerated().compactMap { position, node in
            guard node.leaves.contains(where: integers.contains) else { return nil }
            let kinds = zip(node.leaves, arrow.kinds(ofColumn: position, node))
            return kinds.first { integers.contains($0) && $1 != nil }?.1.map {
                IntegerTime(column: schema.names[position], isNested: node.kind != .leaf, kind: $0)
            }
        }
    }
}
