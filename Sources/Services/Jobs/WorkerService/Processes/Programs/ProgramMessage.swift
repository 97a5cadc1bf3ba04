package import JobsCore
package import CoreTypes
package import Telemetry
package import WireFormat

/// What a worker needs to know of the program that it runs.
package struct ProgramDescription: Hashable, Sendable {
    /// The program, as messages call it, and its text.
    package var sourceName = ""
    package var source: [UInt8] = []
    package var parameters: [String: String] = [:]

    /// As its submitter gave them, but for the processes: as many as run its streams, the one with the program among them.
    package var settings = RunSettings()

    /// On which those processes are.
    package var machineCount = 1

    /// The savepoint that streams begin from which have no checkpoint yet; empty: none.
    package var savepoint = ""

    /// The one job of the program that is meant, and its evaluated options; empty: the program runs as a whole.
    package var job = ""
    package var optionValues: [UInt8] = []

    private static let machinesLimit = 65_536

    package init() {}
}

/// What the manager of a program with streams tells the worker that runs it.
package enum ProgramOrder: Hashable, Sendable {
    /// The spans of the program are wanted, below this one; `place` is what people call the worker. Comes before all others, or never:
    /// workers of an older version don't know it.
    case trace(TraceContext, place: String)
    /// The first of all that know it.
    case run(ProgramDescription)
    /// A checkpoint exists.
    case stored(stream: String, number: Int64)
    /// Stop behind a last checkpoint.
    case stop
    /// The manager is there; comes every second.
    case alive
    /// A worker that was hired by this number has ended, in this way.
    case workerEnded(UInt64, how: String)
    /// Start or cancel a stream; sent only if the job of the description is ``StreamRequest/jobName``.
    case stream(StreamRequest)

    private enum Tag: UInt8 {
        case run = 1
        case stored, stop, alive, workerEnded, trace, stream
    }

    package var bytes: [UInt8] {
        var writer = MessageWriter()
        switch self {
        case .trace(let context, let place):
            writer.write(Tag.trace.rawValue)
            context.write(to: &writer)
            writer.write(place)
        case .run(let program):
            writer.write(Tag.run.rawValue)
            program.write(to: &writer)
        case .stored(let stream, let number):
            writer.write(Tag.stored.rawValue)
            writer.write(stream)
            writer.write(number)
        case .stream(let request):
            writer.write(Tag.stream.rawValue)
            request.write(to: &writer)
        case .stop: writer.write(Tag.stop.rawValue)
        case .alive: writer.write(Tag.alive.rawValue)
        case .workerEnded(let number, let how):
            writer.write(Tag.workerEnded.rawValue)
            writer.write(number)
            writer.write(how)
        }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        switch Tag(rawValue: try reader.read()) {
        case .trace: self = .trace(try TraceContext(from: &reader), place: try reader.readText())
        case .run: self = .run(try ProgramDescription(from: &reader))
        case .stored: self = .stored(stream: try reader.readText(), number: try reader.read())
        case .stream: self = .stream(try StreamRequest(from: &reader))
        case .stop: self = .stop
        case .alive: self = .alive
        case .workerEnded: self = .workerEnded(try reader.read(), how: try reader.readText())
        case nil: throw .invalid("the kind of message", offset: 0)
        }
        try reader.end()
    }
}

