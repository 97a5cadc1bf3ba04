/// A set of dependency types between transactions.
struct DependencyKinds: OptionSet, Hashable, Sendable {
    let rawValue: UInt32

    static let write = Self(rawValue: 1)
    static let read = Self(rawValue: 2)
    static let antiDependency = Self(rawValue: 4)
    static let realTime = Self(rawValue: 8)
    static let all: Self = [.write, .read, .antiDependency, .realTime]
}

/// A graph of the ordering constraints between transactions.
///
/// There are three classes of nodes, numbered in this order. The first are the transactions. The second are list ends,
/// which follow the transactions that read a whole list and precede those whose appends were never read. The third are
/// time points, one before each transaction's invocation.
///
/// Each time point has an edge to the next, and a completed transaction has an edge to the first time point after it.
/// Real-time order thus needs two edges per transaction instead of one per pair.
struct DependencyGraph: Sendable {
    /// A directed edge to a node, labelled with one dependency type.
    struct Link: Hashable, Sendable {
        private let bits: UInt32

        init(to node: Int, _ kind: DependencyKinds) {
            self.bits = UInt32(node) << 3 | kind.rawValue
        }

        var node: Int { Int(self.bits >> 3) }
        var kind: DependencyKinds { DependencyKinds(rawValue: self.bits & 7) }
    }

    let transactionCount: Int
    let endCount: Int

    /// For each transaction, the first time-point node after its completion.
    ///
    /// It is out of range if no transaction was invoked later.
    private let successors: [Int32]

    /// The offset of the first outgoing edge of each transaction and list-end node, followed by the total number of
    /// edges.
    private let starts: [Int32]
    private let links: [Link]

    /// Creates a graph.
    ///
    /// `sources` holds the source node of each edge.
    init(successors: [Int32], endCount: Int, sources: [Int32], links: [Link]) {
        self.transactionCount = successors.count
        self.endCount = endCount
        self.successors = successors
        var starts = [Int32](repeating: 0, count: successors.count + endCount + 1)
        for source in sources { starts[Int(source) + 1] += 1 }
        for node in starts.indices.dropFirst() { starts[node] += starts[node - 1] }
        var sorted = links
        var next = starts
        for (source, link) in zip(sources, links) {
            sorted[Int(next[Int(source)])] = link
            next[Int(source)] += 1
        }
        self.starts = starts
        self.links = sorted
    }

    var nodeCount: Int { 2 * self.transactionCount + self.endCount }

    func isEnd(_ node: Int) -> Bool {
        node >= self.transactionCount && node < self.transactionCount + self.endCount
    }

    /// Returns the outgoing edges of a transaction or list-end node, excluding real-time edges.
    func links(of node: Int) -> ArraySlice<Link> { self.links[Int(self.starts[node])..<Int(self.starts[node + 1])] }

    /// Returns the first transaction invoked after the given transaction completed, or nil if there is none.
    func successor(of transaction: Int) -> Int? {
        let successor = Int(self.successors[transaction])
        return successor < self.transactionCount ? successor : nil
    }

    /// Returns the next successor of a node, or nil after the last one.
    ///
    /// `cursor` holds the position of the iteration and starts at 0.
    func next(of node: Int, at cursor: inout Int32, _ kinds: DependencyKinds) -> Int? {
        let firstMoment = self.transactionCount + self.endCount
        if node >= firstMoment {
            guard kinds.contains(.realTime) else { return nil }
            cursor += 1
            switch cursor {
            case 1: return node - firstMoment
            case 2 where node + 1 < self.nodeCount: return node + 1
            default: return nil
            }
        }
        let (start, end) = (self.starts[node], self.starts[node + 1])
        while start + cursor < end {
            let link = self.links[Int(start + cursor)]
            cursor += 1
            if kinds.contains(link.kind) { return link.node }
        }
        guard start + cursor == end, kinds.contains(.realTime), node < self.transactionCount else { return nil }
        cursor += 1
        return self.successor(of: node).map { $0 + firstMoment }
    }
}
