/// A Raft term, which is a logical clock that only increases.
///
/// Term 0 precedes the first election.
public struct Term: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    public let rawValue: UInt64

    public init(rawValue: UInt64) {
        self.rawValue = rawValue
    }

    public static let zero = Term(rawValue: 0)

    public static func < (left: Term, right: Term) -> Bool {
        left.rawValue < right.rawValue
    }

    public func next() -> Term {
        Term(rawValue: self.rawValue + 1)
    }

    public var description: String { String(self.rawValue) }
}

/// The index of an entry in a Raft log, starting at 1.
///
/// Index 0 denotes an empty log.
public struct LogIndex: RawRepresentable, Hashable, Comparable, Strideable, Sendable, CustomStringConvertible {
    public let rawValue: UInt64

    public init(rawValue: UInt64) {
        self.rawValue = rawValue
    }

    public static let zero = LogIndex(rawValue: 0)

    public static func < (left: LogIndex, right: LogIndex) -> Bool {
        left.rawValue < right.rawValue
    }

    public func next() -> LogIndex {
        LogIndex(rawValue: self.rawValue + 1)
    }

    /// Returns the previous index, or 0 if this index is 0.
    public func previous() -> LogIndex {
        LogIndex(rawValue: self.rawValue == 0 ? 0 : self.rawValue - 1)
    }

    public func distance(to other: LogIndex) -> Int {
        Int(other.rawValue) - Int(self.rawValue)
    }

    public func advanced(by count: Int) -> LogIndex {
        LogIndex(rawValue: UInt64(Int(self.rawValue) + count))
    }

    public var description: String { String(self.rawValue) }
}

/// The term and index of a log entry, which identify the entry and all entries before it (Raft §5.3, log matching).
///
/// Positions are ordered by term and then by index, as in the up-to-date rule of §5.4.1.
public struct LogPosition: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let term: Term
    public let index: LogIndex

    public init(term: Term, index: LogIndex) {
        self.term = term
        self.index = index
    }

    /// The position before the first entry.
    public static let zero = LogPosition(term: .zero, index: .zero)

    public static func < (left: LogPosition, right: LogPosition) -> Bool {
        left.term == right.term ? left.index < right.index : left.term < right.term
    }

    public var description: String { "\(self.term).\(self.index)" }
}

/// The identity of one replica of a Raft group: a node and its incarnation.
///
/// A node that lost its disk rejoins with the next incarnation, as a different replica, because it has lost the record
/// of its earlier votes and acknowledgements.
public struct ReplicaID: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let node: UInt32
    public let incarnation: UInt32

    public init(node: UInt32, incarnation: UInt32 = 0) {
        self.node = node
        self.incarnation = incarnation
    }

    public static func < (left: ReplicaID, right: ReplicaID) -> Bool {
        left.node == right.node ? left.incarnation < right.incarnation : left.node < right.node
    }

    /// Returns the identity with which this node rejoins after losing its stored state.
    public func nextIncarnation() -> ReplicaID {
        ReplicaID(node: self.node, incarnation: self.incarnation + 1)
    }

    public var description: String {
        self.incarnation == 0 ? "\(self.node)" : "\(self.node)/\(self.incarnation)"
    }
}