/// What a worker tells the manager of the program that it runs.
package enum ProgramNews: Hashable, Sendable {
    /// The first: it belongs to the program.
    case join(JobToken, life: Int)
    /// A checkpoint is on this worker's disk, which waits until it exists.
    case published(stream: String, number: Int64, digest: UInt64)
    /// A ``StreamStatus`` of each stream, as text; comes every second.
    case progress([String])
    /// The program has come to its end, and nothing of it runs any more; the rest is for people.
    case ended(JobState, detail: String)
    /// A stream wants another worker, which finds this one there; the number names it.
    case request(UInt64, WorkerID, WorkerAddress, JobToken)
    /// It isn't needed any more.
    case release(UInt64)
    /// One of its spans has begun, or ended: only where they are wanted.
    case span(RecordedSpan)
    /// The stream of a ``StreamRequest`` has ended without a failure.
    case streamEnded(UInt64, detail: String)

    private enum Tag: UInt8 {
        case join = 1
        case published, progress, ended, request, release, span, streamEnded
    }

    /// Grows with every change of a message: the two sides must be the same there.
    private static let version: UInt16 = 3

    package var bytes: [UInt8] {
        var writer = MessageWriter()
        switch self {
        case .join(let token, let life):
            writer.write(Tag.join.rawValue)
            writer.write(Self.version)
            writer.write(token.high)
            writer.write(token.low)
            writer.write(Int64(life))
        case .published(let stream, let number, let digest):
            writer.write(Tag.published.rawValue)
            writer.write(stream)
            writer.write(number)
            writer.write(digest)
        case .progress(let streams):
            writer.write(Tag.progress.rawValue)
            writer.write(streams) { text, writer in writer.write(text) }
        case .ended(let state, let detail):
            writer.write(Tag.ended.rawValue)
            writer.write(state.rawValue)
            writer.write(detail)
        case .request(let number, let worker, let address, let token):
            writer.write(Tag.request.rawValue)
            writer.write(number)
            writer.write(Int64(worker.place))
            writer.write(Int64(worker.life))
            address.write(to: &writer)
            writer.write(token.high)
            writer.write(token.low)
        case .streamEnded(let number, let detail):
            writer.write(Tag.streamEnded.rawValue)
            writer.write(number)
            writer.write(detail)
        case .release(let number):
            writer.write(Tag.release.rawValue)
            writer.write(number)
        case .span(let span):
            writer.write(Tag.span.rawValue)
            span.write(to: &writer)
        }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        switch Tag(rawValue: try reader.read()) {
        case .join:
            guard try reader.read(UInt16.self) == Self.version else {
                throw .invalid("the protocol's version", offset: 1)
            }
            self = .join(JobToken(high: try reader.read(), low: try reader.read()), life: try reader.readCount())
        case .published:
            self = .published(stream: try reader.readText(), number: try reader.read(), digest: try reader.read())
        case .progress:
            self = .progress(try reader.readArray { reader throws(MessageError) in try reader.readText() })
        case .ended:
            let offset = reader.position
            guard let state = JobState(rawValue: try reader.readText()) else {
                throw .invalid("a state", offset: offset)
            }
            self = .ended(state, detail: try reader.readText())
        case .request:
            self = .request(
                try reader.read(),
                WorkerID(place: try reader.readCount(), life: try reader.readCount()),
                try WorkerAddress(from: &reader),
                JobToken(high: try reader.read(), low: try reader.read())
            )
        case .streamEnded: self = .streamEnded(try reader.read(), detail: try reader.readText())
        case .release: self = .release(try reader.read())
        case .span: self = .span(try RecordedSpan(from: &reader))
        case nil: throw .invalid("the kind of message", offset: 0)
        }
        try reader.end()
    }
}

extension ProgramDescription {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.sourceName)
        writer.write(self.source)
        writer.write(self.parameters.sorted { $0.key < $1.key }) { parameter, writer in
            writer.write(parameter.key)
            writer.write(parameter.value)
        }
        self.settings.write(to: &writer)
        writer.write(Int64(self.machineCount))
        writer.write(self.savepoint)
        writer.write(self.job)
        writer.write(self.optionValues)
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.init()
        self.sourceName = try reader.readText()
        self.source = try reader.readBytes()
        let parameters = try reader.readArray { reader throws(MessageError) in
            (try reader.readText(), try reader.readText())
        }
        self.parameters = Dictionary(parameters) { $1 }
        self.settings = try RunSettings(from: &reader)
        self.machineCount = try reader.readCount(limit: Self.machinesLimit)
        self.savepoint = try reader.readText()
        self.job = try reader.readText()
        self.optionValues = try reader.readBytes()
    }
}
