internal import CoreTypes
internal import JobsCore
internal import Platform
internal import Telemetry
internal import WorkerService

/// The trace spans of one run of a stream, which cover its subtasks and each checkpoint up to the delivery of its
/// output.
///
/// Isolation: the stream's lock.
struct StreamSpans {
    private var stream: OpenSpan?
    private var subtasks: [StreamSubtaskID: OpenSpan] = [:]
    private var checkpoints: [Int64: Checkpoint] = [:]

    private var sampler: CheckpointSampler = CheckpointSampler()

    private struct Checkpoint {
        let whole: OpenSpan

        /// The span of the checkpoint's current step.
        var step: OpenSpan
    }

    /// Starts the stream's span.
    ///
    /// Without a parent, no spans are recorded.
    init(_ stream: String = "", under parent: SpanParent? = nil) {
        self.stream = parent?.begin("stream \(stream)")
    }

    // MARK: Subtasks

    mutating func begin(_ subtasks: [StreamSubtaskID]) {
        guard let stream else { return }
        for subtask in subtasks {
            let stage =
                switch subtask.stage {
                case .source: "read"
                case .keyed(let number): "process \(number + 1),"
                case .window: "window"
                }
            self.subtasks[subtask] = stream.begin("\(stage) \(subtask.index)")
        }
    }

    mutating func end(_ subtask: StreamSubtaskID, failure: String? = nil) {
        self.subtasks.removeValue(forKey: subtask)?.end(failure: failure)
    }

    // MARK: Checkpoints

    mutating func begin(checkpoint number: Int64) {
        guard self.sampler.admits(now: SystemMonotonicClock().milliseconds),
            let whole = self.stream?.begin("checkpoint \(number)")
        else { return }
        self.checkpoints[number] = Checkpoint(whole: whole, step: whole.begin("gather state"))
    }

    /// Ends the checkpoint's current step and starts the next.
    mutating func go(_ step: String, checkpoint number: Int64) {
        guard let checkpoint = self.checkpoints[number] else { return }
        checkpoint.step.end()
        self.checkpoints[number]?.step = checkpoint.whole.begin(step)
    }

    /// Returns the parent span for the delivery of a checkpoint's output, which may outlast the checkpoint.
    func parent(checkpoint number: Int64) -> OpenSpan? { self.checkpoints[number]?.whole }

    mutating func end(checkpoint number: Int64, bytes: Int64? = nil, failure: String? = nil) {
        guard let checkpoint = self.checkpoints.removeValue(forKey: number) else {
            if failure != nil { self.stream?.begin("checkpoint \(number)").end(failure: failure) }
            return
        }
        checkpoint.step.end(failure: failure)
        if let bytes { checkpoint.whole["weir.bytes"] = .number(bytes) }
        checkpoint.whole.end(failure: failure)
    }

    // MARK: End

    /// Ends the stream's span and all other spans that are still open.
    mutating func end(_ summary: JobSummary) {
        for subtask in self.subtasks.keys { self.end(subtask, failure: "the stream ended before the subtask finished") }
        for number in self.checkpoints.keys {
            self.end(checkpoint: number, failure: "the stream ended before the checkpoint completed")
        }
        self.stream?.end(summary)
        self.stream = nil
    }
}
