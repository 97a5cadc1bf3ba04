import CoreTypes

/// A depth-first search for a linearization of one register's operations.
///
/// An unfinished operation may not have taken effect. It is tried only if no completed operation can be placed next, if
/// it changes the value, and if the next operation reads that value. If the search failed from a state, it would also
/// fail from that state with fewer unfinished operations left. Without this pruning, every subset of the unfinished
/// operations would be tried.
struct RegisterSearch {
    /// A 128-bit hash of a set of operations, which is the XOR of a random value for each operation.
    ///
    /// A collision among the millions of sets in a search is less likely than a memory fault.
    private struct Fingerprint: Hashable {
        var low: UInt64 = 0
        var high: UInt64 = 0

        static func ^ (left: Self, right: Self) -> Self {
            Self(low: left.low ^ right.low, high: left.high ^ right.high)
        }
    }

    /// A search state, which consists of the set of completed operations linearized so far and the register's value.
    private struct Configuration: Hashable {
        var done: Fingerprint
        var value: UInt32
    }

    /// A record of an earlier visit to a search configuration.
    ///
    /// Revisiting the configuration with the same or fewer operations available cannot lead to a new result.
    private struct Visit {
        let usage: Int
        let isUnseen: Bool

        /// The index of the previous visit to the same configuration, or -1 if there is none.
        let former: Int
    }

    /// A group of unfinished operations with the same action.
    ///
    /// They are interchangeable, so the earliest is used first.
    private struct Kind {
        let action: HistoryOperation.Action

        /// The positions of the operations' invocations, in ascending order.
        var positions: [Int] = []
    }

    /// A linearized operation, with the state to restore when backtracking.
    private struct Choice {
        /// For a completed operation, its invocation node.
        ///
        /// For an unfinished one, the return node before which it was placed.
        let node: Int

        /// The index of the unfinished operation's ``Kind``, or nil if the operation is completed.
        let kind: Int?
        let value: UInt32
        let isUnseen: Bool
        let usage: Int

        /// Whether the operation never changes the register, wherever it is placed.
        ///
        /// If the search fails after choosing such an operation, every alternative fails too.
        let isForced: Bool
    }

    /// A linked-list node for the invocation or return of a completed operation.
    ///
    /// Both of an operation's nodes are unlinked when it is linearized.
    private struct Node {
        var operation = -1
        var isReturn = false
        var previous = 0
        var next = 0
    }

    private let operations: [HistoryOperation]

    /// The nodes in chronological order.
    ///
    /// The first is the head of the list.
    private var nodes = [Node()]

    /// The return node of each completed operation.
    private var returnNodes: [Int]
    private var kinds: [Kind] = []
    private let fingerprints: [Fingerprint]

    private var done = Fingerprint()
    private var value: UInt32 = 0

    /// Whether an unfinished operation wrote the current value and no operation has read it since.
    private var isUnseen = false

    /// The combinations of unfinished operations tried so far, each stored as a usage count per kind.
    ///
    /// `usage` is the index of the current combination.
    private var usages: [[UInt32]] = []
    private var usage = 0

    /// The number of completed operations that are not linearized yet.
    private var leftCount: Int
    private var visits: [Visit] = []
    private var lastVisits: [Configuration: Int] = [:]
    private var stack: [Choice] = []

    /// The current list node, which is either a candidate for the next operation or the first remaining return event.
    private var node = 0

    /// The class of operations to try next: first those that read the value, then completed writes, then each kind of
    /// unfinished operation.
    ///
    /// If a write is placed too early, only an unfinished operation can satisfy the reads that should have preceded it,
    /// and the search would discover only much later that this operation was needed elsewhere.
    private var turn = Turn.reading

    private enum Turn {
        case reading
        case writing
        case kind(Int)

        var isReading: Bool { if case .reading = self { true } else { false } }
    }

    /// The latest return event at which the search had to backtrack.
    private var lastObstacle = 0

    /// The number of steps that the search has taken.
    private(set) var stepCount = 0

    init(_ operations: [HistoryOperation]) {
        self.operations = operations
        var random = SplitMix64(seed: UInt64(operations.count))
        self.fingerprints = operations.map { _ in Fingerprint(low: random.next(), high: random.next()) }
        self.returnNodes = Array(repeating: 0, count: operations.count)
        self.leftCount = operations.count { $0.returnedAt != nil }
        var kinds: [HistoryOperation.Action: Kind] = [:]
        // Append to the list, whose last node is the head's predecessor.
        for event in Self.events(of: operations) {
            let (position, action) = (self.nodes.count, operations[event.operation].action)
            self.nodes.append(Node(operation: event.operation, isReturn: event.isReturn))
            if operations[event.operation].returnedAt == nil {
                kinds[action, default: Kind(action: action)].positions.append(position)
                continue
            }
            if event.isReturn { self.returnNodes[event.operation] = position }
            self.nodes[position].previous = self.nodes[0].previous
            self.link(position)
        }
        self.kinds = kinds.values.sorted { $0.positions[0] < $1.positions[0] }
        self.usages = [Array(repeating: 0, count: kinds.count)]
        self.node = self.nodes[0].next
    }

    /// Returns the events in chronological order.
    ///
    /// Invocations precede returns with the same time, so an operation that starts just as another returns is
    /// concurrent with it.
    private static func events(of operations: [HistoryOperation]) -> [(time: Int64, isReturn: Bool, operation: Int)] {
        var events: [(time: Int64, isReturn: Bool, operation: Int)] = []
        for (index, operation) in operations.enumerated() {
            events.append((operation.invokedAt, false, index))
            if let end = operation.returnedAt { events.append((end, true, index)) }
        }
        return events.sorted { left, right in
            if left.time != right.time { return left.time < right.time }
            if left.isReturn != right.isReturn { return !left.isReturn }
            return left.operation < right.operation
        }
    }

