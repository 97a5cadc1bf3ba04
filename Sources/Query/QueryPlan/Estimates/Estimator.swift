internal import Columns
internal import Expressions

/// An estimator of row counts, based on table statistics and fixed heuristics.
///
/// Columns are assumed to be independent and uniformly distributed.
struct Estimator {
    /// The estimated statistics of a column at the operator that defines it.
    struct Profile {
        var distinctCount: Double

        /// The estimated row count of the operator that produces the column.
        var rowCount: Double
        var range: ClosedRange<Double>?
        var byteCount: Double

        /// The number of distinct values that filters have left at most.
        var remainingCount = Double.infinity

        /// The table of the column, identified by its first column, and the number of rows that filters have left of it.
        var source: (id: Int, rows: Double)?

        var isUnique: Bool { self.distinctCount >= 0.9 * self.rowCount }
    }

    var profiles: [Int: Profile] = [:]

    /// The upper limit on estimates, which keeps their products finite.
    static let rowLimit = 1e18
    private static let unknownSelectivity = 0.25

    /// The number of elements that an array is assumed to have.
    static let arrayLength = 10.0

    /// The assumed number of distinct values of a truncated time.
    private static let periodCount = 5_000.0

    /// The assumed number of matches for each row of the larger side of a join on a band.
    private static let bandMatches = 2.0

    /// The assumed number of iterations of a recursion, and of rows in its working table.
    private static let recursionSize = 10.0

    /// The number of distinct values that is assumed when a column without statistics is compared with a constant.
    private static let comparedDistinctLimit = 200.0

    /// Estimates an operator's output row count from its inputs, and records statistics for its columns.
    mutating func rows(of plan: LogicalPlan, shared: SharedPlans) -> Double {
        let input = plan.inputs.first?.estimatedRows ?? 1
        switch plan.operation {
        case .scan(let table, let fields): return self.add(table, fields, as: plan.columns)
        case .values(let rows): return self.define(plan.columns, rows: Double(rows.count))
        case .filter(let condition): return self.narrow(plan, by: condition.conjuncts)
        case .project(let values): return self.define(plan.columns, as: values, rows: input)
        case .extend(let values): return self.define(plan.addedColumns, as: values, rows: input)
        case .expand(let rows): return self.define(plan.columns, asAnyOf: rows, rows: input * Double(rows.count))
        case .transform: return self.define(plan.columns, rows: input)
        case .window, .timeWindow: return self.define(plan.addedColumns, rows: input)
        case .sort: return input
        case .limit(let count, _): return min(input, count.map(Double.init) ?? input)
        case .unnest: return self.define(plan.addedColumns, rows: min(input * Self.arrayLength, Self.rowLimit))
        case .workingTable: return self.define(plan.columns, rows: Self.recursionSize)
        case .recursion:
            return self.define(plan.columns, rows: (input + plan.inputs[1].estimatedRows) * Self.recursionSize)
        case .unionAll:
            let rows = plan.inputs.reduce(0) { $0 + $1.estimatedRows }
            return self.define(plan.columns, asAnyOf: plan.inputs.map { $0.columns.map(\.expression) }, rows: rows)
        case .shared(let reference):
            let definition = shared.definitions[reference.id] ?? reference.plan
            return self.define(
                plan.columns,
                asAnyOf: [definition.columns.map(\.expression)],
                rows: definition.estimatedRows
            )
        case .aggregate(let keys, let calls):
            let rows = self.groupCount(of: keys, among: input)
            _ = self.define(plan.columns.suffix(calls.count), rows: rows)
            _ = self.define(Array(plan.columns.prefix(keys.count)), as: keys, rows: rows)
            if keys.count == 1, let count = self.profiles[plan.columns[0].id]?.distinctCount {
                self.profiles[plan.columns[0].id]?.rowCount = count
            }
            return rows
        case .join(let kind, let condition): return self.rows(ofJoin: plan, kind, condition)
        }
    }

