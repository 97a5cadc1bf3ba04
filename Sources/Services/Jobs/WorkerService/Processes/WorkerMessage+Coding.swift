internal import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import JobPlan
package import WireFormat

extension WorkerMessage {
    /// The protocol version, which increases with every change to a message that existing jobs use.
    ///
    /// Both sides must have the same version. Messages used only by graph jobs have separate tags instead of a new
    /// version, so that other jobs keep running during a cluster upgrade.
    static let version: UInt16 = 8

    private enum Tag: UInt8 {
        case join = 1
        case ready, refused, opened, report, output, metrics, note, piece, reading, stream, stored, lost

        /// A `piece` message whose sink index is too large for the original one-flag encoding.
        case indexedPiece

        /// The form of `stored` for an output with a summary.
        case summarised

        /// The counters of the outputs in the `ready`, `stored` or `output` message that follows.
        case counted
    }

    /// The counters of each output that the message reports.
    private var counters: [JobCounters] {
        switch self {
        case .ready(let found): found.map(\.counters)
        case .stored(let stored, _): [stored.counters]
        case .output(_, let result): [result.counters]
        default: []
        }
    }

    private mutating func setCounters(_ counters: [JobCounters]) throws(MessageError) {
        guard counters.count == self.counters.count else { throw .invalid("the counters of a message", offset: 1) }
        switch self {
        case .ready(var found):
            for index in found.indices { found[index].counters = counters[index] }
            self = .ready(found)
        case .stored(var stored, let attempt):
            stored.counters = counters[0]
            self = .stored(stored, by: attempt)
        case .output(let attempt, var result):
            result.counters = counters[0]
            self = .output(attempt, result)
        default: break
        }
    }

    package var bytes: [UInt8] {
        let counters: [JobCounters] = self.counters
        guard counters.contains(where: { !$0.isEmpty }) else { return self.bytesWithoutCounters }
        var writer: MessageWriter = MessageWriter()
        writer.write(Tag.counted.rawValue)
        writer.write(counters) { part, writer in part.write(to: &writer) }
        return writer.bytes + self.bytesWithoutCounters
    }

