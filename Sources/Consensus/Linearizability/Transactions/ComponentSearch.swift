/// The strongly connected components of a dependency graph.
///
/// All transactions in a component depend on each other.
struct TransactionComponents {
    /// The components, each with at least two transactions in ascending order.
    fileprivate(set) var members: [[Int32]] = []

    /// For each node, the index of its component in ``members``, or -1 if it belongs to none.
    fileprivate(set) var positions: [Int32]
}

/// A search for the strongly connected components of a dependency graph.
///
/// - Complexity: O(*n*) for *n* nodes and edges.
///
/// Source: Tarjan, "Depth-First Search and Linear Graph Algorithms", 1972.
struct ComponentSearch {
    /// A stack frame of the depth-first search.
    private struct Frame {
        let node: Int32
        let order: UInt32
        var cursor: Int32 = 0
    }

    private static let closed = UInt32.max

    private let graph: DependencyGraph
    private let kinds: DependencyKinds

    /// The low-link of each node, which is the earliest discovered node that it is known to reach.
    ///
    /// The value 0 marks an undiscovered node.
    private var lows: [UInt32]
    private var foundCount: UInt32 = 0
    private var frames: [Frame] = []

    /// The stack of discovered nodes that have not been assigned to a component yet.
    private var open: [Int32] = []
    private var components: TransactionComponents

    /// Returns the strongly connected components formed by edges of the given kinds.
    ///
    /// If `wider` is given, only its components are searched.
    static func components(
        of graph: DependencyGraph,
        _ kinds: DependencyKinds,
        within wider: TransactionComponents? = nil
    ) -> TransactionComponents {
        var search = Self(graph, kinds, within: wider)
        // Visit nodes in reverse order: most edges point to later transactions, whose components are then complete.
        for node in (0..<graph.nodeCount).reversed() where search.lows[node] == 0 { search.visit(from: node) }
        return search.components
    }

    private init(_ graph: DependencyGraph, _ kinds: DependencyKinds, within wider: TransactionComponents?) {
        self.graph = graph
        self.kinds = kinds
        self.components = TransactionComponents(positions: Array(repeating: -1, count: graph.nodeCount))
        self.lows = wider?.positions.map { $0 < 0 ? Self.closed : 0 } ?? Array(repeating: 0, count: graph.nodeCount)
    }

    private mutating func visit(from root: Int) {
        self.enter(root)
        while var frame = self.frames.last {
            let node = Int(frame.node)
            let next = self.graph.next(of: node, at: &frame.cursor, self.kinds)
            self.frames[self.frames.count - 1].cursor = frame.cursor
            if let next {
                if self.lows[next] == 0 {
                    self.enter(next)
                } else {
                    self.lows[node] = min(self.lows[node], self.lows[next])
                }
                continue
            }
            self.frames.removeLast()
            let low = self.lows[node]
            if low == frame.order { self.close(node) }
            if let parent = self.frames.last?.node {
                self.lows[Int(parent)] = min(self.lows[Int(parent)], self.lows[node])
            }
        }
    }

    private mutating func enter(_ node: Int) {
        self.foundCount += 1
        self.lows[node] = self.foundCount
        self.open.append(Int32(node))
        self.frames.append(Frame(node: Int32(node), order: self.foundCount))
    }

    /// Pops the nodes discovered since `root`, which form its component.
    private mutating func close(_ root: Int) {
        var start = self.open.count - 1
        while self.open[start] != Int32(root) { start -= 1 }
        let nodes = self.open[start...]
        for node in nodes { self.lows[Int(node)] = Self.closed }
        if nodes.count > 1 {
            let transactions = nodes.filter { $0 < self.graph.transactionCount }
            if transactions.count > 1 {
                for node in nodes { self.components.positions[Int(node)] = Int32(self.components.members.count) }
                self.components.members.append(transactions.sorted())
            }
        }
        self.open.removeSubrange(start...)
    }
}
