package import Columns
package import Expressions

/// An accumulator that holds one ``AggregateState`` for each group in a hash table.
package protocol Accumulator: AnyObject {
    var byteCount: Int { get }

    /// Merges each row of states into its group, or into group 0 if `groups` is nil.
    ///
    /// The accumulator grows to `groupCount` groups. Each new group must occur in at least one row.
    func merge(_ states: [Column], into groups: Selection?, groupCount: Int) throws(QueryError)

    /// Returns the final states for a range of groups.
    ///
    /// Call it only after the last merge.
    func states(of groups: Range<Int>) -> [Column]
}

/// An accumulator that also computes running states, which window frames need.
protocol ScanningAccumulator: Accumulator {
    /// Computes the running state for each row, from the start of its segment or, if `isBackward` is true, from the
    /// end.
    ///
    /// A segment starts at each row in which `starts` is true. The per-group states are not modified.
    func scan(_ states: [Column], starts: Column, isBackward: Bool) throws(QueryError) -> [Column]
}

extension AggregateState {
    /// Returns an empty accumulator, or nil if the aggregate is holistic (needs all values of a group).
    package func makeAccumulator() -> (any Accumulator)? {
        let storages = self.types.map(\.storage)
        return switch self.kind {
        case .count: FoldAccumulator<CountFold>(self)
        case .exactSum, .intervalSum: FoldAccumulator<ExactSumFold>(self)
        case .doubleSum: FoldAccumulator<DoubleSumFold>(self)
        case .bitUnion: FoldAccumulator<UnionFold>(self)
        case .bitParity: FoldAccumulator<ParityFold>(self)
        case .moments where self.hasOrigins: FoldAccumulator<RelativeMomentsFold>(self)
        case .comoments where self.hasOrigins: FoldAccumulator<RelativeComomentsFold>(self)
        case .moments: FoldAccumulator<MomentsFold>(self)
        case .comoments: FoldAccumulator<ComomentsFold>(self)
        case .value(let rule), .row(let rule, _): ChoiceAccumulator(rule, storages)
        case .sketch: SketchAccumulator()
        case .sortedValues, .pieces: nil
        }
    }
}

/// An accumulator that keeps one row per group, chosen by comparing the first column, as for `min` and `arg_max`.
final class ChoiceAccumulator: ScanningAccumulator {
    private let rule: AggregateState.Rule
    private var columns: [StateColumn]

    init(_ rule: AggregateState.Rule, _ storages: [Storage]) {
        self.rule = rule
        self.columns = storages.map(StateColumn.init)
    }

    var byteCount: Int { self.columns.reduce(0) { $0 + $1.byteCount } }

    func merge(_ states: [Column], into groups: Selection?, groupCount: Int) {
        for index in self.columns.indices { self.columns[index].resize(groupCount) }
        let (key, best) = (states[0], self.columns[0].column)
        if states.count == 1, key.storage == .int64, key.nulls == nil, self.rule == .less || self.rule == .greater {
            return Self.bound(best, key, groups, mask: self.rule == .less ? 0 : -1)
        }
        let (rows, targets) =
            switch key.storage {
            case .byte: self.improve(best, key, groups, as: UInt8.self)
            case .int64: self.improve(best, key, groups, as: Int64.self)
            case .int128: self.improve(best, key, groups, as: Int128.self)
            case .double: self.improve(best, key, groups, as: Double.self)
            case .bytes: self.improve(best, key, groups, as: TextView.self)
            }
        for index in self.columns.indices where index > 0 || key.storage == .bytes {
            self.columns[index].assign(states[index], rows, to: targets)
        }
    }

    func states(of groups: Range<Int>) -> [Column] { self.columns.map { $0.column[groups].droppingUnusedNulls } }

