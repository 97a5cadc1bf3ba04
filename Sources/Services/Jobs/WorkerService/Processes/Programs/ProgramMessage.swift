package import JobsCore
package import CoreTypes
package import Telemetry
package import WireFormat

/// The description of the program that a worker runs.
package struct ProgramDescription: Hashable, Sendable {
    /// The program name that appears in diagnostics.
    ///
    /// `source` is the program text.
    package var sourceName = ""
    package var source: [UInt8] = []
    package var parameters: [String: String] = [:]

    /// The submitted settings.
    ///
    /// The worker count is replaced by the actual number of processes, including the one that runs the program.
    package var settings = RunSettings()

    /// The number of machines on which the program's worker processes run.
    package var machineCount = 1

    /// The savepoint from which streams without a checkpoint start.
    ///
    /// Empty if there is none.
    package var savepoint = ""

    /// The single job of the program to run, or empty to run the whole program.
    ///
    /// `optionValues` holds its evaluated options.
    package var job = ""
    package var optionValues: [UInt8] = []

    fileprivate static let machinesLimit = 65_536

    package init() {}
}

/// A command from the manager of a streaming program to the worker that runs the program.
package enum ProgramCommand: Hashable, Sendable {
    /// Report the program's spans as children of the given trace context.
    ///
    /// `place` is the worker's display name.
    ///
    /// This command precedes all others. It is not sent to workers of older versions, which do not support it.
    case trace(TraceContext, place: String)
    /// Run the program.
    ///
    /// This is the first command apart from `trace`.
    case run(ProgramDescription)
    /// A checkpoint has been committed.
    case stored(stream: String, number: Int64)
    /// Stop after a final checkpoint.
    case stop
    /// The manager's heartbeat, sent every second.
    case alive
    /// The additional worker with the given request number has exited.
    ///
    /// `how` describes its exit.
    case workerEnded(UInt64, how: String)
    /// Start or cancel a stream.
    ///
    /// This is sent only if the job name in the program description is ``StreamRequest/jobName``.
    case stream(StreamRequest)
    /// Commit a checkpoint of the materialized view that has all current input and records the token.
    case catchUp(token: Int64)
    /// The shares of a stream's newest checkpoint are on the same nodes as those of this one.
    case placed(StreamCheckpoint)
    /// The batch jobs of the program may use this many workers on this many machines.
    ///
    /// This command precedes `run`, and is sent only if all nodes support it.
    case batchCapacity(workerCount: Int, machineCount: Int)
    /// The least interval between early checkpoints in milliseconds; it requires ``JobCatalog/sectionsVersion``.
    case pace(UInt32)
    /// Reply with the sampled records; it requires ``JobCatalog/sectionsVersion``.
    case sample(SampleRequest)

    private enum Tag: UInt8 {
        case run = 1
        case stored, stop, alive, workerEnded, trace, stream, catchUp, placed, batchCapacity, pace, sample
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
        case .catchUp(let token):
            writer.write(Tag.catchUp.rawValue)
            writer.write(token)
        case .placed(let checkpoint):
            writer.write(Tag.placed.rawValue)
            writer.write(checkpoint.bytes)
        case .batchCapacity(let workerCount, let machineCount):
            writer.write(Tag.batchCapacity.rawValue)
            writer.write(Int64(workerCount))
            writer.write(Int64(machineCount))
        case .pace(let interval):
            writer.write(Tag.pace.rawValue)
            writer.write(interval)
        case .sample(let request):
            writer.write(Tag.sample.rawValue)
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
        case .catchUp: self = .catchUp(token: try reader.read())
        case .placed: self = .placed(try StreamCheckpoint(reader.readBytes()))
        case .batchCapacity:
            let limit = ProgramDescription.machinesLimit
            self = .batchCapacity(
                workerCount: try reader.readCount(limit: limit),
                machineCount: try reader.readCount(limit: limit)
            )
        case .pace: self = .pace(try reader.read())
        case .sample: self = .sample(try SampleRequest(from: &reader))
        case .stop: self = .stop
        case .alive: self = .alive
        case .workerEnded: self = .workerEnded(try reader.read(), how: try reader.readText())
        case nil: throw .invalid("the kind of message", offset: 0)
        }
        try reader.end()
    }
}

