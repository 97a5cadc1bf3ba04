internal import Columns

extension Expression {
    private var isClockItself: Bool {
        if case .external(let function) = self.kind { function.name == "now" && self.arguments.isEmpty } else { false }
    }

    /// Whether the value depends on the processing time.
    package var readsClock: Bool { self.contains(where: \.isClockItself) }

    /// Whether it does so through a function such as `now()`, as opposed to `PROCTIME()`.
    package var readsCurrentTime: Bool {
        self.contains {
            if case .external(let function) = $0.kind { $0.isClockItself && !function.isArrivalTime } else { false }
        }
    }

    /// Whether the value depends only on the processing time, and rises with it.
    ///
    /// Months and time zones can make it fall back briefly, by at most a day.
    package var risesWithClock: Bool {
        if self.isClockItself { return true }
        guard let position = self.arguments.firstIndex(where: \.readsClock), self.arguments[position].risesWithClock,
            self.arguments.enumerated().allSatisfy({ $0 == position || !$1.isVolatile && $1.columnIDs.isEmpty })
        else { return false }
        let isTime = { (type: SQLType) in [.timestamp, .timestamptz, .date].contains(type) }
        switch self.kind {
        case .arithmetic(.add): return isTime(self.type) || self.type.isInteger
        case .arithmetic(.subtract): return position == 0 && (isTime(self.type) || self.type.isInteger)
        case .cast: return isTime(self.type) && isTime(self.arguments[0].type)
        default:
            guard let name = self.function?.name, isTime(self.arguments[position].type) else { return false }
            return isTime(self.type) || ["epoch_ms", "epoch_us"].contains(name) && self.type.isInteger
        }
    }

    /// Returns a copy that reads the processing time from the first column.
    package var withClockAsColumn: Expression {
        guard !self.isClockItself else { return .column(0, self.type) }
        var copy = self
        copy.arguments = self.arguments.map(\.withClockAsColumn)
        return copy
    }
}

extension ExternalFunction {
    /// Whether two functions with this name compute the same values in the same time zone.
    package var isDeterminedByName: Bool { self.zones != nil || self.name == "now" }
}