    func scan(_ states: [Column], starts: Column, isBackward: Bool) -> [Column] {
        let key = states[0]
        let rows =
            switch key.storage {
            case .byte: self.bestRows(key, starts, isBackward, as: UInt8.self)
            case .int64: self.bestRows(key, starts, isBackward, as: Int64.self)
            case .int128: self.bestRows(key, starts, isBackward, as: Int128.self)
            case .double: self.bestRows(key, starts, isBackward, as: Double.self)
            case .bytes: self.bestRows(key, starts, isBackward, as: TextView.self)
            }
        return states.map { $0.gatheredOrNull(rows) }
    }

    /// Updates the minimum of each group without branching, or the maximum if `mask` inverts the integers.
    private static func bound(_ best: Column, _ key: Column, _ groups: Selection?, mask: Int64) {
        guard let isEmpty = best.nullFlags, key.count > 0 else { return }
        let (stored, values) = (best.int64s, key.int64s)
        @inline(__always) func update(_ group: Int, _ value: Int64) {
            // An empty group holds zero, which is replaced by the new value.
            let previous = stored[group] | (value & (0 &- Int64(isEmpty[group])))
            (stored[group], isEmpty[group]) = (min(previous ^ mask, value ^ mask) ^ mask, 0)
        }
        guard let numbers = groups?.rows else {
            return update(0, (0..<key.count).reduce(.max) { min($0, values[$1] ^ mask) } ^ mask)
        }
        for row in 0..<key.count { update(Int(numbers[row]), values[row]) }
    }

    /// Updates the best key for each group, and returns the winning rows and their groups.
    private func improve<Element: OrderedCell>(
        _ best: Column,
        _ key: Column,
        _ groups: Selection?,
        as _: Element.Type
    ) -> (rows: Selection, groups: Selection) {
        var (winners, targets) = (Selection(capacity: key.count), Selection(capacity: key.count))
        guard let isEmpty = best.nullFlags else { return (winners, targets) }
        let (stored, values, nulls) = (best.values.cells(Element.self), key.values.cells(Element.self), key.nullFlags)
        let (rule, numbers, winnerRows, targetRows) = (self.rule, groups?.rows, winners.rows, targets.rows)
        var count = 0
        for row in 0..<key.count where nulls?[row] != 1 {
            let group = Int(numbers?[row] ?? 0)
            guard isEmpty[group] == 1 || rule.replaces(stored[group], with: values[row]) else { continue }
            stored[group] = values[row]
            isEmpty[group] = 0
            winnerRows[count] = UInt32(truncatingIfNeeded: row)
            targetRows[count] = UInt32(truncatingIfNeeded: group)
            count &+= 1
        }
        (winners.count, targets.count) = (count, count)
        return (winners, targets)
    }

    private func bestRows<Element: OrderedCell>(
        _ key: Column,
        _ starts: Column,
        _ isBackward: Bool,
        as _: Element.Type
    ) -> Selection {
        var result = Selection(capacity: key.count)
        let (values, nulls, flags, rows) = (key.values.cells(Element.self), key.nullFlags, starts.flags, result.rows)
        let rule = self.rule
        var best = -1
        for index in 0..<key.count {
            let row = isBackward ? key.count &- 1 &- index : index
            if index > 0, flags[isBackward ? row &+ 1 : row] == 1 { best = -1 }
            if nulls?[row] != 1 {
                let (earlier, later) = (min(best, row), max(best, row))
                best = best < 0 ? row : rule.replaces(values[earlier], with: values[later]) ? later : earlier
            }
            rows[row] = best < 0 ? Selection.noRow : UInt32(truncatingIfNeeded: best)
        }
        result.count = key.count
        return result
    }
}

extension AggregateState.Rule {
    @inline(__always) fileprivate func replaces<Element: OrderedCell>(_ earlier: Element, with later: Element) -> Bool {
        switch self {
        case .less: later.sortsBefore(earlier)
        case .greater: earlier.sortsBefore(later)
        case .greaterOrEqual: !later.sortsBefore(earlier)
        case .never: false
        }
    }
}
