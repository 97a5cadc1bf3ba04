/// A pass over all transactions that derives their dependencies and finds the anomalies that can be detected without a
/// cycle search.
struct DependencyScan {
    private let history: TransactionHistory
    private let order: VersionOrder
    private var views: TransactionViews

    /// For each key, the graph node that represents the end of its list, or -1 if all values appended to the list were
    /// read.
    private var ends: [Int32]
    private var endCount = 0
    private var sources: [Int32] = []
    private var links: [DependencyGraph.Link] = []
    private var intermediateRead: TransactionAnomaly?
    private var internalInconsistency: TransactionAnomaly?
    private var lostAppend: TransactionAnomaly?

    /// The anomalies found, at most one of each kind.
    var anomalies: [TransactionAnomaly] {
        [self.intermediateRead, self.internalInconsistency, self.lostAppend].compactMap(\.self)
    }

    init(_ history: TransactionHistory, _ order: VersionOrder) {
        self.history = history
        self.order = order
        self.views = TransactionViews(keyCount: history.lists.count)
        self.ends = Array(repeating: -1, count: history.lists.count)
        self.findEnds()
        self.linkWriters()
        for number in history.transactions.indices where order.hasHappened[number] { self.link(number) }
    }

    var graph: DependencyGraph {
        DependencyGraph(
            successors: self.history.transactions.map(\.successor),
            endCount: self.endCount,
            sources: self.sources,
            links: self.links
        )
    }

    private mutating func link(_ source: Int, to node: Int, _ kind: DependencyKinds) {
        guard source != node else { return }
        self.sources.append(Int32(source))
        self.links.append(DependencyGraph.Link(to: node, kind))
    }

    /// Creates a list-end node for each list that has appended values that were never read.
    ///
    /// Lost appends are reported as anomalies instead.
    private mutating func findEnds() {
        for number in self.history.transactions.indices where self.order.hasHappened[number] {
            for index in self.history.operations(of: number) where self.order.places[index] < 0 {
                guard case .append(let value, let key) = self.history.operations[index] else { continue }
                let append = ListValue(value, key: Int(key))
                guard !self.order.isBroken[append.key] else { continue }
                if self.isLost(append.key, number) {
                    let reader = Int(self.order.lastReaders[append.key])
                    self.lostAppend = self.lostAppend ?? .lostAppend(append, writer: number, reader: reader)
                } else if self.ends[append.key] < 0 {
                    self.ends[append.key] = Int32(self.history.transactions.count + self.endCount)
                    self.endCount += 1
                }
            }
        }
    }

    /// Returns whether an append that was never read has been lost.
    ///
    /// That is the case if a client read the list after `writer` completed.
    private func isLost(_ key: Int, _ writer: Int) -> Bool {
        self.history.transactions[writer].successor <= self.order.lastReaders[key]
    }

    private mutating func linkWriters() {
        for key in self.history.lists.indices where !self.order.isBroken[key] {
            let count = self.order.count(key)
            for place in 0..<count {
                guard let writer = self.order.writer(key, place) else { continue }
                if let next = self.order.writer(key, place + 1) { self.link(writer, to: next, .write) }
                if place + 1 == count, self.ends[key] >= 0 { self.link(writer, to: Int(self.ends[key]), .write) }
            }
        }
    }

    private mutating func link(_ number: Int) {
        self.views.follow(number, self.history, self.order)
        if let key = self.views.inconsistentKey {
            self.internalInconsistency =
                self.internalInconsistency ?? .internalInconsistency(key: key, transaction: number)
        }
        for append in self.views.unread where !self.isLost(append.key, number) {
            self.link(Int(self.ends[append.key]), to: number, .write)
        }
        for finding in self.views.findings {
            let writer = self.order.writer(finding.key, finding.count - 1)
            if let writer, writer != number {
                self.link(writer, to: number, .read)
                if self.order.isIntermediate(finding.key, finding.count - 1) {
                    self.noteIntermediateRead(finding, reader: number, writer: writer)
                    continue
                }
            }
            if finding.count == self.order.count(finding.key) {
                let end = Int(self.ends[finding.key])
                if end >= 0 { self.link(number, to: end, .antiDependency) }
            } else if let next = self.order.writer(finding.key, finding.count) {
                self.link(number, to: next, .antiDependency)
            }
        }
    }

    private mutating func noteIntermediateRead(_ finding: TransactionViews.Finding, reader: Int, writer: Int) {
        guard self.intermediateRead == nil else { return }
        let value = ListValue(self.history.lists[finding.key][finding.count - 1], key: finding.key)
        self.intermediateRead = .intermediateRead(value, reader: reader, writer: writer)
    }
}
