internal import Columns
internal import Expressions
internal import QueryPlan

/// The relationship between a timestamp column and the watermark: adding `shift` to the column's value gives an event
/// time.
struct TimeColumn: Hashable {
    /// The possible window end times, which are `phase` plus any multiple of `period`, in microseconds.
    struct Grid: Hashable {
        let period: Int64
        let phase: Int64

        static let milliseconds = Grid(period: 1_000, phase: 0)
    }

    /// An identifier that is shared by all columns that have the same event time in every row.
    var group: Int
    var shift: Int64

    /// The possible window end times if this event time is a window's last millisecond, or nil otherwise.
    var grid: Grid?

    /// Whether an outer join can make the column NULL.
    var isNullable = false
}

/// The properties that the planner has inferred for an operator's output, in terms of column IDs.
struct Facts {
    /// The operator that causes a result to contain updates.
    struct Cause {
        let subject: String
        let help: String
        let range: Range<Int>?
    }

    /// The reason why rows may be retracted, or nil if the result is append-only.
    var cause: Cause?
    var isUnbounded = false

    /// Whether the rows come from a table that is unbounded or has a watermark.
    var isLive = false

    /// Whether the rows come straight from bounded tables that hold back event time until they end.
    var isBackfill = false

    /// The names of the streams that the rows come from.
    var tables: Set<String> = []
    var times: [Int: TimeColumn] = [:]

    /// The table's event time, if it is a computed column.
    var computedTime: (value: Expression, time: TimeColumn)?

    /// A description of the operator that last removed a column's watermark, for error messages.
    var timeLoss: String?

    /// The columns that hold the processing time, and that no operator has used yet.
    var clocks: Set<Int> = []

    /// The unique keys of the result, each as a set of columns.
    ///
    /// NULL is considered equal to NULL.
    var keys: [Set<Int>] = []

    /// The hidden column for each `COALESCE` of a full join's left and right key.
    var mergedKeys: [Expression: Int] = [:]

    /// The functional dependencies, which may involve columns that are no longer visible.
    private(set) var dependencies: [(from: Set<Int>, to: Set<Int>)] = []

    static let keyLimit = 16
    private static let dependencyLimit = 1_024

    /// The maximum event-time offset in microseconds (about 1,000 years), which keeps sums of offsets from overflowing.
    static let shiftLimit = 366_000 * Interval.dayMicroseconds

    var updates: Bool { self.cause != nil }

    /// Returns the properties that every operator inherits from its inputs.
    static func derived(from inputs: [Facts], by subject: String) -> Facts {
        var facts = Facts()
        for input in inputs {
            facts.cause = facts.cause ?? input.cause
            facts.isUnbounded = facts.isUnbounded || input.isUnbounded
            facts.isLive = facts.isLive || input.isLive
            facts.tables.formUnion(input.tables)
            facts.clocks.formUnion(input.clocks)
            facts.timeLoss =
                input.times.isEmpty && input.computedTime == nil ? facts.timeLoss ?? input.timeLoss : subject
        }
        return facts
    }

    // MARK: Time

    /// Returns how an expression relates to the watermark, if it is an event-time column plus or minus constant
    /// intervals.
    func time(of value: Expression) -> TimeColumn? {
        if let computed = self.computedTime, computed.value == value { return computed.time }
        switch value.kind {
        case .column(let id): return self.times[id]
        case .cast where value.type == .timestamp || value.type == .timestamptz:
            return self.time(of: value.arguments[0])
        case .arithmetic(let operation) where operation == .add || operation == .subtract:
            guard let length = value.arguments[1].microseconds, var time = self.time(of: value.arguments[0]) else {
                return nil
            }
            time.shift += operation == .add ? -length : length
            return abs(time.shift) <= Self.shiftLimit ? time : nil
        default: return nil
        }
    }

    func isClock(_ value: Expression) -> Bool { value.columnID.map(self.clocks.contains) ?? value.isClock }

    /// Discards all event-time columns except those in the given groups, for which the operator holds back the
    /// watermark.
    mutating func keepTimes(of groups: Set<Int>, after subject: String) {
        let kept = self.times.filter { groups.contains($0.value.group) }
        if kept.count < self.times.count { self.timeLoss = subject }
        self.times = kept
        if self.computedTime.map({ !groups.contains($0.time.group) }) == true { self.computedTime = nil }
    }