    private var bytesWithoutCounters: [UInt8] {
        var writer = MessageWriter()
        switch self {
        case .join(let token, let worker, let host, let port):
            writer.write(Tag.join.rawValue)
            writer.write(Self.version)
            writer.write(token.high)
            writer.write(token.low)
            writer.write(Int64(worker.place))
            writer.write(Int64(worker.incarnation))
            writer.write(host)
            writer.write(UInt16(port))
        case .ready(let found):
            writer.write(Tag.ready.rawValue)
            writer.write(found) { stored, writer in stored.write(to: &writer) }
        case .refused(let reason):
            writer.write(Tag.refused.rawValue)
            writer.write(reason)
        case .opened(let region):
            writer.write(Tag.opened.rawValue)
            writer.write(Int64(region.rawValue))
        case .report(let input):
            writer.write(Tag.report.rawValue)
            input.write(to: &writer)
        case .output(let attempt, let result):
            writer.write(Tag.output.rawValue)
            attempt.write(to: &writer)
            result.write(to: &writer)
        case .metrics(let metrics):
            writer.write(Tag.metrics.rawValue)
            writer.write(metrics) { part, writer in
                part.attempt.write(to: &writer)
                part.metrics.write(to: &writer)
            }
        case .stored(let stored, let attempt):
            writer.write((stored.summary.isEmpty ? Tag.stored : .summarised).rawValue)
            if !stored.summary.isEmpty { writer.write(stored.summary) }
            stored.write(to: &writer)
            attempt.write(to: &writer)
        case .lost(let output, let failure):
            writer.write(Tag.lost.rawValue)
            writer.write(output.rawValue)
            failure.write(to: &writer)
        case .reading(let split, let offset):
            writer.write(Tag.reading.rawValue)
            writer.write(Int64(split.rawValue))
            writer.write(offset)
        case .piece(let piece):
            writer.write((piece.isIndexed ? Tag.indexedPiece : .piece).rawValue)
            piece.write(to: &writer)
        case .notice(let notice): return Self.note(notice.oldNote).bytes
        case .note(let text):
            writer.write(Tag.note.rawValue)
            writer.write(text)
        case .stream(let event):
            writer.write(Tag.stream.rawValue)
            event.write(to: &writer)
        }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        var tag: Tag? = Tag(rawValue: try reader.read())
        var counters: [JobCounters] = []
        if tag == .counted {
            counters = try reader.readArray { reader throws(MessageError) in try JobCounters(from: &reader) }
            tag = Tag(rawValue: try reader.read())
        }
        switch tag {
        case .join: self = try Self.readJoin(from: &reader)
        case .ready:
            self = .ready(try reader.readArray { reader throws(MessageError) in try StoredOutput(from: &reader) })
        case .refused: self = .refused(try reader.readText())
        case .opened: self = .opened(RegionNumber(rawValue: try reader.readCount()))
        case .report: self = .report(try BatchCoordinator.Input(from: &reader))
        case .output: self = .output(try SubtaskAttempt(from: &reader), try SubtaskResult(from: &reader))
        case .metrics:
            self = .metrics(
                try reader.readArray { reader throws(MessageError) in
                    SubtaskMetrics(
                        attempt: try SubtaskAttempt(from: &reader),
                        metrics: try WorkMetrics(from: &reader)
                    )
                }
            )
        case .stored: self = .stored(try StoredOutput(from: &reader), by: try SubtaskAttempt(from: &reader))
        case .summarised:
            let summary = try reader.readBytes()
            var stored = try StoredOutput(from: &reader)
            stored.summary = summary
            self = .stored(stored, by: try SubtaskAttempt(from: &reader))
        case .lost: self = .lost(ShuffleOutput.ID(rawValue: try reader.read()), try JobFailure(from: &reader))
        case .note: self = .note(try reader.readText())
        case .stream: self = .stream(try StreamWorkerEvent(from: &reader))
        case .reading: self = .reading(SplitID(rawValue: try reader.readCount()), from: try reader.read())
        case .piece: self = .piece(try RelayedPiece(from: &reader, isIndexed: false))
        case .indexedPiece: self = .piece(try RelayedPiece(from: &reader, isIndexed: true))
        case .counted, nil: throw .invalid("the kind of message", offset: 0)
        }
        if !counters.isEmpty { try self.setCounters(counters) }
        try reader.end()
    }

    private static func readJoin(from reader: inout MessageReader) throws(MessageError) -> WorkerMessage {
        guard try reader.read(UInt16.self) == self.version else { throw .invalid("the protocol's version", offset: 1) }
        return .join(
            token: JobToken(high: try reader.read(), low: try reader.read()),
            worker: WorkerID(place: try reader.readCount(), incarnation: try reader.readCount()),
            host: try reader.readText(),
            port: Int(try reader.read(UInt16.self))
        )
    }
}

extension BatchCoordinator.Input {
    private enum Tag: UInt8 {
        case started = 1
        case splitsRequested, splitFinished, finished, failed, cancelled, inputEnded
    }

    fileprivate func write(to writer: inout MessageWriter) {
        switch self {
        case .subtaskStarted(let attempt): Self.write(.started, attempt, to: &writer)
        case .splitsRequested(let attempt): Self.write(.splitsRequested, attempt, to: &writer)
        case .splitFinished(let split, let attempt):
            Self.write(.splitFinished, attempt, to: &writer)
            writer.write(Int64(split.rawValue))
        case .inputEnded(let attempt): Self.write(.inputEnded, attempt, to: &writer)
        case .subtaskFinished(let attempt): Self.write(.finished, attempt, to: &writer)
        case .subtaskFailed(let attempt, let failure):
            Self.write(.failed, attempt, to: &writer)
            failure.write(to: &writer)
        case .subtaskCancelled(let attempt): Self.write(.cancelled, attempt, to: &writer)
        case .splitsEnumerated, .preparationFailed, .sinksPrepared, .outputStored, .outputsFound, .outputLost,
            .workerLost, .timePassed, .cancelRequested, .sinksCommitted, .commitFailed, .sinksAborted:
            preconditionFailure("subtasks send only reports about their own attempts")
        }
    }

