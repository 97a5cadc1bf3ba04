internal import ConnectorKit
internal import CoreTypes

/// A state machine that tracks how far a partition has been read and whether its log is still the same log.
///
/// An offset does not identify a log. If a topic was deleted and recreated, or a new leader lacks the end of the log,
/// different records precede the offset and would silently be skipped. Whenever a log is in doubt, reading therefore
/// starts one record earlier, and the last record read must still be there with the same timestamp.
///
/// Source: docs/decisions/0048-a-replaced-kafka-topic-is-detected-by-the-last-record-read.md
struct PartitionProgress {
    /// The action to take for a received record or event.
    enum Outcome: Hashable {
        /// Deliver the record, which is the next message.
        case take
        /// Deliver the record, which is the first one received.
        case takeFirst
        /// Ignore the input, which is a duplicate or carries no information.
        case skip
        /// Restart reading from ``start``.
        case restart
        /// The log is not the one that was read before.
        case foreign
    }

    /// The evidence that the log must provide before reading continues.
    private enum Proof: Hashable {
        case none
        /// The log must contain the last record that was read.
        case record
        /// The log lacks that record, so it must start after it.
        case beginning
    }

    /// The time for which a log may be shorter than the position already read, because a new leader learns its end
    /// offset from its followers.
    static let shortnessTimeout = Duration.seconds(10)

    let partition: TopicPartition

    /// The position of the next message, which is initially the start position.
    private(set) var next: Int64

    /// Whether there is currently nothing more to read.
    private(set) var isAtEnd = false
    private(set) var advance = SplitAdvance.unanswered

    /// The timestamp of the record before ``next``, or nil if it is unknown.
    private var recordTime: Int64?
    private var proof = Proof.none

    /// Whether the log ends before the position, as a new leader may briefly report.
    private(set) var isShort = false

    /// Creates the progress of a partition.
    ///
    /// If the timestamp of the last record read is known, the log starts out in doubt.
    init(_ partition: TopicPartition, next: Int64, recordTime: Int64?) {
        self.partition = partition
        self.next = next
        self.recordTime = recordTime
        _ = self.doubt()
    }

    /// The position to read from, or nil for the first available record.
    var start: Int64? {
        switch self.proof {
        case .none: self.next
        case .record: self.next - 1
        case .beginning: nil
        }
    }

    /// Whether the log has not yet been verified to be the one that was read.
    var isInDoubt: Bool { self.proof != .none }

    /// The error for a log that is not the one that was read.
    var foreignLog: ConnectorError {
        let message =
            "cannot read \(self.partition.name) at position \(self.next): the preceding record is not the last one "
            + "that was read, so the topic was recreated or truncated; start the job without its checkpoints, "
            + "with :from 'earliest or 'latest"
        return ConnectorError(.external, retry: .never, message)
    }

    /// Marks the log as in doubt after an event that may have replaced it.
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
        self.next = position + 1
        self.recordTime = time
        self.isAtEnd = false
        guard self.advance == .unanswered else { return .take }
        self.advance = .reading
        return .takeFirst
    }

    /// Handles the end of the log at a position.
    mutating func reachEnd(at position: Int64) -> Outcome {
        if self.proof == .beginning { return self.begin(at: position) }
        if self.proof == .record, position < self.next {
            self.isShort = true
            return .skip
        }
        self.proof = .none
        self.isAtEnd = true
        self.advance = .caughtUp
        return .skip
    }

    /// Handles an offset that is out of range.
    ///
    /// Returns `restart` if the offset may have been that of the record to verify, and `foreign` otherwise.
    mutating func handleOutOfRange() -> Outcome {
        guard self.proof == .record else { return .foreign }
        self.proof = .beginning
        return .restart
    }

    /// Handles the first position of a log that lacks the last record read.
    private mutating func begin(at position: Int64) -> Outcome {
        // The log has earlier records, so it ends before the position already read.
        guard position >= self.next else { return .foreign }
        self.proof = .none
        return .restart
    }
}
