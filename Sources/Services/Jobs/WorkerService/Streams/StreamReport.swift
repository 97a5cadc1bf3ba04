package import ConnectorKit
package import CoreTypes
package import Engine
package import JobsCore

/// The identifier of a subtask within a stream.
package struct StreamSubtaskID: Hashable, Sendable {
    package enum Stage: Hashable, Sendable {
        case source
        /// Any stage other than the final ``window`` stage, numbered from 0.
        case keyed(Int)
        /// The last stage, if it is a window stage.
        case window
    }

    package let stage: Stage
    package let index: Int

    package init(_ stage: Stage, _ index: Int) {
        self.stage = stage
        self.index = index
    }

    /// Returns the position of the subtask's stage in the stream.
    ///
    /// The source stage has position 0.
    package func position(in stream: CompiledStream) -> Int {
        switch self.stage {
        case .source: 0
        case .keyed(let number): number + 1
        case .window: stream.stageCount
        }
    }
}

extension CompiledStream {
    /// Returns the identifier of the downstream stage with the given index.
    ///
    /// Index 0 is the first stage after the source.
    func subtaskStage(_ stage: Int) -> StreamSubtaskID.Stage {
        stage + 1 == self.stageCount && self.windows != nil ? .window : .keyed(stage)
    }

    /// Returns the subtasks of all stages whose indices are in `numbers`.
    package func subtasks(_ numbers: Range<Int>) -> [StreamSubtaskID] {
        let stages = [.source] + (0..<self.stageCount).map { self.subtaskStage($0) }
        return numbers.flatMap { number in stages.map { StreamSubtaskID($0, number) } }
    }

    /// The maximum size of a batch from another process.
    ///
    /// A large record forms a batch of its own.
    var batchBytesLimit: Int { 2 * max(CompiledJob.batchBytes, self.recordBytesLimit) }
}

/// A subtask's snapshot for a checkpoint.
package struct SubtaskSnapshot: Sendable {
    package enum Content: Sendable {
        case source([SplitProgress])
        /// The window state or keyed state.
        ///
        /// It is not modified until the subtask is notified of the checkpoint's outcome.
        case state(StageSnapshot)
    }

    package let content: Content

    /// The outputs that the subtask's writers closed for this checkpoint.
    package let outputs: [WrittenOutput]

    /// The elements that were in flight to the subtask, if the checkpoint is unaligned.
    package let inFlight: InFlightElements?

    /// The input that a source subtask has yet to read.
    package let frontier: InputFrontier

    package init(
        content: Content,
        outputs: [WrittenOutput],
        inFlight: InFlightElements? = nil,
        frontier: InputFrontier = InputFrontier()
    ) {
        self.frontier = frontier
        self.content = content
        self.outputs = outputs
        self.inFlight = inFlight
    }
}

/// The in-flight elements that an unaligned checkpoint barrier overtook on their way to a subtask.
package struct InFlightElements: Sendable {
    package let content: EncodedState

    /// The watermark after all of the elements are processed.
    package let watermark: Int64

    /// Encodes the elements, or returns nil if there are none.
    init?(_ elements: ChannelElements) {
        guard !elements.chunks.isEmpty else { return nil }
        self.init(EncodedState(elements.chunks), watermark: elements.watermark)
    }

    init(_ content: EncodedState, watermark: Int64) {
        self.content = content
        self.watermark = watermark
    }
}

/// The final results of a subtask that has finished.
package struct SubtaskRemainder: Sendable {
    /// The outputs written since the subtask's last checkpoint.
    package let outputs: [WrittenOutput]
    package let rejected: [RejectedRecord]

    /// The final positions of a source subtask.
    package let splits: [SplitProgress]
}

