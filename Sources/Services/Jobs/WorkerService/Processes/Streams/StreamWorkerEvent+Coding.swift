internal import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import Engine
internal import WireFormat

extension StreamWorkerEvent {
    private enum Tag: UInt8 {
        case opened = 1
        case snapshot, finished, failed, cancelled, metrics, state, stateEnd, ask, lost
        /// A snapshot that is followed by the absorbed pieces of each of its pieces.
        case absorbingSnapshot
        case answer, output, sample
    }

    func write(to writer: inout MessageWriter) {
        switch self {
        case .opened: writer.write(Tag.opened.rawValue)
        case .snapshot(let snapshot): Self.write(snapshot, to: &writer)
        case .finished(let subtask, let remainder):
            writer.write(Tag.finished.rawValue)
            subtask.write(to: &writer)
            remainder.write(to: &writer)
        case .failed(let subtask, let failure):
            writer.write(Tag.failed.rawValue)
            subtask.write(to: &writer)
            failure.write(to: &writer)
        case .cancelled(let subtask):
            writer.write(Tag.cancelled.rawValue)
            subtask.write(to: &writer)
        case .metrics(let report):
            writer.write(Tag.metrics.rawValue)
            report.write(to: &writer)
        case .state(let number, let part, let isLast):
            writer.write(Tag.state.rawValue)
            writer.write(number)
            writer.write(part)
            writer.write(isLast)
        case .stateEnd(let number, let problem):
            writer.write(Tag.stateEnd.rawValue)
            writer.write(number)
            writer.write(problem) { text, writer in writer.write(text) }
        case .ask(let number, let request):
            writer.write(Tag.ask.rawValue)
            writer.write(number)
            request.write(to: &writer)
        case .lost(let reason):
            writer.write(Tag.lost.rawValue)
            writer.write(reason)
        case .answer(let number, let answer):
            writer.write(Tag.answer.rawValue)
            writer.write(number)
            answer.write(to: &writer)
        case .output(let sink, let span):
            writer.write(Tag.output.rawValue)
            writer.write(sink.rawValue)
            span.write(to: &writer)
        case .sample(let sample, let watcher):
            writer.write(Tag.sample.rawValue)
            sample.write(to: &writer)
            writer.write(watcher)
        }
    }

    private static func write(_ snapshot: SentSnapshot, to writer: inout MessageWriter) {
        // An earlier release must refuse pending pieces too, because it would list them in its manifest.
        let isAbsorbing = snapshot.pieces.contains { !$0.absorbed.isEmpty || $0.name == StatePiece.pendingName }
        writer.write((isAbsorbing ? Tag.absorbingSnapshot : .snapshot).rawValue)
        snapshot.write(to: &writer)
        for piece in snapshot.pieces where isAbsorbing {
            writer.write(piece.absorbed) { id, writer in
                writer.write(id.checkpoint)
                writer.write(Int64(id.index))
            }
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        switch Tag(rawValue: try reader.read()) {
        case .opened: self = .opened
        case .snapshot: self = .snapshot(try SentSnapshot(from: &reader))
        case .absorbingSnapshot:
            var snapshot = try SentSnapshot(from: &reader)
            for index in snapshot.pieces.indices {
                snapshot.pieces[index].absorbed = try reader.readArray { reader throws(MessageError) in
                    PieceID(checkpoint: try reader.read(), index: try reader.readCount())
                }
            }
            self = .snapshot(snapshot)
        case .finished: self = .finished(try StreamSubtaskID(from: &reader), try SentRemainder(from: &reader))
        case .failed: self = .failed(try StreamSubtaskID(from: &reader), try JobFailure(from: &reader))
        case .cancelled: self = .cancelled(try StreamSubtaskID(from: &reader))
        case .metrics: self = .metrics(try CounterReport(from: &reader))
        case .state: self = .state(try reader.read(), try reader.readBytes(), isLast: try reader.readFlag())
        case .stateEnd:
            let number = try reader.read(UInt64.self)
            self = .stateEnd(
                number,
                problem: try reader.readOptional { reader throws(MessageError) in try reader.readText() }
            )
        case .ask: self = .ask(try reader.read(), try StreamWorkerRequest(from: &reader))
        case .answer: self = .answer(try reader.read(), try MemberAnswer(from: &reader))
        case .output: self = .output(try WrittenOutput.Sink(from: &reader), try OutputSpan(from: &reader))
        case .sample: self = .sample(try StageSample(from: &reader), watcher: try reader.read())
        case .lost: self = .lost(try reader.readText())
        case nil: throw .invalid("the kind of event", offset: reader.position)
        }
    }
}

extension StreamSubtaskID {
    /// The maximum number of stages in a stream.
    private static let stageLimit = 65_536

