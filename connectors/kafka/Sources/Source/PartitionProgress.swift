internal import ConnectorKit
internal import CoreTypes

/// A state machine that tracks a partition's read position and detects whether its log has been replaced.
///
/// An offset does not identify a log. If a topic was deleted and recreated, or a new leader lacks the end of the log,
/// different records precede the offset and would silently be skipped. Whenever the log may have been replaced, the
/// reader therefore rewinds by one record, and checks that the last record read is still there with the same timestamp.
///
/// Source: docs/decisions/0048-a-replaced-kafka-topic-is-detected-by-the-last-record-read.md
struct PartitionProgress {
    /// The action to take for a received record or event.
    enum Outcome: Hashable {
        /// Deliver the record as the next message.
        case take
        /// Deliver the record, which is the first one received from the partition.
        case takeFirst
        /// Ignore the input, which is a duplicate or carries no information.
        case skip
        /// Restart reading from ``start``.
        case restart
        /// The partition's log has been replaced since it was last read.
        case foreign
    }

    /// The check that the partition's log must pass before reading continues.
    private enum Proof: Hashable {
        case none
        /// The log must contain the last record that was read.
        case record
        /// The log no longer contains the last record read, so its first offset must be after that record.
        case beginning
    }

    /// How long a partition's end offset may remain below the current read position.
    ///
    /// This can happen temporarily, because a new leader learns its end offset from its followers.
    static let shortnessTimeout = Duration.seconds(10)

    let partition: TopicPartition

    /// The position of the next message, which is initially the start position.
    private(set) var next: Int64

    /// The number of offsets, starting at ``next``, that hold only transaction markers or aborted records.
    private(set) var gap: Int64

    /// Whether the broker has delivered everything up to the last stable offset.
    private(set) var isAtEnd = false
    private(set) var advance = SplitAdvance.unanswered

    /// The timestamp of the record before ``next``, or nil if it is unknown.
    private var recordTime: Int64?
    private var proof = Proof.none

    /// Whether the partition's end offset is below the read position, as a new leader may briefly report.
    private(set) var isShort = false

    /// Creates the read state of a partition.
    ///
    /// If the timestamp of the last record read is known, the log is verified before reading continues.
    init(_ partition: TopicPartition, next: Int64, recordTime: Int64?, gap: Int64 = 0) {
        self.gap = gap
        self.partition = partition
        self.next = next
        self.recordTime = recordTime
        _ = self.doubt()
    }

    /// The position to read from, or nil for the first available record.
    var start: Int64? {
        switch self.proof {
        case .none: self.next + self.gap
        case .record: self.next - 1
        case .beginning: nil
        }
    }

    /// Whether the partition's log may have been replaced and has not yet been verified.
    var isInDoubt: Bool { self.proof != .none }

    /// The error to report if the partition's log has been replaced.
    var foreignLog: ConnectorError {
        let message =
            "cannot read \(self.partition.name) at position \(self.next): the preceding record differs from the last "
            + "record that was read, which means that the topic was recreated or truncated; start the job without "
            + "its checkpoints, with :from 'earliest or 'latest"
        return ConnectorError(.external, retry: .never, message).with(.lostInput)
    }

    /// Marks the partition's log for verification after an event that may have replaced it.
    ///
    /// Returns whether reading must restart from ``start``.
    mutating func doubt() -> Bool {
        guard self.proof == .none, self.recordTime != nil, self.next > 0 else { return false }
        self.proof = .record
        return true
    }

    /// Cancels the verification, so that reading continues from the current position.
    mutating func trust() { self.proof = .none }

    mutating func take(position: Int64, time: Int64?) -> Outcome {
        switch self.proof {
        case .none: break
        case .record where position < self.next - 1: return .skip
        case .record:
            self.proof = .none
            self.isShort = false
            if position == self.next - 1 { return time == self.recordTime ? .skip : .foreign }
        // The log no longer has that record, for example after compaction, so it cannot be verified.
        case .beginning: return self.begin(at: position)
        }
        // Records that were fetched before a pause may be delivered again.
        guard position >= self.next else { return .skip }
        (self.next, self.gap) = (position + 1, 0)
        self.recordTime = time
        self.isAtEnd = false
        guard self.advance == .unanswered else { return .take }
        self.advance = .reading
        return .takeFirst
    }

    /// Handles an end-of-partition event at the given offset.
    mutating func reachEnd(at position: Int64) -> Outcome {
        if self.proof == .beginning { return self.begin(at: position) }
        if self.proof == .record, position < self.next {
            self.isShort = true
            return .skip
        }
        self.proof = .none
        self.gap = max(0, position - self.next)
        self.isAtEnd = true
        self.advance = .caughtUp
        return .skip
    }

    /// Handles an offset-out-of-range error.
    ///
    /// Returns `restart` if the error occurred while rereading the last record for verification, and `foreign`
    /// otherwise.
    mutating func handleOutOfRange() -> Outcome {
        guard self.proof == .record else { return .foreign }
        self.proof = .beginning
        return .restart
    }

    /// Handles the first available offset of a log that no longer contains the last record read.
    private mutating func begin(at position: Int64) -> Outcome {
        // A log that starts before the read position but lacks the last record read must have been replaced.
        guard position >= self.next else { return .foreign }
        self.proof = .none
        return .restart
    }
}

extension PartitionProgress {
    /// Returns the error for the deletion of the partition's topic, or nil if no offset is known to be unread.
    func loss(ifDeletedAt end: Int64?) -> ConnectorError? {
        guard let end, !self.isAtEnd, self.next + self.gap < end else { return nil }
        let message =
            "cannot read \(self.partition.name) from offset \(self.next) to \(end): the topic was deleted or is no "
            + "longer accessible; restore the access, or resume the stream to continue without these records"
        return ConnectorError(.external, retry: .never, message).with(.lostInput)
    }
}
