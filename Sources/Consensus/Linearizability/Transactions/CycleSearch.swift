/// A search for short dependency cycles that belong to the most severe anomaly class in a history.
struct CycleSearch {
    /// A dependency cycle, and the kinds of dependencies that it may contain.
    ///
    /// The cycle starts at the transaction that was invoked first.
    struct Cycle {
        let transactions: [Int]
        let kinds: DependencyKinds
    }

    /// The start of a candidate cycle: a transaction and, optionally, the node that must follow it.
    private struct Start {
        let transaction: Int
        var next: Int?
    }

    /// A transaction that the current search has reached.
    private struct Visit {
        let transaction: Int
        /// The index of the preceding visit, or -1 for the first.
        let former: Int
        /// The number of transactions on the path up to and including this one.
        let length: Int
    }

    /// The maximum number of edges to follow in the search for a shortest cycle.
    ///
    /// Beyond this limit, any cycle is accepted.
    private static let stepLimit = 20_000_000

    private let graph: DependencyGraph
    private var kinds = DependencyKinds.all
    private var components: TransactionComponents
    private var visits: [Visit] = []

    /// For each node, the ID of the last search that visited it.
    private var marks: [Int32]
    private var searchCount: Int32 = 0
    private var stepCount = 0
    private var lengthLimit = 0

    /// Whether the length limit excluded any path.
    private var isCut = false

    init(_ graph: DependencyGraph) {
        self.graph = graph
        self.components = ComponentSearch.components(of: graph, .all)
        self.marks = self.components.members.isEmpty ? [] : Array(repeating: 0, count: graph.nodeCount)
    }

    /// Returns the most severe cycle without real-time edges.
    ///
    /// The most severe cycle with real-time edges is also returned if it is shorter, or if there is no other cycle.
    mutating func cycles() -> [Cycle] {
        let all = self.components
        guard !all.members.isEmpty else { return [] }
        let plain = self.worst(of: [[.write], [.write, .read], [.write, .read, .antiDependency]], within: all)
        if let plain, plain.transactions.count == 2 { return [plain] }
        let timed = self.worst(of: [[.write, .realTime], [.write, .read, .realTime], .all], within: all)
        guard let plain else { return timed.map { [$0] } ?? [] }
        return [plain] + [timed].compactMap(\.self).filter { $0.transactions.count < plain.transactions.count }
    }

    private mutating func worst(of classes: [DependencyKinds], within wider: TransactionComponents) -> Cycle? {
        for kinds in classes {
            self.components = ComponentSearch.components(of: self.graph, kinds, within: wider)
            guard !self.components.members.isEmpty else { continue }
            self.kinds = kinds
            let cycle = self.shortest()
            let first = cycle.indices.min { cycle[$0] < cycle[$1] } ?? 0
            return Cycle(transactions: Array(cycle[first...] + cycle[..<first]), kinds: kinds)
        }
        return nil
    }

    /// Returns the shortest cycle, preferring a cycle with a single anti-dependency because it is a more severe
    /// anomaly.
    private mutating func shortest() -> [Int] {
        let transactions = self.components.members.sorted { ($0.count, $0[0]) < ($1.count, $1[0]) }.flatMap { $0 }
        if self.kinds.contains(.antiDependency) {
            let starts = transactions.flatMap { transaction in
                self.graph.links(of: Int(transaction)).filter { $0.kind == .antiDependency }
                    .map { Start(transaction: Int(transaction), next: $0.node) }
            }
            self.kinds.remove(.antiDependency)
            defer { self.kinds.insert(.antiDependency) }
            if let cycle = self.shortest(from: starts) { return cycle }
        }
        if let cycle = self.shortest(from: transactions.map { Start(transaction: Int($0)) }) { return cycle }
        self.lengthLimit = .max
        return self.cycle(from: Start(transaction: Int(transactions[0]))) ?? []
    }

    /// Searches by iterative deepening for a shortest cycle through any of the given starting points.
    private mutating func shortest(from starts: [Start]) -> [Int]? {
        self.stepCount = 0
        self.lengthLimit = 1
        repeat {
            self.lengthLimit += 1
            self.isCut = false
            for start in starts {
                if let cycle = self.cycle(from: start) { return cycle }
                guard self.stepCount < Self.stepLimit else { return nil }
            }
        } while self.isCut
        return nil
    }

    // MARK: One search

    /// Returns the shortest cycle through the given starting point, using breadth-first search.
    private mutating func cycle(from start: Start) -> [Int]? {
        self.searchCount += 1
        self.visits.removeAll(keepingCapacity: true)
        self.visits.append(Visit(transaction: start.transaction, former: -1, length: 1))
        var index = 0
        if let next = start.next {
            if self.reach(next, from: 0) { return self.transactions(to: 0) }
            index = 1
        }
        let members = self.components.members[Int(self.components.positions[start.transaction])]
        /// The component's transactions before this index have not yet been reached through a real-time edge.
        var border = members.count
        while index < self.visits.count {
            let transaction = self.visits[index].transaction
            for link in self.graph.links(of: transaction) where self.kinds.contains(link.kind) {
                if self.reach(link.node, from: index) { return self.transactions(to: index) }
            }
            if self.kinds.contains(.realTime), let successor = self.graph.successor(of: transaction) {
                if successor <= start.transaction { return self.transactions(to: index) }
                let first = members.partition { $0 >= successor }
                if first < border, self.visits[index].length >= self.lengthLimit {
                    self.isCut = true
                } else if first < border {
                    for member in members[first..<border] { _ = self.reach(Int(member), from: index) }
                    border = first
                }
            }
            index += 1
        }
        return nil
    }

    /// Returns true if the given node closes the cycle, and otherwise queues the node for the search.
    private mutating func reach(_ node: Int, from index: Int) -> Bool {
        self.stepCount += 1
        let start = self.visits[0].transaction
        guard self.components.positions[node] == self.components.positions[start] else { return false }
        // A list-end node can lead back to a transaction that both read the whole list and appended to it.
        if node == start { return index > 0 }
        guard self.marks[node] != self.searchCount else { return false }
        if self.graph.isEnd(node) {
            if index > 0 { self.marks[node] = self.searchCount }
            for link in self.graph.links(of: node) where self.reach(link.node, from: index) { return true }
            return false
        }
        guard self.visits[index].length < self.lengthLimit else {
            self.isCut = true
            return false
        }
        self.marks[node] = self.searchCount
        self.visits.append(Visit(transaction: node, former: index, length: self.visits[index].length + 1))
        return false
    }

    private func transactions(to index: Int) -> [Int] {
        var transactions: [Int] = []
        var index = index
        while index >= 0 {
            transactions.append(self.visits[index].transaction)
            index = self.visits[index].former
        }
        return transactions.reversed()
    }
}