    private mutating func add(_ table: any Table, _ fields: [Int], as columns: [PlanColumn]) -> Double {
        let statistics = table.statistics
        let rows = max(statistics.rowCount, 1)
        for (column, field) in zip(columns, fields) {
            let known = field < statistics.columns.count ? statistics.columns[field] : ColumnStatistics()
            var distinct = min(known.distinctCount ?? rows, column.type == .boolean ? 2 : rows)
            if let range = known.range, column.type.storage == .int64 {
                distinct = min(distinct, range.upperBound - range.lowerBound + 1)
            }
            let text = column.type.storage == .bytes ? known.averageBytes ?? 20 : 0
            self.profiles[column.id] = Profile(
                distinctCount: max(distinct, 1),
                rowCount: rows,
                range: known.range,
                byteCount: Double(column.type.storage.width) + (text > Double(TextView.inlineLimit) ? text : 0),
                source: (columns[0].id, rows)
            )
        }
        return rows
    }

    private mutating func define(_ columns: [PlanColumn], as values: [Expression] = [], rows: Double) -> Double {
        for index in columns.indices {
            let type = columns[index].type
            let profile =
                index < values.count
                ? self.profile(of: values[index], rows: rows) : Profile(type, distinctCount: rows, rowCount: rows)
            self.profiles[columns[index].id] = profile
        }
        return rows
    }

    /// Defines columns that combine the rows of several lists of values.
    private mutating func define(_ columns: [PlanColumn], asAnyOf lists: [[Expression]], rows: Double) -> Double {
        for (index, column) in columns.enumerated() {
            let profiles = lists.map { self.profile(of: $0[index], rows: rows) }
            guard var profile = profiles.max(by: { $0.distinctCount < $1.distinctCount }) else { continue }
            if profile.distinctCount == 1 { profile.distinctCount = Double(lists.count) }
            profile.remainingCount = profiles.reduce(0) { $0 + min($1.remainingCount, $1.distinctCount) }
            profile.source = (columns[0].id, rows)
            self.profiles[column.id] = profile
        }
        return rows
    }

    /// Returns the rows of a filter, and records how many values of each column remain.
    private mutating func narrow(_ plan: LogicalPlan, by conditions: [Expression]) -> Double {
        let rows = max(plan.input.estimatedRows * self.selectivity(of: conditions), 1)
        let byColumns = Dictionary(grouping: conditions, by: \.columnIDs)
        for column in plan.columns {
            guard var profile = self.profiles[column.id] else { continue }
            let share = byColumns[[column.id]].map { self.selectivity(of: $0) } ?? 1
            profile.remainingCount = max(min(profile.remainingCount, profile.distinctCount * share, rows), 1)
            profile.source = profile.source.map { ($0.id, min($0.rows, rows)) }
            self.profiles[column.id] = profile
        }
        return rows
    }

    /// Estimates the number of groups, given that the columns of a table have no more combinations than it has rows.
    func groupCount(of keys: [Expression], among rows: Double) -> Double {
        var counts: [Int: Double] = [:]
        for key in keys.withoutDuplicates {
            if let count = self.bucketCount(of: key), count < self.distinctCount(of: key, among: rows) {
                counts[-1, default: 1] *= count
                continue
            }
            for id in key.columnIDs.sorted() {
                let source = self.profiles[id]?.source ?? (id: id, rows: rows)
                let count = self.profiles[id].map { min($0.distinctCount, $0.remainingCount) } ?? rows
                counts[source.id] = min(counts[source.id, default: 1] * count, source.rows)
            }
        }
        return min(rows, counts.values.sorted().reduce(1, *))
    }

    /// Returns the number of results of an expression that maps many values to few, or nil for any other.
    private func bucketCount(of value: Expression) -> Double? {
        guard value.columnID == nil else { return nil }
        if value.type == .boolean { return 2 }
        switch value.kind {
        case .arithmetic(.remainder) where value.type.isInteger:
            return value.arguments[1].leastNumber(times: 1).map { max(abs($0), 1) }
        case .cast where value.type == .date, .call("date_trunc"), .call("date_part"), .call("time_bucket"):
            return Self.periodCount
        default: return nil
        }
    }

    private func profile(of value: Expression, rows: Double) -> Profile {
        self.profile(ofColumn: value)
            ?? Profile(value.type, distinctCount: self.groupCount(of: [value], among: rows), rowCount: rows)
    }

    private func profile(ofColumn value: Expression) -> Profile? {
        guard let id = value.columnID else { return nil }
        return self.profiles[id]
    }

