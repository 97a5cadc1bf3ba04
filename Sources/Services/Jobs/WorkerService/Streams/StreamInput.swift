internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobsCore

/// The input of a source subtask, which supplies either file blocks or stream messages.
///
/// Isolation: one worker thread.
protocol StreamInput: AnyObject {
    /// Adds splits to this input and registers them with the stage.
    func add(_ splits: [AssignedSplit], to stage: any SourceStage) throws(EngineError)

    /// Whether the first event times of some added splits are still being fetched, so that no watermark is known.
    var isAdding: Bool { get }

    /// Continues to add the splits whose first event times were being fetched.
    func resumeAdding(to stage: any SourceStage) throws(EngineError)

    /// Returns the largest timestamp seen in the slowest unfinished split, or nil if there is no such split.
    func latest(_ clock: WatermarkTracker) -> Int64?

    /// Passes the next block to the stage.
    func poll(_ stage: any SourceStage) throws(EngineError) -> InputPoll

    /// Records that the stage has finished the current block.
    func endBlock(_ stage: any SourceStage)

    /// Returns the number of bytes read since the previous call.
    func takeBytes() -> Int64

    /// Marks splits as idle if they have received no records for `idleAfter` milliseconds.
    func findIdle(_ stage: any SourceStage, now: Int64, idleAfter: Int64)

    /// Pauses the splits that are more than `limit` ahead of `least`, the minimum event time of all splits, and resumes
    /// the others.
    func align(_ stage: any SourceStage, least: Int64, limit: Int64) throws(EngineError)

    /// The number of splits that are paused for alignment.
    var heldCount: Int { get }

    /// The number of available records that have not been read yet, or nil if it is unknown.
    var lagRecords: Int64? { get }

    /// The splits that have been read to the end and have received no recent records.
    var silent: SilentSplits { get }

    /// The number of milliseconds since the last record for which the source has confirmed that no record followed.
    var quietMilliseconds: Int64 { get }

    /// Whether the source has an empty or missing file, for which there is no split yet.
    var expectsSplit: Bool { get }

    /// Whether the source may have a new partition that no subtask reads yet.
    var awaitsPartition: Bool { get }

    /// Whether the records were written in transactions, which become visible in one split after another.
    var hasTransactions: Bool { get }

    /// Returns the lowest event time of the splits that may have unread records, or nil if there are none.
    func unreadTime(_ clock: WatermarkTracker) -> Int64?

    /// Returns what is known at a barrier about the input that follows it; `isFinal` is whether the stream then stops.
    func frontier(_ clock: WatermarkTracker, isFinal: Bool) -> InputFrontier

    /// Returns the least position of the unread records that were stored when the run started.
    func storedFrontier(_ clock: WatermarkTracker) -> MergePosition

    /// A summary of the splits' read progress.
    var advances: SplitAdvances { get }

    /// Returns the position of each split, which may be in the middle of the stage's current block.
    func progress(_ stage: any SourceStage) -> [SplitProgress]

    /// Returns the time up to which all records have been processed, if the input has evidence of one.
    ///
    /// It is called between blocks. `now` is a time of the monotonic clock that has already passed.
    func coveredTime(now: Int64) -> Int64?

    /// Reports the positions of a completed checkpoint to the source, for external monitoring.
    func publish(_ progress: [SplitProgress])

    /// Whether the stage has processed only a part of a source transaction, so that no results may be published.
    var isInTransaction: Bool { get }

    /// Whether the input starts with a snapshot that has not been read yet, whose records may be in any order.
    var isInSnapshot: Bool { get }

    /// Reports the positions of the oldest retained checkpoint, by split name.
    func release(before positions: [String: Int64])

    /// Omits finished splits from later checkpoints, and removes them once they no longer hold back event time.
    func forget(_ names: Set<String>)

    /// The number of the stage's splits that have been removed and not used again.
    var vacantCount: Int { get }

    /// A human-readable description of a current read problem, or nil if there is none.
    var warning: String? { get }
    /// Prepares to read only the unterminated last lines of followed files, and returns whether any are left.
    func finishLines() throws(EngineError) -> Bool

    func close()
}

extension StreamInput {
    var isAdding: Bool { false }
    func finishLines() -> Bool { false }
    func resumeAdding(to stage: any SourceStage) throws(EngineError) {}
    var silent: SilentSplits { SilentSplits() }
    var quietMilliseconds: Int64 { .max }
    var expectsSplit: Bool { false }
    var awaitsPartition: Bool { false }
    var hasTransactions: Bool { false }
    func unreadTime(_ clock: WatermarkTracker) -> Int64? { self.latest(clock) }
    func frontier(_ clock: WatermarkTracker, isFinal: Bool) -> InputFrontier {
        InputFrontier(unreadTime: self.isAdding ? .min : self.unreadTime(clock) ?? .max)
    }
    var isInTransaction: Bool { false }
    var isInSnapshot: Bool { false }
    func release(before positions: [String: Int64]) {}
    func forget(_ names: Set<String>) {}
    var vacantCount: Int { 0 }
}

enum InputPoll {
    /// A block was passed to the stage.
    case block
    /// A split ended or other work completed without a block.
    ///
    /// The caller should poll again.
    case progressed
    /// No data is available now.
    case nothing
    /// The next block is being fetched, and other inputs must not overtake it.
    case fetching
    /// Every split has been read to its end.
    case finished
}
