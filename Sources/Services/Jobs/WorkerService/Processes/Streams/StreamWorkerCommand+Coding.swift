internal import ConnectorKit
internal import CoreTypes
internal import JobsCore
internal import WireFormat

extension StreamWorkerCommand {
    private enum Tag: UInt8 {
        case open = 1
        case begin, post, settle, unalign, alignSources, encode, stateTaken, reply, wake, cancel, openSharing, call,
            placed, sample
    }

    func write(to writer: inout MessageWriter) {
        switch self {
        case .open(let opening):
            writer.write((opening.sharing == nil ? Tag.open : .openSharing).rawValue)
            opening.write(to: &writer)
            opening.sharing?.write(to: &writer)
        case .call(let number, let call):
            writer.write(Tag.call.rawValue)
            writer.write(number)
            call.write(to: &writer)
        case .placed(let checkpoint):
            writer.write(Tag.placed.rawValue)
            writer.write(checkpoint.bytes)
        case .begin(let addresses):
            writer.write(Tag.begin.rawValue)
            writer.write(addresses) { address, writer in address.write(to: &writer) }
        case .post(let message, let subtask):
            writer.write(Tag.post.rawValue)
            writer.write(Int64(subtask))
            message.write(to: &writer)
        case .settle(let checkpoint, let isStored):
            writer.write(Tag.settle.rawValue)
            writer.write(checkpoint)
            writer.write(isStored)
        case .unalign(let checkpoint):
            writer.write(Tag.unalign.rawValue)
            writer.write(checkpoint)
        case .alignSources(let minimumTimes):
            writer.write(Tag.alignSources.rawValue)
            writer.write(minimumTimes) { least, writer in writer.write(least) }
        case .encode(let request):
            writer.write(Tag.encode.rawValue)
            writer.write(request.number)
            writer.write(request.checkpoint)
            request.subtask.write(to: &writer)
            writer.write(Int64(request.piece))
        case .stateTaken(let byteCount):
            writer.write(Tag.stateTaken.rawValue)
            writer.write(Int64(byteCount))
        case .reply(let number, let reply):
            writer.write(Tag.reply.rawValue)
            writer.write(number)
            reply.write(to: &writer)
        case .wake(let number):
            writer.write(Tag.wake.rawValue)
            writer.write(Int64(number))
        case .sample(let request):
            writer.write(Tag.sample.rawValue)
            request.write(to: &writer)
        case .cancel: writer.write(Tag.cancel.rawValue)
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        switch Tag(rawValue: try reader.read()) {
        case .open: self = .open(try StreamOpening(from: &reader))
        case .openSharing:
            var opening = try StreamOpening(from: &reader)
            opening.sharing = try SharingPlan(from: &reader)
            self = .open(opening)
        case .call: self = .call(try reader.read(), try MemberCall(from: &reader))
        case .placed: self = .placed(try StreamCheckpoint(reader.readBytes()))
        case .begin:
            self = .begin(try reader.readArray { reader throws(MessageError) in try WorkerAddress(from: &reader) })
        case .post:
            let subtask = try reader.readCount()
            self = .post(try StreamMessageToSource(from: &reader), to: subtask)
        case .settle: self = .settle(try reader.read(), isStored: try reader.readFlag())
        case .unalign: self = .unalign(try reader.read())
        case .alignSources:
            self = .alignSources(try reader.readArray { reader throws(MessageError) in try reader.read() })
        case .encode:
            self = .encode(
                StateRequest(
                    number: try reader.read(),
                    checkpoint: try reader.read(),
                    subtask: try StreamSubtaskID(from: &reader),
                    piece: try reader.readCount()
                )
            )
        case .stateTaken: self = .stateTaken(try reader.readCount())
        case .reply: self = .reply(try reader.read(), try StreamWorkerReply(from: &reader))
        case .wake: self = .wake(writer: try reader.readCount())
        case .sample: self = .sample(try SampleRequest(from: &reader))
        case .cancel: self = .cancel
        case nil: throw .invalid("the kind of command", offset: reader.position)
        }
    }
}

extension StreamOpening {
    /// The upper limit for process counts, which is more than any stream can use.
    private static let processLimit = 65_536

    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.share.counts) { count, writer in writer.write(Int64(count)) }
        writer.write(Int64(self.share.place))
        writer.write(self.state) { state, writer in
            writer.write(state.manifest)
            writer.write(state.directory)
            writer.write(state.lost) { name, writer in writer.write(name) }
            writer.write(state.isContinued)
        }
        writer.write(self.watermark)
        writer.write(named: self.stageWatermarks) { $1.write($0) }
        writer.write(self.lastNumber)
        writer.write(self.sinks) { sink, writer in
            writer.write(sink.sink.rawValue)
            writer.write(sink.form == .messages)
        }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        let counts = try reader.readArray { reader throws(MessageError) in
            try reader.readCount(limit: Self.processLimit)
        }
        let place = try reader.readCount()
        guard counts.indices.contains(place), counts.allSatisfy({ $0 > 0 }) else {
            throw .invalid("a worker index", offset: reader.position)
        }
        self.init(share: StreamShare(counts: counts, place: place))
        self.state = try reader.readOptional { reader throws(MessageError) in
            State(
                manifest: try reader.readBytes(),
                directory: try reader.readText(),
                lost: try reader.readArray { reader throws(MessageError) in try reader.readText() },
                isContinued: try reader.readFlag()
            )
        }
        self.watermark = try reader.read()
        self.stageWatermarks = try reader.readNamed { reader throws(MessageError) in try reader.read(Int64.self) }
        self.lastNumber = try reader.read()
        self.sinks = try reader.readArray { reader throws(MessageError) in
            Sink(try WrittenOutput.Sink(from: &reader), form: try reader.readFlag() ? .messages : .lines)
        }
    }
}