    func write(to writer: inout MessageWriter) {
        let stage: Int64 =
            switch self.stage {
            case .source: 0
            case .window: 1
            case .keyed(let number): Int64(number) + 2
            }
        writer.write(stage)
        writer.write(Int64(self.index))
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        let stage = try reader.readCount(limit: Self.stageLimit)
        self.init(stage == 0 ? .source : stage == 1 ? .window : .keyed(stage - 2), try reader.readCount())
    }
}

extension WrittenOutput.Sink {
    init(from reader: inout MessageReader) throws(MessageError) {
        guard let sink = Self(rawValue: try reader.readText()) else {
            throw .invalid("the name of a sink", offset: reader.position)
        }
        self = sink
    }
}

extension WrittenOutput {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.sink.rawValue)
        writer.write(Int64(self.subtask))
        writer.write(self.token)
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.init(
            sink: try Sink(from: &reader),
            subtask: try reader.readCount(),
            token: try reader.readText()
        )
    }
}

extension SplitProgress {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.name)
        writer.write(self.position)
        writer.write(self.latest)
        writer.write(self.isFinished)
        writer.write(recordTime: self.recordTime, gap: self.gap)
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        let (name, position, latest) = (try reader.readText(), try reader.read(Int64.self), try reader.read(Int64.self))
        let (isFinished, (time, gap)) = (try reader.readFlag(), try reader.readRecordTimeAndGap())
        self.init(name: name, position: position, latest: latest, isFinished: isFinished, recordTime: time, gap: gap)
    }
}

extension SentSnapshot {
    fileprivate func write(to writer: inout MessageWriter) {
        self.subtask.write(to: &writer)
        writer.write(self.checkpoint)
        writer.write(self.splits) { split, writer in split.write(to: &writer) }
        writer.write(self.pieces) { piece, writer in
            writer.write(piece.name)
            writer.write(piece.id.checkpoint)
            writer.write(Int64(piece.id.index))
            writer.write(Int64(piece.keyCount))
            writer.write(piece.hasContent)
        }
        writer.write(Int64(self.keyCount))
        writer.write(self.watermark)
        writer.write(self.outputs) { output, writer in output.write(to: &writer) }
        writer.write(self.inFlight) { inFlight, writer in
            writer.write(inFlight.chunks) { chunk, writer in writer.write(chunk) }
            writer.write(inFlight.watermark)
        }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.init(subtask: try StreamSubtaskID(from: &reader), checkpoint: try reader.read())
        self.splits = try reader.readArray { reader throws(MessageError) in try SplitProgress(from: &reader) }
        self.pieces = try reader.readArray { reader throws(MessageError) in
            Piece(
                name: try reader.readText(),
                id: PieceID(checkpoint: try reader.read(), index: try reader.readCount()),
                keyCount: try reader.readCount(),
                hasContent: try reader.readFlag()
            )
        }
        self.keyCount = try reader.readCount()
        self.watermark = try reader.read()
        self.outputs = try reader.readArray { reader throws(MessageError) in try WrittenOutput(from: &reader) }
        self.inFlight = try reader.readOptional { reader throws(MessageError) in
            InFlight(
                chunks: try reader.readArray { reader throws(MessageError) in try reader.readBytes() },
                watermark: try reader.read()
            )
        }
    }
}

extension SentRemainder {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.outputs) { output, writer in output.write(to: &writer) }
        writer.write(self.rejections) { rejection, writer in rejection.write(to: &writer) }
        writer.write(self.splits) { split, writer in split.write(to: &writer) }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.outputs = try reader.readArray { reader throws(MessageError) in try WrittenOutput(from: &reader) }
        self.rejections = try reader.readArray { reader throws(MessageError) in
            try SubtaskResult.Rejection(from: &reader)
        }
        self.splits = try reader.readArray { reader throws(MessageError) in try SplitProgress(from: &reader) }
    }
}

extension StreamWorkerRequest {
    private enum Tag: UInt8 {
        case fileSize = 1
        case read, makeWriter, write, flush, endEpoch, close, serve, hasKey
    }

