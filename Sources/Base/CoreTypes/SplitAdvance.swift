/// The progress of a streaming job in reading a split.
public enum SplitAdvance: Int, Hashable, Sendable {
    /// The external system has not yet reported anything about the split.
    case unanswered
    /// The split has records, and the reader has not yet reached its end.
    case reading
    /// The reader has reached the end of the split at least once, and now receives records as they are written.
    case caughtUp
}
