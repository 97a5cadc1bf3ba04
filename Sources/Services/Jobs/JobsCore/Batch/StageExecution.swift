/// The state of one stage of a running job.
struct StageExecution: Sendable {
    let shape: StageShape

    /// The indices of the stage's subtasks in the coordinator's list.
    let positions: Range<Int>

    /// Whether the subtasks store their output for later stages.
    let storesOutput: Bool

    /// Whether the stage has one reader, which reads the splits in enumeration order and stores a single output.
    let isSequential: Bool

    /// The splits of the stage.
    ///
    /// The pool is empty if the stage reads no splits.
    var splits = SplitPool([], order: .enumeration)

    /// Whether the subtasks have been started since the job's start or its last full restart.
    var hasStarted = false

    /// The total size of the splits whose output has been stored so far, and the total time spent processing them.
    var stored = (weightBytes: Int64(0), milliseconds: Int64(0))

    /// The number of subtasks that have finished, and the total time that they took.
    ///
    /// Readers are not counted.
    var finished = (count: Int64(0), milliseconds: Int64(0))

    /// Whether the stage's shuffle outputs are identified by the splits that they cover, so that any reader can
    /// recompute them.
    var storesSplits: Bool { self.storesOutput && self.shape.readsSplits }
}