    /// The maximum number of bytes in one read request.
    static let readLimit = 1 << 20

    fileprivate func write(to writer: inout MessageWriter) {
        switch self {
        case .fileSize(let path):
            writer.write(Tag.fileSize.rawValue)
            writer.write(path)
        case .read(let path, let offset, let count):
            writer.write(Tag.read.rawValue)
            writer.write(path)
            writer.write(offset)
            writer.write(Int64(count))
        case .makeWriter(let number, let sink, let subtask, let content):
            writer.write(Tag.makeWriter.rawValue)
            writer.write(Int64(number))
            writer.write(sink.rawValue)
            writer.write(Int64(subtask))
            writer.write(content.rawValue)
        case .write(let number, let records):
            writer.write(Tag.write.rawValue)
            writer.write(Int64(number))
            records.write(to: &writer)
        case .flush(let number):
            writer.write(Tag.flush.rawValue)
            writer.write(Int64(number))
        case .endEpoch(let number, let checkpoint):
            writer.write(Tag.endEpoch.rawValue)
            writer.write(Int64(number))
            writer.write(checkpoint)
        case .serve(let sink, let message):
            writer.write(Tag.serve.rawValue)
            writer.write(sink.rawValue)
            writer.write(message)
        case .hasKey(let sink):
            writer.write(Tag.hasKey.rawValue)
            writer.write(sink.rawValue)
        case .close(let number):
            writer.write(Tag.close.rawValue)
            writer.write(Int64(number))
        }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        switch Tag(rawValue: try reader.read()) {
        case .fileSize: self = .fileSize(try reader.readText())
        case .read:
            self = .read(
                try reader.readText(),
                offset: Int64(try reader.readCount()),
                count: try reader.readCount(limit: Self.readLimit)
            )
        case .makeWriter:
            let number = try reader.readCount()
            let sink = try WrittenOutput.Sink(from: &reader)
            let subtask = try reader.readCount()
            guard let content = SinkContent(rawValue: try reader.readText()) else {
                throw .invalid("the record format", offset: reader.position)
            }
            self = .makeWriter(number, sink, subtask: subtask, content)
        case .write: self = .write(try reader.readCount(), try SentRecords(from: &reader))
        case .flush: self = .flush(try reader.readCount())
        case .endEpoch: self = .endEpoch(try reader.readCount(), try reader.read())
        case .serve: self = .serve(try WrittenOutput.Sink(from: &reader), try reader.readBytes())
        case .hasKey: self = .hasKey(try WrittenOutput.Sink(from: &reader))
        case .close: self = .close(try reader.readCount())
        case nil: throw .invalid("the kind of request", offset: reader.position)
        }
    }
}

extension SentRecords {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(Int64(self.count))
        writer.write(self.bytes)
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.init(count: try reader.readCount(), bytes: try reader.readBytes())
    }
}

extension MessageWriter {
    mutating func write<Value>(named values: [String: Value], _ write: (Value, inout MessageWriter) -> Void) {
        self.write(values.sorted { $0.key < $1.key }) { entry, writer in
            writer.write(entry.key)
            write(entry.value, &writer)
        }
    }

    /// Writes one bit for each value that follows, which earlier releases read as an optional time if there is no gap.
    mutating func write(recordTime: Int64?, gap: Int64) {
        self.write(UInt8((recordTime == nil ? 0 : 1) | (gap == 0 ? 0 : 2)))
        if let recordTime { self.write(recordTime) }
        if gap != 0 { self.write(gap) }
    }
}

extension MessageReader {
    mutating func readNamed<Value>(
        _ read: (inout Self) throws(MessageError) -> Value
    ) throws(MessageError) -> [String: Value] {
        Dictionary(try self.readArray { reader throws(MessageError) in try (reader.readText(), read(&reader)) }) { $1 }
    }

    mutating func readRecordTimeAndGap() throws(MessageError) -> (recordTime: Int64?, gap: Int64) {
        let flags = try self.read(UInt8.self)
        let time = flags & 1 == 0 ? nil : try self.read(Int64.self)
        let gap = flags & 2 == 0 ? 0 : try self.read(Int64.self)
        guard flags < 2 || (flags < 4 && gap > 0) else { throw .invalid("the gap of a split", offset: 0) }
        return (time, gap)
    }
}