    private static func write(_ tag: Tag, _ attempt: SubtaskAttempt, to writer: inout MessageWriter) {
        writer.write(tag.rawValue)
        attempt.write(to: &writer)
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        guard let tag = Tag(rawValue: try reader.read()) else {
            throw .invalid("the kind of report", offset: reader.position)
        }
        let attempt = try SubtaskAttempt(from: &reader)
        switch tag {
        case .started: self = .subtaskStarted(attempt)
        case .splitsRequested: self = .splitsRequested(attempt)
        case .splitFinished: self = .splitFinished(SplitID(rawValue: try reader.readCount()), by: attempt)
        case .finished: self = .subtaskFinished(attempt)
        case .failed: self = .subtaskFailed(attempt, try JobFailure(from: &reader))
        case .cancelled: self = .subtaskCancelled(attempt)
        case .inputEnded: self = .inputEnded(attempt)
        }
    }
}

extension JobFailure {
    func write(to writer: inout MessageWriter) {
        writer.write(self.cause.rawValue)
        writer.write(self.message)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        guard let cause = Cause(rawValue: try reader.readText()) else {
            throw .invalid("the cause of a failure", offset: reader.position)
        }
        self.init(cause, message: try reader.readText())
    }
}

extension RelayedPiece {
    fileprivate var isIndexed: Bool { self.sink > 1 }

    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(Int64(self.partition))
        writer.write(Int64(self.attempt))
        writer.write(self.content.rawValue)
        writer.write(self.bytes)
        if self.isIndexed { writer.write(Int64(self.sink)) } else { writer.write(self.sink == 1) }
    }

    fileprivate init(from reader: inout MessageReader, isIndexed: Bool) throws(MessageError) {
        let (partition, attempt) = (try reader.readCount(), try reader.readCount())
        guard let content = SinkContent(rawValue: try reader.readText()) else {
            throw .invalid("the record format", offset: reader.position)
        }
        self.init(partition: partition, attempt: attempt, content: content, bytes: try reader.readBytes())
        self.sink = try isIndexed ? reader.readCount() : (reader.readFlag() ? 1 : 0)
    }
}

extension SubtaskResult {
    fileprivate func write(to writer: inout MessageWriter) {
        for parts in [self.parts, self.deadLetterParts] {
            writer.write(parts) { part, writer in
                writer.write(Int64(part.partition))
                writer.write(Int64(part.attempt))
                writer.write(part.bytes)
                writer.write(part.token)
            }
        }
        writer.write(self.rejections) { rejection, writer in rejection.write(to: &writer) }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.init()
        self.parts = try Self.readParts(from: &reader)
        self.deadLetterParts = try Self.readParts(from: &reader)
        self.rejections = try reader.readArray { reader throws(MessageError) in try Rejection(from: &reader) }
    }

    private static func readParts(from reader: inout MessageReader) throws(MessageError) -> [SinkPart] {
        try reader.readArray { reader throws(MessageError) in
            SinkPart(
                partition: try reader.readCount(),
                attempt: try reader.readCount(),
                bytes: Int64(try reader.readCount()),
                token: try reader.readText()
            )
        }
    }
}

extension SubtaskResult.Rejection {
    func write(to writer: inout MessageWriter) {
        writer.write(self.resource)
        writer.write(self.offset)
        writer.write(self.reason)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.init(resource: try reader.readText(), offset: try reader.read(), reason: try reader.readText())
    }
}