    func byteCount(ofRow columns: [PlanColumn]) -> Double {
        columns.reduce(0) { $0 + (self.profiles[$1.id]?.byteCount ?? Double($1.type.storage.width)) }
    }

    private func distinctCount(of value: Expression, among rows: Double) -> Double {
        min(rows, value.columnIDs.sorted().reduce(1) { $0 * (self.profiles[$1]?.distinctCount ?? rows) })
    }

    // MARK: Conditions

    /// Returns the fraction of rows that meet all conditions.
    func selectivity(of conditions: [Expression]) -> Double {
        var product = 1.0
        var ranges: [(column: Int, lower: Double, upper: Double)] = []
        for condition in conditions {
            guard let (column, comparison, value) = condition.columnComparison, comparison != .equal,
                comparison != .notEqual,
                let position = self.position(of: value, in: column)
            else {
                product *= self.selectivity(of: condition)
                continue
            }
            // The lower and upper bounds on the same column are not independent conditions.
            let index = ranges.firstIndex { $0.column == column } ?? ranges.count
            if index == ranges.count { ranges.append((column, 0, 1)) }
            if comparison == .less || comparison == .lessOrEqual {
                ranges[index].upper = min(ranges[index].upper, position)
            } else {
                ranges[index].lower = max(ranges[index].lower, position)
            }
        }
        return ranges.reduce(product) {
            $0 * max($1.upper - $1.lower, 1 / (self.profiles[$1.column]?.distinctCount ?? 100))
        }
    }

    /// Returns a value's relative position within a column's range, from 0 to 1.
    private func position(of value: Scalar, in column: Int) -> Double? {
        guard let range = self.profiles[column]?.range, range.upperBound > range.lowerBound else { return nil }
        let number: Double
        switch value {
        case .int64(let value): number = Double(value)
        case .int128(let value): number = Double(value)
        case .double(let value): number = value
        case .null, .boolean, .bytes: return nil
        }
        let position = (number - range.lowerBound) / (range.upperBound - range.lowerBound)
        return position.isNaN ? nil : min(max(position, 0), 1)
    }

    private func selectivity(of condition: Expression) -> Double {
        switch condition.kind {
        case .literal(let value): value == .boolean(true) ? 1 : 0
        case .and: self.selectivity(of: condition.arguments)
        case .or: 1 - condition.arguments.reduce(1) { $0 * (1 - self.selectivity(of: $1.conjuncts)) }
        case .not: max(1 - self.selectivity(of: condition.arguments[0]), 0.05)
        case .compare(.equal), .isSame: self.equalitySelectivity(of: condition)
        case .compare(.notEqual): max(1 - self.equalitySelectivity(of: condition), 0.5)
        case .inList: min(Double(condition.arguments.count - 1) * self.equalitySelectivity(of: condition), 0.9)
        case .compare: 0.4
        case .conditional: max(self.selectivity(of: condition.arguments.suffix(1)), 0.01)
        case .isNull, .call("like"), .call("ilike"): 0.08
        default: Self.unknownSelectivity
        }
    }

    private func equalitySelectivity(of condition: Expression) -> Double {
        guard let subject = condition.arguments.first(where: { $0.literalValue == nil }),
            let profile = self.profile(ofColumn: subject)
        else { return 0.05 }
        let isGuessed = profile.range == nil && profile.isUnique
        return 1 / (isGuessed ? min(profile.distinctCount, Self.comparedDistinctLimit) : profile.distinctCount)
    }

    // MARK: Joins

    func profile(ofKey key: Expression) -> Profile {
        let profiles = key.columnIDs.sorted().compactMap { self.profiles[$0] }
        return profiles.max { $0.distinctCount < $1.distinctCount }
            ?? Profile(distinctCount: 1, rowCount: 1, byteCount: 8)
    }