/// An event that a worker reports to the manager of the program that it runs.
package enum ProgramEvent: Hashable, Sendable {
    /// The first message, which identifies the worker as belonging to the program.
    case join(JobToken, incarnation: Int)
    /// A checkpoint is on this worker's disk, and the worker is waiting for it to be committed.
    case published(stream: String, number: Int64, digest: UInt64)
    /// The same for a checkpoint with shares, whose job and holders are left to the manager.
    case publishedShares(StreamCheckpoint)
    /// The workers with this token belong to a batch job that reads the given files, which are encoded patterns.
    ///
    /// This precedes their requests, and has the encoded placement that puts them beside their files.
    case reading(JobToken, inputs: [UInt8])
    /// The ``StreamStatus`` of each stream as text, sent every second.
    case progress([String], notices: [ProgramNotice] = [])
    /// The program has ended.
    ///
    /// `detail` is its result for display to users.
    case ended(JobState, detail: String)
    /// A stream requests another worker, which connects to this one at the given address.
    ///
    /// The number identifies the request.
    case request(UInt64, WorkerID, WorkerAddress, JobToken)
    /// The worker with the given request number is no longer needed.
    case release(UInt64)
    /// A span has started or ended.
    ///
    /// This is sent only if the manager has requested tracing.
    case span(RecordedSpan)
    /// The stream of a ``StreamRequest`` has ended without a failure.
    case streamEnded(UInt64, detail: String)
    /// The reply to a ``SampleRequest``.
    case sample(StageSample, watcher: UInt64)

    private enum Tag: UInt8 {
        case join = 1
        case published, progress, ended, request, release, span, streamEnded, publishedShares, reading, sample
    }

    /// The protocol version, which increases with every change to a message.
    ///
    /// Both sides must have the same version.
    private static let version: UInt16 = 3

    package var bytes: [UInt8] {
        var writer = MessageWriter()
        switch self {
        case .join(let token, let incarnation):
            writer.write(Tag.join.rawValue)
            writer.write(Self.version)
            writer.write(token.high)
            writer.write(token.low)
            writer.write(Int64(incarnation))
        case .published(let stream, let number, let digest):
            writer.write(Tag.published.rawValue)
            writer.write(stream)
            writer.write(number)
            writer.write(digest)
        case .publishedShares(let checkpoint):
            writer.write(Tag.publishedShares.rawValue)
            writer.write(checkpoint.bytes)
        case .reading(let token, let inputs):
            writer.write(Tag.reading.rawValue)
            writer.write(token.high)
            writer.write(token.low)
            writer.write(inputs)
        case .progress(let streams, _):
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
            writer.write(Int64(worker.incarnation))
            address.write(to: &writer)
            writer.write(token.high)
            writer.write(token.low)
        case .streamEnded(let number, let detail):
            writer.write(Tag.streamEnded.rawValue)
            writer.write(number)
            writer.write(detail)
        case .sample(let sample, let watcher):
            writer.write(Tag.sample.rawValue)
            sample.write(to: &writer)
            writer.write(watcher)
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
            self = .join(JobToken(high: try reader.read(), low: try reader.read()), incarnation: try reader.readCount())
        case .published:
            self = .published(stream: try reader.readText(), number: try reader.read(), digest: try reader.read())
        case .publishedShares: self = .publishedShares(try StreamCheckpoint(reader.readBytes()))
        case .reading:
            self = .reading(JobToken(high: try reader.read(), low: try reader.read()), inputs: try reader.readBytes())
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
                WorkerID(place: try reader.readCount(), incarnation: try reader.readCount()),
                try WorkerAddress(from: &reader),
                JobToken(high: try reader.read(), low: try reader.read())
            )
        case .streamEnded: self = .streamEnded(try reader.read(), detail: try reader.readText())
        case .sample: self = .sample(try StageSample(from: &reader), watcher: try reader.read())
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
        writer.write(named: self.parameters) { $1.write($0) }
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
        self.parameters = try reader.readNamed { reader throws(MessageError) in try reader.readText() }
        self.settings = try RunSettings(from: &reader)
        self.machineCount = try reader.readCount(limit: Self.machinesLimit)
        self.savepoint = try reader.readText()
        self.job = try reader.readText()
        self.optionValues = try reader.readBytes()
    }
}