    // MARK: Keys

    mutating func addDependency(from: Set<Int>, to: Set<Int>) {
        if self.dependencies.count < Self.dependencyLimit { self.dependencies.append((from, to)) }
    }

    mutating func addDependencies(of other: Facts) {
        for (from, to) in other.dependencies { self.addDependency(from: from, to: to) }
    }

    /// Records that a column is defined by an expression.
    ///
    /// `input` describes the columns that the expression reads.
    mutating func define(_ column: PlanColumn, as value: Expression, over input: Facts) {
        self.times[column.id] = input.time(of: value)
        if input.isClock(value) { self.clocks.insert(column.id) }
        guard !value.isVolatile else { return }
        self.addDependency(from: value.columnIDs, to: [column.id])
        if let source = value.injectedColumn ?? input.mergedKeys[value] {
            self.addDependency(from: [column.id], to: [source])
        }
    }

    /// Records the column equalities implied by conditions that hold for all rows.
    mutating func assume(_ conditions: [Expression]) {
        for condition in conditions where condition.kind == .compare(.equal) || condition.kind == .isSame {
            for side in 0...1 where !condition.isVolatile {
                guard let column = condition.arguments[side].injectedColumn else { continue }
                self.addDependency(from: condition.arguments[1 - side].columnIDs, to: [column])
            }
        }
    }

    /// Returns whether the given columns form a unique key.
    func isUnique(_ columns: Set<Int>) -> Bool {
        var (known, count) = (columns, -1)
        while count != known.count, !self.keys.isEmpty {
            if self.keys.contains(where: { $0.isSubset(of: known) }) { return true }
            count = known.count
            for (from, to) in self.dependencies.reversed() where from.isSubset(of: known) { known.formUnion(to) }
        }
        return false
    }

    /// Returns a copy with the column IDs and event-time group IDs remapped.
    func renamed(_ rename: (Int) -> Int) -> Facts {
        var copy = self
        (copy.times, copy.computedTime, copy.mergedKeys) = ([:], nil, [:])
        for (id, time) in self.times.sorted(by: { $0.key < $1.key }) {
            copy.times[rename(id)] = time
            copy.times[rename(id)]?.group = rename(time.group)
        }
        copy.clocks = Set(self.clocks.map(rename))
        copy.keys = self.keys.map { Set($0.map(rename)) }
        copy.dependencies = self.dependencies.map { (Set($0.from.map(rename)), Set($0.to.map(rename))) }
        return copy
    }
}

extension Expression {
    /// The length of a constant interval in microseconds, or nil if it has months or is extremely long.
    var microseconds: Int64? {
        guard self.type == .interval, case .int128(let packed) = self.literalValue else { return nil }
        let interval = Interval(packed: packed)
        return interval.months == 0 && interval.totalMicroseconds.magnitude <= Facts.shiftLimit
            ? interval.totalMicroseconds : nil
    }

    /// The column that this expression reads, if the expression is an injective function of that single column.
    var injectedColumn: Int? {
        switch self.kind {
        case .column(let id): return id
        case .call("UUID"), .call("CHAR"): return self.arguments[0].injectedColumn
        case .cast(isLenient: false):
            let source = self.arguments[0].type
            let isExact = source.isInteger || source.isDecimal
            let isTime = source == .timestamp || source == .timestamptz || source == .date
            let isLossless =
                switch self.type {
                case .text: isExact || isTime || source == .boolean
                case .integer, .bigint, .decimal: isExact && self.type.scale >= source.scale
                case .timestamp, .timestamptz: isTime
                default: false
                }
            return isLossless ? self.arguments[0].injectedColumn : nil
        case .arithmetic(.add), .arithmetic(.subtract):
            let step = self.arguments[1]
            let isExact = step.microseconds != nil || (self.type.isInteger && (step.literalValue ?? .null) != .null)
            return isExact ? self.arguments[0].injectedColumn : nil
        default: return nil
        }
    }
}