    /// Estimates the number of distinct values in the common domain of a set of equi-join keys.
    ///
    /// A unique key is assumed to be a primary key, which contains all values of the other keys.
    static func domainSize(of keys: [Profile]) -> Double {
        guard let primary = keys.filter(\.isUnique).min(by: { $0.distinctCount < $1.distinctCount }) else {
            return keys.map(\.distinctCount).max() ?? 1
        }
        // If the facts refer to a small range of a table such as a calendar, a filter on it probably selects from
        // that range.
        guard let range = primary.range,
            let narrowest = keys.compactMap(\.range).map({ $0.upperBound - $0.lowerBound }).min(),
            2 * narrowest < range.upperBound - range.lowerBound, (range.upperBound - range.lowerBound).isFinite
        else { return primary.distinctCount }
        let referenced = primary.distinctCount * narrowest / (range.upperBound - range.lowerBound)
        return min(primary.distinctCount, max(referenced, 2 * primary.remainingCount))
    }

    /// Returns the fraction of pairs that satisfy a condition between several tables.
    func selectivity(ofJoin condition: Expression) -> Double {
        switch condition.kind {
        case .and where condition.contains(where: \.equatesExpressions):
            condition.arguments.reduce(1) { $0 * self.selectivity(ofJoin: $1) }
        case .or: min(condition.arguments.reduce(0) { $0 + self.selectivity(ofJoin: $1) }, 1)
        case _ where condition.equatesExpressions:
            1 / Self.domainSize(of: condition.arguments.map(self.profile(ofKey:)))
        default: self.selectivity(of: [condition])
        }
    }

    /// Returns the assumed maximum number of pairs if the conditions form a band, or nil if they do not.
    static func rowLimit(ofBandIn conditions: [Expression], _ left: LogicalPlan, _ right: LogicalPlan) -> Double? {
        let bounds = BoundAnalysis(probe: left.columnIDs, build: right.columnIDs).bounds(of: conditions)
        return bounds.first?.isInBand == true
            ? min(self.bandMatches * max(left.estimatedRows, right.estimatedRows), self.rowLimit) : nil
    }

    /// Estimates the number of distinct values of a composite join key between two tables.
    ///
    /// The parts of a composite key are not independent: there are no more combinations than the smaller table has
    /// rows.
    static func domainSize(ofPairs pairs: [(Profile, Profile)]) -> Double {
        let sizes = pairs.map { self.domainSize(of: [$0, $1]) }
        let rows = min(pairs.map(\.0.rowCount).max() ?? 1, pairs.map(\.1.rowCount).max() ?? 1)
        return min(sizes.reduce(1, *), max(rows, sizes.max() ?? 1))
    }

    func rows(ofJoin plan: LogicalPlan, _ kind: JoinKind, _ condition: Expression) -> Double {
        let (left, right) = (plan.inputs[0].estimatedRows, plan.inputs[1].estimatedRows)
        let (leftIDs, rightIDs) = (plan.inputs[0].columnIDs, plan.inputs[1].columnIDs)
        var rest = condition.conjuncts
        let keys = rest.extract { $0.keyPair(left: leftIDs, right: rightIDs) != nil }
            .compactMap { $0.keyPair(left: leftIDs, right: rightIDs) }
        let domain = Self.domainSize(
            ofPairs: keys.map { (self.profile(ofKey: $0.left), self.profile(ofKey: $0.right)) }
        )
        let limit = Self.rowLimit(ofBandIn: rest, plan.inputs[0], plan.inputs[1]) ?? .infinity
        let matchesPerRow = min(right / domain * self.selectivity(ofJoin: .all(rest)), limit / left)
        return switch kind {
        case .inner: left * matchesPerRow
        case .left, .right: left * max(matchesPerRow, 1)
        case .full: max(left * max(matchesPerRow, 1), right)
        case .semi: left * min(matchesPerRow, 0.9)
        case .anti: left * max(1 - matchesPerRow, 0.3)
        case .single, .mark: left
        }
    }
}

extension Estimator.Profile {
    /// Creates the statistics for a computed column.
    fileprivate init(_ type: SQLType, distinctCount: Double, rowCount: Double) {
        let byteCount = Double(type.storage.width + (type.storage == .bytes ? 20 : 0))
        self.init(distinctCount: max(distinctCount, 1), rowCount: max(rowCount, 1), byteCount: byteCount)
    }
}

extension Expression {
    /// Whether this is an equality in which neither operand is a constant.
    var equatesExpressions: Bool {
        (self.kind == .compare(.equal) || self.kind == .isSame) && self.arguments.allSatisfy { $0.literalValue == nil }
    }
}