/// An output that a writer has closed.
///
/// It becomes visible when its checkpoint is stored.
package struct WrittenOutput: Hashable, Sendable {
    package enum Sink: Hashable, Sendable {
        case output
        case alerts
        case late
        case deadLetters
        /// A side output, identified by its name in the program.
        case side(String)

        /// The name of the sink in checkpoints.
        package var rawValue: String {
            switch self {
            case .output: "output"
            case .alerts: "alerts"
            case .late: "late"
            case .deadLetters: "dead-letters"
            case .side(let name): "side-\(name)"
            }
        }

        /// Returns the name in the program of the sink that has the given name in checkpoints.
        package static func title(of rawValue: String) -> String {
            if case .side(let name) = Self(rawValue: rawValue) { name } else { rawValue }
        }

        /// Creates a sink from its name in checkpoints, or returns nil if the name is unknown.
        init?(rawValue: String) {
            switch rawValue {
            case "output": self = .output
            case "alerts": self = .alerts
            case "late": self = .late
            case "dead-letters": self = .deadLetters
            default:
                guard rawValue.hasPrefix("side-") else { return nil }
                self = .side(String(rawValue.dropFirst("side-".count)))
            }
        }
    }

    package let sink: Sink

    /// The number of the writer within the sink.
    ///
    /// Several stages may write to the same sink.
    package let subtask: Int

    /// The token with which the sink locates the output.
    package let token: String

    package init(sink: Sink, subtask: Int, token: String) {
        self.sink = sink
        self.subtask = subtask
        self.token = token
    }
}

/// The receiver of events from the subtasks of a stream.
///
/// The methods are called from any worker thread and return immediately.
package protocol StreamReport: AnyObject, Sendable {
    /// Reports a subtask's snapshot for a checkpoint.
    ///
    /// Everything that the subtask wrote earlier has been delivered.
    func snapshot(_ snapshot: SubtaskSnapshot, of subtask: StreamSubtaskID, checkpoint: Int64)

    /// Reports that a subtask has finished.
    func finished(_ subtask: StreamSubtaskID, _ remainder: SubtaskRemainder)

    /// Reports that a subtask has failed.
    func failed(_ subtask: StreamSubtaskID, _ error: EngineError)

    /// Reports that a subtask has stopped because it was cancelled.
    func cancelled(_ subtask: StreamSubtaskID)
}

/// A message to a source subtask.
package enum StreamMessageToSource: Hashable, Sendable {
    /// A clock tick, with the time of a monotonic clock in milliseconds.
    case tick(Int64)
    /// Assigns the given splits to the subtask.
    case add([AssignedSplit])
    /// No more splits will be added.
    case noMoreSplits
    /// Requests a checkpoint with the given number at the current read position.
    ///
    /// If it is the final checkpoint, the subtask reads no further input.
    case checkpoint(Int64, isLast: Bool)
    /// Reports that the given checkpoint is complete, so its read positions may be published.
    case completed(Int64)
    /// Stops reading.
    ///
    /// If `fires` is true, the open windows fire.
    case stop(fires: Bool)
    /// Reports the positions of transactional sources in the oldest retained checkpoint, by split name.
    case release([String: Int64])
    /// Removes the finished splits with the given names, if the subtask has them.
    case forget([String])
}

/// A split and the position at which to start reading it.
package struct AssignedSplit: Hashable, Sendable {
    /// The index of the source that the split belongs to.
    package let part: Int

    /// The program's name for the split's source, or an empty string if the source is unnamed.
    package let sourceName: String

    /// The name of the split in checkpoints.
    package let name: String

    /// The name of the split within its source.
    package let localName: String
    package let position: Int64
    package let latest: Int64

    /// The timestamp of the record before `position`, if the source provided one.
    package private(set) var recordTime: Int64?
    /// The number of positions, starting at `position`, that hold no record.
    package var gap: Int64 = 0

    /// The file split to read, or nil for a split of a message stream.
    package let split: Split?

}

extension AssignedSplit {
    package init(_ found: FoundSplit, position: Int64, latest: Int64, recordTime: Int64? = nil) {
        self.init(
            part: found.part,
            sourceName: found.sourceName,
            name: found.name,
            localName: found.localName,
            position: position,
            latest: latest,
            recordTime: recordTime,
            split: found.split
        )
    }
}
