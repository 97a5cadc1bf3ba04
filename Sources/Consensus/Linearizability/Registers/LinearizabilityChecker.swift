/// The result of checking a register history for linearizability.
package enum LinearizabilityVerdict: Hashable, Sendable {
    case linearizable
    /// The history is not linearizable.
    ///
    /// The associated value is the smallest counterexample found, whose operations all use the same key.
    case notLinearizable([HistoryOperation])
    /// The search exhausted its budget.
    case unknown
}

/// A checker that searches for a linearization, one key at a time because linearizability is a local property.
///
/// Source: Wing, Gong, "Testing and Verifying Concurrent Objects", 1993; Lowe, "Testing for Linearizability", 2017
/// (memoisation); Herlihy, Wing, 1990 (locality).
package struct LinearizabilityChecker: Sendable {
    /// The maximum number of search steps per key.
    package var stepLimit: Int

    package init(stepLimit: Int = 2_000_000) {
        self.stepLimit = stepLimit
    }

    package func check(_ history: [HistoryOperation]) -> LinearizabilityVerdict {
        var isUnknown = false
        let byKey = Dictionary(grouping: history.lazy.filter { !$0.isUninformative }, by: \.key)
        for (_, recorded) in byKey.sorted(by: { $0.key < $1.key }) {
            if let phantom = recorded.phantom { return .notLinearizable([phantom]) }
            switch self.judge(recorded.withoutUnseen) {
            case .linearizable: continue
            case .notLinearizable(let part): return .notLinearizable(part)
            case .unknown: isUnknown = true
            }
        }
        return isUnknown ? .unknown : .linearizable
    }

    /// The number of steps after which the search first pauses to check the operations near the point where it is
    /// stuck.
    ///
    /// The number is multiplied by `stepsFactor` after each pause.
    private static let firstSteps = 100_000
    private static let stepsFactor = 8

    /// Checks one key's history, pausing periodically to check only the operations near the point where the search is
    /// stuck.
    ///
    /// To prove a violation, the full search must try every order of all earlier operations, whereas a violation
    /// usually involves only a few adjacent operations.
    private func judge(_ operations: [HistoryOperation]) -> LinearizabilityVerdict {
        var search = RegisterSearch(operations)
        var steps = min(self.stepLimit, Self.firstSteps + 4 * operations.count)
        while true {
            let hasOrder = search.run(stepLimit: steps)
            if hasOrder == true { return .linearizable }
            var reduction = HistoryReduction(stepLimit: steps)
            if let time = search.obstructedAt, let part = reduction.failingPart(of: operations, around: time) {
                return .notLinearizable(part)
            }
            if hasOrder == false {
                var reduction = HistoryReduction(stepLimit: self.stepLimit)
                return .notLinearizable(reduction.smallestPart(of: operations))
            }
            guard steps < self.stepLimit else { return .unknown }
            steps = min(self.stepLimit, steps * Self.stepsFactor)
        }
    }
}

extension [HistoryOperation] {
    /// An operation that observed a value before any client could have written it, or nil if there is none.
    fileprivate var phantom: HistoryOperation? {
        var writtenAt: [UInt32: Int64] = [:]
        for operation in self {
            guard let value = operation.written else { continue }
            writtenAt[value] = Swift.min(writtenAt[value] ?? .max, operation.invokedAt)
        }
        return self.first { operation in
            guard let value = operation.observed, value != 0, let end = operation.returnedAt else { return false }
            return writtenAt[value].map { $0 > end } ?? true
        }
    }

    /// The history, excluding unfinished writes whose values no other operation observed or expected.
    ///
    /// Such writes can be assumed not to have happened. Nothing is removed if a compare-and-set failed, because the
    /// value that made it fail is unknown.
    var withoutUnseen: [HistoryOperation] {
        var seen: Set<UInt32> = []
        for operation in self {
            switch operation.action {
            case .read(let value): seen.insert(value ?? 0)
            case .write: break
            case .compareAndSet(_, _, isDone: false): return self
            case .compareAndSet(let expected, _, _): seen.insert(expected)
            }
        }
        return self.filter { operation in
            guard operation.returnedAt == nil else { return true }
            return switch operation.action {
            case .read: true
            case .write(let value), .compareAndSet(_, let value, _): seen.contains(value)
            }
        }
    }
}

extension HistoryOperation {
    var isRead: Bool { if case .read = self.action { true } else { false } }

    /// The value that the operation wrote or may have written.
    var written: UInt32? {
        switch self.action {
        case .read, .compareAndSet(_, _, isDone: false): nil
        case .write(let value), .compareAndSet(_, let value, _): value
        }
    }

    /// The value that the operation definitely observed.
    var observed: UInt32? {
        switch self.action {
        case .read(let value): value
        case .write, .compareAndSet(_, _, isDone: false), .compareAndSet(_, _, isDone: nil): nil
        case .compareAndSet(let expected, _, isDone: true): expected
        }
    }

    /// Whether the operation has neither a known result nor a side effect.
    fileprivate var isUninformative: Bool {
        switch self.action {
        case .read(let value): value == nil || self.returnedAt == nil
        case .write: false
        case .compareAndSet(let expected, let new, _): expected == new && self.returnedAt == nil
        }
    }

    /// The values that the operation observed, expected or wrote, excluding 0, which means "absent".
    var values: [UInt32] {
        switch self.action {
        case .read(let value): [value ?? 0].filter { $0 != 0 }
        case .write(let value): [value]
        case .compareAndSet(let expected, let new, _): [expected, new].filter { $0 != 0 }
        }
    }
}

extension HistoryOperation.Action {
    /// Whether the operation leaves the register unchanged, whatever its value.
    var changesNothing: Bool {
        switch self {
        case .read: true
        case .write: false
        case .compareAndSet(let expected, let new, let isDone): isDone == false || expected == new
        }
    }

    /// Returns the register's value after the operation, or nil if the operation's result is impossible with `value`.
    func applied(to value: UInt32) -> UInt32? {
        switch self {
        case .read(let seen): return seen == nil || seen == value ? value : nil
        case .write(let new): return new
        case .compareAndSet(let expected, let new, let isDone):
            let fits = expected == value
            guard isDone == nil || isDone == fits else { return nil }
            return fits ? new : value
        }
    }
}
