/// A record of the transactions that clients ran on a store of lists, and of their results.
///
/// Events are recorded in real-time order, so a transaction that completed before another was invoked precedes it. Only
/// the longest list read from each key is kept. The other reads are prefixes of it and are stored as lengths.
///
/// Source: Kingsbury, Alvaro, "Elle: Inferring Isolation Anomalies from Experimental Observations", VLDB 2020: if
/// appended values are unique and lists are read in full, the reads reveal the order of the transactions.
package struct TransactionHistory: Sendable {
    package enum Outcome: Sendable {
        /// The client received no result, so the transaction may have committed.
        case open
        case committed
        /// The transaction was aborted and must have had no effect.
        case refused
    }

    package struct Transaction: Sendable {
        package let client: Int32
        package fileprivate(set) var outcome = Outcome.open
        package let invokedAt: Int64
        /// The completion time, which is meaningful only if the transaction has committed or aborted.
        package fileprivate(set) var returnedAt = Int64.max

        /// The index of the transaction's first operation in the history.
        fileprivate let firstOperation: Int32

        /// The first transaction that was invoked after this one completed.
        fileprivate(set) var successor = Int32.max
    }

    /// The stored form of an operation.
    ///
    /// A read stores the length of its list, or -1 if that is not a prefix of the longest list.
    enum Operation: Sendable {
        case append(value: Int64, key: Int32)
        case read(count: Int32, key: Int32)
    }

    /// A read that conflicts with the longest list read so far, because neither is a prefix of the other.
    struct Contradiction: Sendable {
        let operation: Int
        let list: [Int64]
    }

    /// The maximum total number of transactions, operations and list elements.
    package static let sizeLimit = 50_000_000

    /// The transactions, numbered in order of invocation.
    package private(set) var transactions: [Transaction] = []
    private(set) var operations: [Operation] = []

    /// For each appended value, the index of the operation that appended it.
    private(set) var appends: [ListValue: Int32] = [:]

    /// The longest list read from each key.
    private(set) var lists: [[Int64]] = []

    /// For each key, the first read that conflicts with earlier reads.
    private(set) var contradictions: [Int: Contradiction] = [:]

    private let sizeLimit: Int
    private var size = 0

    package init(sizeLimit: Int = Self.sizeLimit) {
        self.sizeLimit = sizeLimit
    }

    // MARK: Recording

    /// Records the invocation of a transaction and returns its number.
    ///
    /// Throws, without recording anything, if a value has already been appended or the history is full.
    package mutating func begin(
        _ operations: [ListOperation],
        client: Int,
        at time: Int64
    ) throws(TransactionHistoryError) -> Int {
        try self.reserve(1 + operations.count)
        let first = self.operations.count
        for (offset, operation) in operations.enumerated() {
            guard case .append(let value, let key) = operation else { continue }
            let append = ListValue(value, key: key)
            guard let former = self.appends.updateValue(Int32(first + offset), forKey: append) else { continue }
            self.appends[append] = former
            for case .append(let value, let key) in operations[..<offset] {
                self.appends[ListValue(value, key: key)] = nil
            }
            throw .repeatedAppend(append, firstAt: former < first ? self.invocation(of: Int(former)) : time)
        }
        let last = operations.map(\.key).max() ?? -1
        if last >= self.lists.count { self.lists += repeatElement([], count: last + 1 - self.lists.count) }
        self.size += 1 + operations.count
        self.operations += operations.map { operation in
            switch operation {
            case .append(let value, let key): .append(value: value, key: Int32(key))
            case .read(_, let key): .read(count: -1, key: Int32(key))
            }
        }
        self.transactions.append(
            Transaction(client: Int32(client), invokedAt: time, firstOperation: Int32(first))
        )
        return self.transactions.count - 1
    }

    /// Records that a pending transaction committed.
    ///
    /// `operations` are the invoked operations, with the lists that were read. Throws, without recording anything, if
    /// they differ from the invocation or the history is full.
    package mutating func commit(
        _ number: Int,
        _ operations: [ListOperation],
        at time: Int64
    ) throws(TransactionHistoryError) {
        let range = self.operations(of: number)
        guard operations.count == range.count else { throw .otherOperation(min(operations.count, range.count)) }
        var growth = 0
        for (index, operation) in zip(range, operations) {
            guard self.operations[index].isInvoked(by: operation) else {
                throw .otherOperation(index - range.lowerBound)
            }
            if case .read(let list?, let key) = operation { growth += max(0, list.count - self.lists[key].count) }
        }
        try self.reserve(growth)
        for (index, operation) in zip(range, operations) {
            guard case .read(let list?, let key) = operation else { continue }
            self.operations[index] = .read(count: self.note(list, of: key, by: index), key: Int32(key))
        }
        self.end(number, .committed, at: time)
    }

    /// Records that a pending transaction was aborted.
    package mutating func refuse(_ number: Int, at time: Int64) {
        self.end(number, .refused, at: time)
    }

    private mutating func end(_ number: Int, _ outcome: Outcome, at time: Int64) {
        precondition(self.transactions[number].outcome == .open, "a transaction must complete only once")
        self.transactions[number].outcome = outcome
        self.transactions[number].returnedAt = time
        self.transactions[number].successor = Int32(self.transactions.count)
    }

    private func reserve(_ count: Int) throws(TransactionHistoryError) {
        guard self.size + count <= self.sizeLimit else { throw .tooLarge(limit: self.sizeLimit) }
    }

    /// Records the result of a read.
    ///
    /// Returns the length of the list, or -1 if it contradicts an earlier read.
    private mutating func note(_ list: [Int64], of key: Int, by operation: Int) -> Int32 {
        let known = self.lists[key]
        if list.count <= known.count {
            if known.starts(with: list) { return Int32(list.count) }
        } else if list.starts(with: known) {
            self.size += list.count - known.count
            self.lists[key] = list
            return Int32(list.count)
        }
        if self.contradictions[key] == nil {
            self.contradictions[key] = Contradiction(operation: operation, list: list)
            self.size += list.count
        }
        return -1
    }

    // MARK: Queries

    /// Returns the indices of a transaction's operations.
    func operations(of number: Int) -> Range<Int> {
        let next = number + 1
        let end = next < self.transactions.count ? Int(self.transactions[next].firstOperation) : self.operations.count
        return Int(self.transactions[number].firstOperation)..<end
    }

    /// Returns the transaction to which an operation belongs.
    func transaction(of operation: Int) -> Int {
        self.transactions.partition { $0.firstOperation > operation } - 1
    }

    private func invocation(of operation: Int) -> Int64 {
        self.transactions[self.transaction(of: operation)].invokedAt
    }

    /// Returns a transaction's operations, with the lists that it read.
    package func transcript(of number: Int) -> [ListOperation] {
        self.operations(of: number).map { index in
            switch self.operations[index] {
            case .append(let value, let key): return .append(value, key: Int(key))
            case .read(let count, let key):
                let contradiction = self.contradictions[Int(key)].flatMap { $0.operation == index ? $0.list : nil }
                return .read(count < 0 ? contradiction : Array(self.lists[Int(key)].prefix(Int(count))), key: Int(key))
            }
        }
    }
}

/// An error in recording a history.
package enum TransactionHistoryError: Error, Hashable, Sendable {
    /// The value is not unique, because an append of it was already invoked at `firstAt`.
    case repeatedAppend(ListValue, firstAt: Int64)
    /// The operation at this index differs from the one that was invoked.
    case otherOperation(Int)
    case tooLarge(limit: Int)
}

extension TransactionHistory.Operation {
    fileprivate func isInvoked(by operation: ListOperation) -> Bool {
        switch (self, operation) {
        case (.append(let value, let key), .append(let other, let otherKey)): value == other && key == otherKey
        case (.read(_, let key), .read(_, let otherKey)): key == otherKey
        case (.append, .read), (.read, .append): false
        }
    }
}

extension RandomAccessCollection where Index == Int {
    /// Returns the first index whose element satisfies the predicate, by binary search.
    ///
    /// All later elements must satisfy it too.
    func partition(_ isPastBoundary: (Element) -> Bool) -> Int {
        var (low, high) = (self.startIndex, self.endIndex)
        while low < high {
            let middle = low + (high - low) / 2
            if isPastBoundary(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
