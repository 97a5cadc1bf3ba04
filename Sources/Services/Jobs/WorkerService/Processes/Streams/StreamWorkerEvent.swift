internal import ConnectorKit
package import CoreTypes
package import Engine
package import JobsCore

/// An event that a worker running some subtasks of a stream reports to its manager.
package enum StreamWorkerEvent: Hashable, Sendable {
    /// The subtasks have been created, and other processes may connect.
    case opened
    case snapshot(SentSnapshot)
    case finished(StreamSubtaskID, SentRemainder)
    case failed(StreamSubtaskID, JobFailure)
    case cancelled(StreamSubtaskID)
    case metrics(CounterReport)
    /// A part of the state for the request with the given number.
    ///
    /// `isLast` marks the end of a chunk.
    case state(UInt64, [UInt8], isLast: Bool)
    /// The state transfer has ended.
    ///
    /// `problem` is nil on success, and otherwise explains why the state could not be read.
    case stateEnd(UInt64, problem: String?)
    case ask(UInt64, StreamWorkerRequest)
    /// The connection to another worker was lost, so the stream cannot continue.
    case lost(String)
    case answer(UInt64, MemberAnswer)
    case output(WrittenOutput.Sink, OutputSpan)
    case sample(StageSample, watcher: UInt64)
}

/// The wire form of a ``SubtaskSnapshot``.
///
/// It does not include the state itself, which is requested separately when it is needed.
package struct SentSnapshot: Hashable, Sendable {
    package struct Piece: Hashable, Sendable {
        package var name: String
        package var id: PieceID
        package var keyCount: Int
        package var hasContent: Bool
        package var absorbed: [PieceID] = []
    }

    package struct InFlight: Hashable, Sendable {
        var chunks: [[UInt8]]
        var watermark: Int64
    }

    package var subtask: StreamSubtaskID
    package var checkpoint: Int64

    /// The split positions of a source subtask.
    package var splits: [SplitProgress] = []
    package var pieces: [Piece] = []
    package var keyCount = 0
    package var watermark = WatermarkTracker.none
    package var outputs: [WrittenOutput] = []
    package var inFlight: InFlight?
    var frontier: InputFrontier = InputFrontier()

    init(subtask: StreamSubtaskID, checkpoint: Int64) {
        self.subtask = subtask
        self.checkpoint = checkpoint
    }

    init(_ snapshot: SubtaskSnapshot, of subtask: StreamSubtaskID, checkpoint: Int64) {
        self.init(subtask: subtask, checkpoint: checkpoint)
        self.outputs = snapshot.outputs
        self.frontier = snapshot.frontier
        self.inFlight = snapshot.inFlight.map { InFlight(chunks: $0.content.chunks, watermark: $0.watermark) }
        switch snapshot.content {
        case .source(let splits): self.splits = splits
        case .state(let state):
            self.keyCount = state.keyCount
            self.watermark = state.watermark
            self.pieces = state.pieces.map { piece in
                Piece(
                    name: piece.name,
                    id: piece.id,
                    keyCount: piece.keyCount,
                    hasContent: piece.content != nil,
                    absorbed: piece.absorbed
                )
            }
        }
    }

    /// Converts this to a snapshot.
    ///
    /// `content` returns the state of the piece with the given index.
    package func snapshot(_ content: (_ piece: Int) -> any FrozenState) -> SubtaskSnapshot {
        let state = StageSnapshot(
            pieces: self.pieces.enumerated().map { index, piece in
                StatePiece(
                    name: piece.name,
                    id: piece.id,
                    keyCount: piece.keyCount,
                    content: piece.hasContent ? content(index) : nil,
                    absorbed: piece.absorbed
                )
            },
            keyCount: self.keyCount,
            watermark: self.watermark
        )
        return SubtaskSnapshot(
            content: self.subtask.stage == .source ? .source(self.splits) : .state(state),
            outputs: self.outputs,
            inFlight: self.inFlight.map { InFlightElements(EncodedState($0.chunks), watermark: $0.watermark) },
            frontier: self.frontier
        )
    }
}

/// The wire form of a ``SubtaskRemainder``.
///
/// Rejected records are sent with their location and reason, but without their bytes.
package struct SentRemainder: Hashable, Sendable {
    var outputs: [WrittenOutput]
    var rejections: [SubtaskResult.Rejection]
    var splits: [SplitProgress]

    package var remainder: SubtaskRemainder {
        SubtaskRemainder(
            outputs: self.outputs,
            rejected: self.rejections.map { RejectedRecord($0) },
            splits: self.splits
        )
    }
}

extension SentRemainder {
    init(_ remainder: SubtaskRemainder) {
        self.outputs = remainder.outputs
        self.rejections = remainder.rejected.map { SubtaskResult.Rejection($0) }
        self.splits = remainder.splits
    }
}

extension SubtaskResult.Rejection {
    init(_ record: RejectedRecord) {
        self.init(resource: record.place.resource, offset: record.place.offset, reason: record.reason)
    }
}

extension RejectedRecord {
    package init(_ rejection: SubtaskResult.Rejection) {
        let place = RecordPlace(resource: rejection.resource, offset: rejection.offset)
        self.init(place: place, bytes: [], reason: rejection.reason, range: nil)
    }
}
