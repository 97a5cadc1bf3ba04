/// A helper that explains why one transaction must precede another, in terms of their reads and appends.
struct DependencyReasons {
    private let history: TransactionHistory
    private let order: VersionOrder
    private var views: TransactionViews

    init(_ history: TransactionHistory, _ order: VersionOrder) {
        self.history = history
        self.order = order
        self.views = TransactionViews(keyCount: history.lists.count)
    }

    /// Returns the steps of the given cycle, each explained by a dependency of one of the given kinds.
    mutating func steps(of cycle: [Int], _ kinds: DependencyKinds) -> [CycleStep] {
        cycle.indices.compactMap { index in
            let next = cycle[(index + 1) % cycle.count]
            return self.reason(cycle[index], before: next, kinds).map {
                CycleStep(transaction: cycle[index], reason: $0)
            }
        }
    }

    /// Returns the most informative dependency among the given kinds.
    ///
    /// The order of preference is write, read, real-time and anti-dependency.
    private mutating func reason(_ first: Int, before second: Int, _ kinds: DependencyKinds) -> Dependency? {
        self.views.follow(second, self.history, self.order)
        let unread = Dictionary(self.views.unread.map { ($0.key, $0.value) }) { first, _ in first }
        let found = Dictionary(self.views.findings.map { ($0.key, $0.count) }) { first, _ in first }
        let appends = self.history.operations(of: first).compactMap { index -> (value: ListValue, place: Int)? in
            guard case .append(let value, let key) = self.history.operations[index] else { return nil }
            let place = Int(self.order.places[index])
            return place < 0 || self.order.isBroken[Int(key)] ? nil : (ListValue(value, key: Int(key)), place)
        }
        if kinds.contains(.write) {
            for (value, place) in appends {
                if let next = self.value(value.key, place + 1, of: second, unread) {
                    return .write(value, next: next.value)
                }
            }
        }
        if kinds.contains(.read), let read = appends.first(where: { found[$0.value.key] == $0.place + 1 }) {
            return .read(read.value)
        }
        if kinds.contains(.realTime), self.history.transactions[first].successor <= second { return .realTime }
        guard kinds.contains(.antiDependency) else { return nil }
        self.views.follow(first, self.history, self.order)
        for finding in self.views.findings {
            if let next = self.value(finding.key, finding.count, of: second, unread) { return .antiDependency(next) }
        }
        return nil
    }

    /// Returns the value that the given transaction appended at the given list index, or nil if there is none.
    ///
    /// The index after the end of the list stands for an appended value that was never read.
    private func value(_ key: Int, _ place: Int, of transaction: Int, _ unread: [Int: Int64]) -> ListValue? {
        if place == self.order.count(key) { return unread[key].map { ListValue($0, key: key) } }
        guard self.order.writer(key, place) == transaction else { return nil }
        return ListValue(self.history.lists[key][place], key: key)
    }
}