    /// The latest time at which the search had to backtrack, or nil if it has not backtracked.
    var obstructedAt: Int64? {
        self.lastObstacle == 0 ? nil : self.operations[self.nodes[self.lastObstacle].operation].returnedAt
    }

    /// Returns whether a linearization exists, or nil if that is still undecided after `stepLimit` steps in total.
    ///
    /// A later call resumes the search.
    mutating func run(stepLimit: Int) -> Bool? {
        while self.leftCount > 0 {
            guard self.stepCount < stepLimit else { return nil }
            self.stepCount += 1
            guard self.nodes[self.node].isReturn else {
                let isTaken = self.takeCompleted(self.node)
                if isTaken { self.turn = .reading }
                self.node = self.nodes[isTaken ? 0 : self.node].next
                continue
            }
            // An operation that has returned must precede all remaining operations.
            switch self.turn {
            case .reading: (self.node, self.turn) = (self.nodes[0].next, .writing)
            case .writing: self.turn = .kind(0)
            case .kind(let kind) where kind < self.kinds.count:
                let isTaken = self.takeUnfinished(kind, before: self.node)
                (self.node, self.turn) = isTaken ? (self.nodes[0].next, .reading) : (self.node, .kind(kind + 1))
            case .kind:
                self.lastObstacle = max(self.lastObstacle, self.node)
                guard self.backtrack() else { return false }
            }
        }
        return true
    }

    // MARK: Choosing

    private mutating func takeCompleted(_ node: Int) -> Bool {
        let operation = self.nodes[node].operation
        let action = self.operations[operation].action
        guard action.readsValue == self.turn.isReading, action.readsValue || !self.isUnseen else { return false }
        guard let next = action.applied(to: self.value) else { return false }
        let done = self.done ^ self.fingerprints[operation]
        guard self.isNew(Configuration(done: done, value: next), isUnseen: false, self.usage) else { return false }
        self.push(node, kind: nil, isForced: action.changesNothing)
        self.value = next
        self.isUnseen = false
        self.done = done
        self.unlink(node)
        self.unlink(self.returnNodes[operation])
        self.leftCount -= 1
        return true
    }

    /// Tries to linearize an unfinished operation that was invoked before `end`, the first remaining return event.
    private mutating func takeUnfinished(_ kind: Int, before end: Int) -> Bool {
        let (action, positions) = (self.kinds[kind].action, self.kinds[kind].positions)
        let used = Int(self.usages[self.usage][kind])
        guard used < positions.count, positions[used] < end, !self.isUnseen || action.readsValue,
            let next = action.applied(to: self.value), next != self.value
        else { return false }
        var usage = self.usages[self.usage]
        usage[kind] += 1
        self.stepCount += usage.count
        self.usages.append(usage)
        let index = self.usages.count - 1
        guard self.isNew(Configuration(done: self.done, value: next), isUnseen: true, index) else {
            self.usages.removeLast()
            return false
        }
        self.push(end, kind: kind, isForced: false)
        self.value = next
        self.isUnseen = true
        self.usage = index
        return true
    }

    private mutating func push(_ node: Int, kind: Int?, isForced: Bool) {
        self.stack.append(
            Choice(
                node: node,
                kind: kind,
                value: self.value,
                isUnseen: self.isUnseen,
                usage: self.usage,
                isForced: isForced
            )
        )
    }

    /// Records the given state and returns true, unless an equivalent or better state has already been tried.
    private mutating func isNew(_ configuration: Configuration, isUnseen: Bool, _ usage: Int) -> Bool {
        let last = self.lastVisits[configuration] ?? -1
        var index = last
        while index >= 0 {
            let visit = self.visits[index]
            self.stepCount += 1
            if isUnseen || !visit.isUnseen, self.hasUsedLess(visit.usage, than: usage) { return false }
            index = visit.former
        }
        self.visits.append(Visit(usage: usage, isUnseen: isUnseen, former: last))
        self.lastVisits[configuration] = self.visits.count - 1
        return true
    }

    private func hasUsedLess(_ first: Int, than second: Int) -> Bool {
        first == second || zip(self.usages[first], self.usages[second]).allSatisfy { $0 <= $1 }
    }

    // MARK: Backtracking

    /// Backtracks to the last choice that has an alternative.
    ///
    /// Returns false if there is none.
    private mutating func backtrack() -> Bool {
        while let last = self.stack.popLast() {
            self.value = last.value
            self.isUnseen = last.isUnseen
            self.usage = last.usage
            if let kind = last.kind {
                (self.node, self.turn) = (last.node, .kind(kind + 1))
                return true
            }
            let operation = self.nodes[last.node].operation
            self.done = self.done ^ self.fingerprints[operation]
            self.link(self.returnNodes[operation])
            self.link(last.node)
            self.leftCount += 1
            guard last.isForced else {
                self.node = self.nodes[last.node].next
                self.turn = self.operations[operation].action.readsValue ? .reading : .writing
                return true
            }
        }
        return false
    }

    private mutating func unlink(_ node: Int) {
        let (previous, next) = (self.nodes[node].previous, self.nodes[node].next)
        self.nodes[previous].next = next
        self.nodes[next].previous = previous
    }

    private mutating func link(_ node: Int) {
        let (previous, next) = (self.nodes[node].previous, self.nodes[node].next)
        self.nodes[previous].next = node
        self.nodes[next].previous = node
    }
}

extension HistoryOperation.Action {
    /// Whether the operation's result depends on the register's previous value.
    fileprivate var readsValue: Bool { if case .write = self { false } else { true } }
}