extension StreamMessageToSource {
    private enum Tag: UInt8 {
        case tick = 1
        case add, noMoreSplits, checkpoint, completed, stop, release, forget
    }

    fileprivate func write(to writer: inout MessageWriter) {
        switch self {
        case .tick(let now):
            writer.write(Tag.tick.rawValue)
            writer.write(now)
        case .add(let splits):
            writer.write(Tag.add.rawValue)
            writer.write(splits) { split, writer in split.write(to: &writer) }
        case .noMoreSplits: writer.write(Tag.noMoreSplits.rawValue)
        case .checkpoint(let number, let isLast):
            writer.write(Tag.checkpoint.rawValue)
            writer.write(number)
            writer.write(isLast)
        case .completed(let number):
            writer.write(Tag.completed.rawValue)
            writer.write(number)
        case .stop(let fires):
            writer.write(Tag.stop.rawValue)
            writer.write(fires)
        case .release(let positions):
            writer.write(Tag.release.rawValue)
            writer.write(named: positions) { $1.write($0) }
        case .forget(let names):
            writer.write(Tag.forget.rawValue)
            writer.write(names) { name, writer in writer.write(name) }
        }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        switch Tag(rawValue: try reader.read()) {
        case .tick: self = .tick(try reader.read())
        case .add: self = .add(try reader.readArray { reader throws(MessageError) in try AssignedSplit(from: &reader) })
        case .noMoreSplits: self = .noMoreSplits
        case .checkpoint: self = .checkpoint(try reader.read(), isLast: try reader.readFlag())
        case .completed: self = .completed(try reader.read())
        case .stop: self = .stop(fires: try reader.readFlag())
        case .release:
            self = .release(try reader.readNamed { reader throws(MessageError) in try reader.read(Int64.self) })
        case .forget: self = .forget(try reader.readArray { reader throws(MessageError) in try reader.readText() })
        case nil: throw .invalid("the kind of message to a source", offset: reader.position)
        }
    }
}

extension AssignedSplit {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(Int64(self.part))
        writer.write(self.sourceName)
        writer.write(self.name)
        writer.write(self.localName)
        writer.write(self.position)
        writer.write(self.latest)
        writer.write(recordTime: self.recordTime, gap: self.gap)
        writer.write(self.split) { split, writer in split.write(to: &writer) }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        let (part, sourceName) = (try reader.readCount(), try reader.readText())
        let (name, localName) = (try reader.readText(), try reader.readText())
        let (position, latest) = (try reader.read(Int64.self), try reader.read(Int64.self))
        let (recordTime, gap) = try reader.readRecordTimeAndGap()
        self.init(
            part: part,
            sourceName: sourceName,
            name: name,
            localName: localName,
            position: position,
            latest: latest,
            recordTime: recordTime,
            split: try reader.readOptional { reader throws(MessageError) in try Split(from: &reader) }
        )
        self.gap = gap
    }
}

extension StreamWorkerReply {
    private enum Tag: UInt8 {
        case number = 1
        case bytes, texts, failure
    }

    fileprivate func write(to writer: inout MessageWriter) {
        switch self {
        case .number(let number):
            writer.write(Tag.number.rawValue)
            writer.write(number)
        case .bytes(let bytes):
            writer.write(Tag.bytes.rawValue)
            writer.write(bytes)
        case .texts(let texts):
            writer.write(Tag.texts.rawValue)
            writer.write(texts) { text, writer in writer.write(text) }
        case .failure(let failure):
            writer.write(Tag.failure.rawValue)
            failure.write(to: &writer)
        }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        switch Tag(rawValue: try reader.read()) {
        case .number: self = .number(try reader.read())
        case .bytes: self = .bytes(try reader.readBytes())
        case .texts: self = .texts(try reader.readArray { reader throws(MessageError) in try reader.readText() })
        case .failure: self = .failure(try SentFailure(from: &reader))
        case nil: throw .invalid("the kind of reply", offset: reader.position)
        }
    }
}
