/// A minimiser that finds a small non-linearizable subset of a register's history.
///
/// The subset proves that the whole history is not linearizable, because the only operations removed are reads, and
/// writes whose values no remaining operation observed. The one exception is failed compare-and-sets, which do not
/// report the value that they observed.
struct HistoryReduction {
    private let stepLimit: Int

    /// The remaining step budget, which all searches share.
    ///
    /// When it runs out, the smallest subset found so far is the result.
    private var stepsLeft: Int

    /// The total step budget, as a multiple of the budget of the original linearizability check.
    private static let searchLimit = 4

    init(stepLimit: Int) {
        self.stepLimit = stepLimit
        self.stepsLeft = Self.searchLimit * stepLimit
    }

    /// Returns the smallest non-linearizable subset that can be found in the given history.
    mutating func smallestPart(of operations: [HistoryOperation]) -> [HistoryOperation] {
        let part = self.shortestFailingPrefix(operations)
        return self.thinned(self.shortestFailingEnd(part) ?? part)
    }

    /// Returns a non-linearizable subset of the history up to `time`, or nil if none is found.
    mutating func failingPart(of operations: [HistoryOperation], around time: Int64) -> [HistoryOperation]? {
        self.shortestFailingEnd(operations.asOf(time)).map { self.thinned($0) }
    }

    private mutating func thinned(_ operations: [HistoryOperation]) -> [HistoryOperation] {
        var part = operations.withoutUnseen
        let values = Set(part.flatMap(\.values)).sorted()
        part = self.leavingOut(values, of: part) { operation, values in
            operation.values.contains { values.contains($0) }
        }
        let reads = part.filter(\.isRead)
        part = self.leavingOut(reads, of: part) { operation, reads in operation.isRead && reads.contains(operation) }
        return part.withoutUnseen
    }

    /// Returns whether the operations are definitely not linearizable.
    private mutating func fails(_ operations: [HistoryOperation]) -> Bool {
        guard self.stepsLeft > 0 else { return false }
        var search = RegisterSearch(operations)
        let hasOrder = search.run(stepLimit: min(self.stepLimit, self.stepsLeft))
        self.stepsLeft -= search.stepCount + operations.count
        return hasOrder == false
    }

    // MARK: Prefixes and suffixes

    /// Returns the shortest prefix of the history that is not linearizable.
    ///
    /// Operations that returned after the end of the prefix are treated as unfinished.
    private mutating func shortestFailingPrefix(_ operations: [HistoryOperation]) -> [HistoryOperation] {
        let ends = operations.compactMap(\.returnedAt).sorted()
        var low = 0
        var high = ends.count - 1
        while low < high {
            let middle = (low + high) / 2
            if self.fails(operations.asOf(ends[middle])) { high = middle } else { low = middle + 1 }
        }
        guard ends.indices.contains(low) else { return operations }
        let prefix = operations.asOf(ends[low])
        return self.fails(prefix) ? prefix : operations
    }

    /// Returns a short non-linearizable suffix of the history that starts at a write, or nil if none is found.
    ///
    /// The search moves backwards from the last write, doubling its step each time.
    private mutating func shortestFailingEnd(_ operations: [HistoryOperation]) -> [HistoryOperation]? {
        let writes = operations.filter { $0.isCompletedWrite }.sorted { $0.invokedAt > $1.invokedAt }
        var index = 0
        var distance = 1
        while index < writes.count, self.stepsLeft > 0 {
            guard let end = operations.from(writes[index]) else {
                self.stepsLeft -= operations.count
                index += 1
                continue
            }
            if self.fails(end) { return end }
            index += distance
            distance *= 2
        }
        return nil
    }

    // MARK: Subsets

    /// Removes as many operations as possible while the history remains non-linearizable.
    ///
    /// Elements of `things` are removed first in halves and then in smaller chunks, together with the operations that
    /// match them.
    private mutating func leavingOut<Thing: Hashable>(
        _ things: [Thing],
        of operations: [HistoryOperation],
        where isOne: (HistoryOperation, Set<Thing>) -> Bool
    ) -> [HistoryOperation] {
        var part = operations
        var things = things
        var share = max(1, things.count / 2)
        while self.stepsLeft > 0 {
            var start = 0
            while start < things.count, self.stepsLeft > 0 {
                let end = min(start + share, things.count)
                let dropped = Set(things[start..<end])
                let rest = part.filter { !isOne($0, dropped) }
                self.stepsLeft -= part.count
                if rest.isIndependent(of: part.filter { isOne($0, dropped) }), self.fails(rest) {
                    part = rest
                    things.removeSubrange(start..<end)
                } else {
                    start = end
                }
            }
            guard share > 1 else { break }
            share = max(1, share / 2)
        }
        return part
    }
}

extension [HistoryOperation] {
    /// Returns the history truncated at `time`.
    ///
    /// Operations invoked later are dropped, and those that returned later become unfinished.
    fileprivate func asOf(_ time: Int64) -> [HistoryOperation] {
        self.compactMap { operation in
            guard operation.invokedAt <= time else { return nil }
            guard let end = operation.returnedAt, end > time else { return operation }
            var open = operation
            open.returnedAt = nil
            switch operation.action {
            case .read: return nil
            case .write: break
            case .compareAndSet(let expected, let new, _):
                open.action = .compareAndSet(expected: expected, new: new, isDone: nil)
            }
            return open
        }
    }

    /// Returns the suffix of the history that starts at the given completed write.
    ///
    /// It omits the operations that returned before the write started, and those that may have observed them. No
    /// operation after the write can observe the difference. If a value is read in the suffix but written only before
    /// it, its last write is retained to show where it came from.
    ///
    /// Returns nil if a compare-and-set concurrent with the write may depend on the earlier operations.
    fileprivate func from(_ write: HistoryOperation) -> [HistoryOperation]? {
        var rest: [HistoryOperation] = []
        var lastWrites: [UInt32: HistoryOperation] = [:]
        for operation in self {
            guard let end = operation.returnedAt else {
                rest.append(operation)
                continue
            }
            if end < write.invokedAt {
                guard let value = operation.written else { continue }
                if let last = lastWrites[value]?.returnedAt, last >= end { continue }
                lastWrites[value] = operation
            } else if operation.invokedAt > write.returnedAt ?? .max || operation.isCompletedWrite {
                rest.append(operation)
            } else if operation.written != nil {
                return nil
            }
        }
        let written = Set(rest.compactMap(\.written))
        let missing = Set(rest.compactMap(\.observed)).subtracting(written)
        let origins = missing.compactMap { lastWrites[$0] }.map { origin in
            var origin = origin
            if let value = origin.written { origin.action = .write(value) }
            return origin
        }
        return (origins + rest).sorted { ($0.invokedAt, $0.client) < ($1.invokedAt, $1.client) }
    }

    /// Returns true unless an operation in this history definitely observed a value written by one of `others`.
    fileprivate func isIndependent(of others: [HistoryOperation]) -> Bool {
        let written = Set(others.compactMap(\.written))
        return written.isEmpty || self.allSatisfy { $0.observed.map { !written.contains($0) } ?? true }
    }
}

extension HistoryOperation {
    fileprivate var isCompletedWrite: Bool {
        if case .write = self.action { self.returnedAt != nil } else { false }
    }
}
