/// The settings of a batch job's coordinator.
package struct CoordinationConfiguration: Hashable, Sendable {
    /// The maximum number of restarts after failures.
    ///
    /// It must not be negative.
    ///
    /// The default is 0, so that a local run reports an error immediately. A failure with the cause `userError` or
    /// `permanent` never restarts a job.
    package var restartLimit = 0

    /// The number of worker crashes on the same split or subtask after which the job fails.
    ///
    /// It must be positive.
    ///
    /// The limit exists because a record that crashes one process also crashes the next.
    package var lossLimit = 3

    /// The maximum total size of a group of splits that are assigned together.
    ///
    /// It must be positive.
    ///
    /// With grouping, thousands of small files need only a few requests. A large split forms its own group.
    package var groupWeightBytes: Int64 = 8 << 20

    /// The maximum number of splits in a group.
    ///
    /// It must be positive.
    package var groupCountLimit = 64

    package var splitOrder = SplitOrder.largestFirst

    /// Whether a stage with a single reader processes its splits in enumeration order and stores them as a single
    /// output.
    package var keepsOrderOfSingleReaders = false

    package var shuffle = Shuffle.pipelined

    /// Whether the stages that store output are deterministic and have no side effects.
    ///
    /// If not, all subtasks restart when one fails, even with a stored shuffle.
    package var isRepeatable = true

    /// The number of worker processes that run the job.
    package var workerCount = 1

    /// The number of input bytes after which a reader stores its shuffle output.
    ///
    /// It also stores its output after `outputMilliseconds`. These limits bound the work that is lost if a reader
    /// fails.
    package var outputWeightBytes: Int64 = 1 << 30
    package var outputMilliseconds: Int64 = 20_000

    /// The straggler threshold.
    ///
    /// A reader is a straggler if it takes longer than this multiple of the usual time, plus `slowMilliseconds`.
    package var slowFactor: Int64 = 2
    package var slowMilliseconds: Int64 = 3_000

    package init() {}

    /// The method by which records are transferred from a stage to its consumers.
    package enum Shuffle: String, Hashable, Sendable {
        /// Records are sent as they are produced.
        ///
        /// All stages run concurrently and restart together.
        case pipelined
        /// Records are stored on the producing worker and sent once all producers have finished.
        ///
        /// Only lost outputs are recomputed.
        case stored
    }

    /// The order in which splits are assigned.
    package enum SplitOrder: String, Hashable, Sendable {
        /// The largest splits first, so that the subtasks finish at about the same time.
        case largestFirst
        /// The order in which the source listed the splits.
        case enumeration
    }
}
