import CoreTypes

@testable import Linearizability

/// A store of lists that executes transactions serially, unless it has a planted bug.
struct ListStore {
    /// A bug that a store can have.
    enum Bug: CaseIterable, Sendable {
        /// A read returns a value that was never appended.
        case inventsValues
        /// An append is executed twice.
        case repeatsAppends
        /// An append is acknowledged and forgotten.
        case forgetsAppends
        /// The appends of a refused transaction remain.
        case keepsRefused
        /// A read returns the last values in a different order.
        case reordersCopies
        /// Transactions do not see their own appends.
        case hidesOwnAppends
        /// Each operation happens at its own time.
        case locksNothing
        /// Each read sees the data committed at its own time, and appends are applied together at the end.
        case readsCommitted
        /// Reads see a snapshot from the start of the transaction, and only transactions that append to the same keys
        /// conflict.
        case readsSnapshots
        /// Read-only transactions are served from a lagging copy.
        case readsOldCopies
        /// An append is inserted before earlier appends that have not been read yet.
        case insertsAppends

        /// The anomalies that this bug must eventually cause.
        var terms: [String] {
            switch self {
            case .inventsValues: ["garbage read"]
            case .repeatsAppends: ["duplicate append"]
            case .forgetsAppends: ["lost append"]
            case .keepsRefused: ["aborted read (G1a)", "dirty update"]
            case .reordersCopies: ["incompatible order"]
            case .hidesOwnAppends: ["internal inconsistency"]
            case .locksNothing:
                ["write cycle (G0)", "intermediate read (G1b)", "circular information flow (G1c)"]
            case .readsCommitted: ["single anti-dependency (G-single)"]
            case .readsSnapshots: ["anti-dependency cycle (G2)"]
            case .readsOldCopies: ["single anti-dependency (G-single-realtime)"]
            case .insertsAppends: ["write cycle (G0-realtime)"]
            }
        }

        /// Whether a transaction must use each key only once, because it would otherwise see an internal inconsistency.
        var usesKeysOnce: Bool { self == .readsCommitted || self == .readsSnapshots }
    }

    /// A transaction in progress.
    struct Session {
        let asked: [ListOperation]
        /// The state of the store when the transaction started.
        let snapshot: [[Int64]]
        var isRefused: Bool
        /// The operations performed so far, with the values that they read.
        var done: [ListOperation] = []
    }

    private static let lag = 4
    private static let mistakePercent = 20

    private let bug: Bug?
    private var random: SplitMix64
    private(set) var lists: [[Int64]]

    /// The length of the prefix that has been read, by key.
    private var readCounts: [Int]

    /// The lists after each of the last transactions.
    private var copies: [[[Int64]]] = []

    init(seed: UInt64, keyCount: Int, bug: Bug?) {
        self.bug = bug
        self.random = SplitMix64(seed: seed)
        self.lists = Array(repeating: [], count: keyCount)
        self.readCounts = Array(repeating: 0, count: keyCount)
    }

    /// Advances a transaction, and returns whether it has ended.
    mutating func step(_ session: inout Session) -> Bool {
        if session.isRefused {
            if self.bug == .keepsRefused { _ = session.asked.map { self.perform($0) } }
            return true
        }
        switch self.bug {
        case .locksNothing:
            session.done.append(self.perform(session.asked[session.done.count]))
            return session.done.count == session.asked.count
        case .readsCommitted:
            let next = session.asked[session.done.count]
            session.done.append(next.isRead ? self.perform(next) : next)
            guard session.done.count == session.asked.count else { return false }
            for append in session.asked where !append.isRead { _ = self.perform(append) }
        case .readsSnapshots:
            let appends = session.asked.filter { !$0.isRead }
            session.isRefused = appends.contains { session.snapshot[$0.key] != self.lists[$0.key] }
            guard !session.isRefused else { return true }
            session.done = session.asked.map { $0.isRead ? .read(session.snapshot[$0.key], key: $0.key) : $0 }
            for append in appends { _ = self.perform(append) }
        case .readsOldCopies where session.asked.allSatisfy(\.isRead) && !self.copies.isEmpty:
            let copy = self.copies[self.random.next(in: 0..<self.copies.count)]
            session.done = session.asked.map { .read(copy[$0.key], key: $0.key) }
        case .hidesOwnAppends:
            let before = self.lists
            session.done = session.asked.map { self.perform($0) }
                .map { $0.isRead ? .read(before[$0.key], key: $0.key) : $0 }
        default:
            session.done = session.asked.map { self.perform($0) }
        }
        self.copies = self.copies.suffix(Self.lag - 1) + [self.lists]
        return true
    }

    private mutating func perform(_ operation: ListOperation) -> ListOperation {
        let isWrong = self.random.chance(percent: Self.mistakePercent)
        let key = operation.key
        guard case .append(let value, _) = operation else {
            var list = self.lists[key]
            self.readCounts[key] = list.count
            if self.bug == .inventsValues, isWrong { list.append(-1) }
            if self.bug == .reordersCopies, isWrong, list.count > 1 { list.swapAt(list.count - 1, list.count - 2) }
            return .read(list, key: key)
        }
        switch self.bug {
        case .forgetsAppends where isWrong: break
        case .repeatsAppends where isWrong: self.lists[key] += [value, value]
        case .insertsAppends: self.lists[key].insert(value, at: self.readCounts[key])
        default: self.lists[key].append(value)
        }
        return operation
    }
}

extension ListOperation {
    var isRead: Bool { if case .read = self { true } else { false } }
}
