/// The identifier of one submission of a job.
///
/// It is unique in a cluster and never reused.
public struct JobID: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    public let rawValue: String

    public init(rawValue: String) {
        self.rawValue = rawValue
    }

    public var description: String { self.rawValue }
}

/// The identifier of one logical step of a job.
///
/// It is stable across submissions of the same program.
public struct OperatorID: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    public let rawValue: String

    public init(rawValue: String) {
        self.rawValue = rawValue
    }

    public var description: String { self.rawValue }
}

/// The index of a stage in a job graph, starting at 0 in topological order.
///
/// A stage consists of the operators that are fused between two shuffles.
public struct StageIndex: RawRepresentable, Hashable, Comparable, Sendable {
    public let rawValue: Int

    public init(rawValue: Int) {
        self.rawValue = rawValue
    }

    public static func < (left: StageIndex, right: StageIndex) -> Bool {
        left.rawValue < right.rawValue
    }
}

/// The number of an attempt to run a subtask, starting at 1.
public struct AttemptNumber: RawRepresentable, Hashable, Comparable, Sendable {
    public let rawValue: Int

    public init(rawValue: Int) {
        self.rawValue = rawValue
    }

    public static let first = AttemptNumber(rawValue: 1)

    public static func < (left: AttemptNumber, right: AttemptNumber) -> Bool {
        left.rawValue < right.rawValue
    }

    public func next() -> AttemptNumber {
        AttemptNumber(rawValue: self.rawValue + 1)
    }
}

/// One parallel instance of a stage.
public struct SubtaskID: Hashable, Sendable {
    public let stage: StageIndex
    public let index: Int

    public init(stage: StageIndex, index: Int) {
        self.stage = stage
        self.index = index
    }
}

/// The identifier of a split, which is a part of a source that is read as a unit.
///
/// Splits are numbered from 0 in enumeration order.
public struct SplitID: RawRepresentable, Hashable, Comparable, Sendable {
    public let rawValue: Int

    public init(rawValue: Int) {
        self.rawValue = rawValue
    }

    public static func < (left: SplitID, right: SplitID) -> Bool {
        left.rawValue < right.rawValue
    }
}
