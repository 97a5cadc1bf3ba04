import FluentSyntax

extension BuiltinCall {
    /// Evaluates `add-time` or `truncate-time`.
    func calendarValue() throws(EvaluationError) -> ReferenceValue {
        let result = try self.calendarResult()
        guard self.builtin == .addTime, case .float(let time) = self[0] else { return .integer(result) }
        return .float(Double(result) + (time - time.rounded(.down)))
    }

    /// Returns the first argument without its fraction of a millisecond.
    func milliseconds() throws(EvaluationError) -> Int64 {
        if case .float(let time) = self[0], let whole = Int64(exactly: time.rounded(.down)) { return whole }
        return try self.integer(0)
    }

    private func calendarResult() throws(EvaluationError) -> Int64 {
        let time = try self.milliseconds()
        let amount = self.builtin == .addTime ? try self.integer(1) : nil
        let index = amount == nil ? 1 : 2
        let unit = try self.unit(index)
        let zone = try self.zone(index + 1)
        var result: Int64?
        if let moment = zone.localMoment(at: time) {
            result =
                if let amount { zone.adding(amount, unit, time, moment) } else { zone.start(of: unit, time, moment) }
        }
        guard let result, amount == nil || zone.localMoment(at: result) != nil else {
            throw self.invalid("the year is outside the range 0 to 9999")
        }
        return result
    }

    private func unit(_ index: Int) throws(EvaluationError) -> CalendarUnit {
        switch self[index] {
        case .string(let name), .symbol(let name), .keyword(let name):
            guard let unit = CalendarUnit(name: name.string) else { throw self.invalid("there is no such unit") }
            return unit
        default: throw self.mismatch(TypeName.symbol, self[index])
        }
    }
}

extension ReferenceZone {
    private static let lengths: [CalendarUnit: Int64] = [
        .millisecond: 1, .second: 1_000, .minute: 60_000, .hour: 3_600_000, .day: 86_400_000, .week: 604_800_000,
    ]
    private static let monthCounts: [CalendarUnit: Int] = [.month: 1, .quarter: 3, .year: 12]

    fileprivate func localMoment(at time: Int64) -> Moment? {
        time.magnitude < 1 << 50 ? Moment(milliseconds: time + Int64(self.offset(at: time)) * 1_000) : nil
    }

    fileprivate func adding(_ amount: Int64, _ unit: CalendarUnit, _ time: Int64, _ moment: Moment) -> Int64? {
        let offset = Int64(self.offset(at: time)) * 1_000
        var local: Int64?
        if let length = Self.lengths[unit] {
            guard Double(amount).magnitude * Double(length) < 0x1p50 else { return nil }
            if length < 86_400_000 { return time + amount * length }
            local = time + offset + amount * length
        } else {
            guard amount.magnitude < 1 << 20 else { return nil }
            var moment = moment
            let months = moment.year * 12 + moment.month - 1 + Int(amount) * Self.monthCounts[unit, default: 0]
            (moment.year, moment.month) = (months / 12, months % 12 + 1)
            while moment.milliseconds == nil, moment.day > 28 { moment.day -= 1 }
            local = moment.milliseconds
        }
        return local.map {
            self.offset(at: $0 - offset) == self.offset(at: time) ? $0 - offset : self.moment(ofLocal: $0)
        }
    }

    fileprivate func start(of unit: CalendarUnit, _ time: Int64, _ moment: Moment) -> Int64? {
        var start = moment
        let rank = CalendarUnit.allCases.firstIndex(of: unit) ?? 0
        let fields: [WritableKeyPath<Moment, Int>] = [\.millisecond, \.second, \.minute, \.hour]
        for field in fields.prefix(rank) { start[keyPath: field] = 0 }
        if let count = Self.monthCounts[unit] { (start.month, start.day) = ((start.month - 1) / count * count + 1, 1) }
        guard var local = start.milliseconds, let now = moment.milliseconds else { return nil }
        if unit == .week { local -= Int64(Moment.weekdayNames.firstIndex(of: moment.weekdayName) ?? 0) * 86_400_000 }
        let onSameClock = time - (now - local)
        return rank < 4 && self.offset(at: onSameClock) == self.offset(at: time)
            ? onSameClock : self.moment(ofLocal: local)
    }
}
