internal import ConnectorKit
internal import CoreTypes
internal import Environment
internal import FoundationEssentials
internal import JobExecution
internal import JobsCore
internal import WireFormat
internal import WorkerService

/// A request from one node to another about jobs or the state of streams.
///
/// Every request is safe to repeat.
///
/// Paths are relative to the directory in which a node keeps the state of streams, such as `job-12/clicks/…`.
enum NodeRequest: Hashable {
    /// Lists the names in a directory.
    case list(String)
    case size(String)
    /// Reads up to ``bytesLimit`` bytes from a file.
    case read(String, offset: Int64, count: Int)
    /// Copies checkpoints to the node's disk.
    ///
    /// The sender repeats the request while the reply is ``NodeReply/working``.
    ///
    /// A copy operation is identified by its run (`job` and `epoch`) and its number.
    case copy(StreamSupervisor.CopyCommand, job: UInt64, epoch: UInt64)
    /// Copies or removes the files of a stream's workers, and is repeated like `copy`.
    case share(ShareCommand, job: UInt64, epoch: UInt64)
    /// Removes the state of all jobs with IDs up to `through`, except the listed ones.
    case keepOnly([UInt64], through: UInt64)
    /// Returns the progress of a job that the node manages.
    case progress(job: UInt64)
    /// Copies a job's newest checkpoints into a directory on the node.
    ///
    /// `request` is a random ID that the sender chooses. The sender repeats the request while the reply is
    /// ``NodeReply/working``.
    case save(job: UInt64, directory: String, request: UInt64)
    /// Returns the recent log output of the job's workers on the node.
    case log(job: UInt64)
    /// Returns the number of worker processes that the node can run.
    case slots
    /// Returns the spans that the node has recorded for a trace.
    case trace(TraceContext.TraceID)
    /// Returns the jobs that the node manages.
    case runs
    /// Returns whether the given inputs are visible on the node.
    case find([FilePatterns])
    /// Returns the splits of an input as listed by the node, starting at the given index.
    case files(ListCommand, from: Int)
    /// Checks that the node can read splits that another node has listed, and returns their fingerprints.
    case check([Split], FileListing)
    /// Checks that the node can see a directory that another node has created.
    case hasDirectory(String)
    /// Returns a page of the lines that a job wrote to a directory on the node.
    ///
    /// `holding` is the expected size of a batch job's output.
    case results(String, holding: Int64?, from: JobOutput.Place)
    /// Returns the last hour of metrics of a job that the node manages.
    case history(job: UInt64)
    /// Returns the node's number of running workers and its capacity.
    case load
    /// Returns the jobs managed by the node that are still starting, and what each is waiting for.
    case startups
    /// Scans the given splits to infer column types.
    ///
    /// The sender repeats the request while the reply is ``NodeReply/working``.
    case inspect(InspectionCommand)
    /// Returns the health of the jobs that the node manages.
    case health
    case file(FileRequest)
    /// Test the disk and some connections, and reply with a ``NodeProbe``.
    case probe(ProbeRequest)
    /// Reply with a ``FitnessReport``.
    case fitness
    /// Makes the next checkpoints of a job that the node manages last for the given milliseconds.
    case hold(job: UInt64, interval: UInt32)
    /// Reply with a ``SampleReply`` for a job that the node manages.
    case sample(job: UInt64, SampleRequest)

    /// The maximum size of a read.
    ///
    /// Larger replies would delay other traffic on the same connection.
    static let bytesLimit = 1 << 20

    private enum Tag: UInt8 {
        case list = 1
        case size, read, copy, keepOnly, progress, save, log, trace, slots, runs, files, check, results, find,
            hasDirectory, history, load, startups, inspect, health, share, file, probe, fitness, hold, sample
    }

    var bytes: [UInt8] {
        var writer = MessageWriter()
        switch self {
        case .list(let path): writer.write(tag: Tag.list, path)
        case .size(let path): writer.write(tag: Tag.size, path)
        case .read(let path, let offset, let count): writer.write(tag: Tag.read, path, offset, Int64(count))
        case .copy(let order, let job, let epoch): writer.write(tag: Tag.copy, order, job, epoch)
        case .share(let command, let job, let epoch): writer.write(tag: Tag.share, command, job, epoch)
        case .keepOnly(let jobs, let through): writer.write(tag: Tag.keepOnly, jobs, through)
        case .progress(let job): writer.write(tag: Tag.progress, job)
        case .save(let job, let directory, let request): writer.write(tag: Tag.save, job, directory, request)
        case .log(let job): writer.write(tag: Tag.log, job)
        case .history(let job): writer.write(tag: Tag.history, job)
        case .file(let request): writer.write(tag: Tag.file, request)
        case .probe(let request): writer.write(tag: Tag.probe, request)
        case .hold(let job, let interval): writer.write(tag: Tag.hold, job, interval)
        case .sample(let job, let request): writer.write(tag: Tag.sample, job, request)
        case .fitness: writer.write(tag: Tag.fitness)
        case .load: writer.write(tag: Tag.load)
        case .health: writer.write(tag: Tag.health)
        case .startups: writer.write(tag: Tag.startups)
        case .inspect(let order): writer.write(tag: Tag.inspect, order)
        case .slots: writer.write(tag: Tag.slots)
        case .runs: writer.write(tag: Tag.runs)
        case .files(let order, let start): writer.write(tag: Tag.files, order.listing, order.number, Int64(start))
        case .find(let inputs): writer.write(tag: Tag.find, inputs)
        case .hasDirectory(let path): writer.write(tag: Tag.hasDirectory, path)
        case .check(let splits, let listing): writer.write(tag: Tag.check, splits, listing)
        case .results(let directory, let byteCount, let place):
            writer.write(tag: Tag.results)
            writer.write(directory)
            writer.write(byteCount) { count, writer in writer.write(count) }
            writer.write(place.text)
        case .trace(let id): writer.write(tag: Tag.trace, id.high, id.low)
        }
        return writer.bytes
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        switch Tag(rawValue: try reader.read()) {
        case .list: self = .list(try reader.readText())
        case .size: self = .size(try reader.readText())
        case .read:
            let path = try reader.readText()
            let offset = Int64(try reader.readCount())
            self = .read(path, offset: offset, count: try reader.readCount(limit: Self.bytesLimit))
        case .copy:
            let order = try StreamSupervisor.CopyCommand(from: &reader)
            self = .copy(order, job: try reader.read(), epoch: try reader.read())
        case .share: self = .share(try ShareCommand(from: &reader), job: try reader.read(), epoch: try reader.read())
        case .keepOnly:
            let jobs = try reader.readArray { reader throws(MessageError) in try reader.read(UInt64.self) }
            self = .keepOnly(jobs, through: try reader.read())
        case .progress: self = .progress(job: try reader.read())
        case .save:
            self = .save(job: try reader.read(), directory: try reader.readText(), request: try reader.read())
        case .log: self = .log(job: try reader.read())
        case .history: self = .history(job: try reader.read())
        case .file: self = .file(try FileRequest(from: &reader))
        case .probe: self = .probe(try ProbeRequest.read(from: &reader))
        case .hold: self = .hold(job: try reader.read(), interval: try reader.read())
        case .sample: self = .sample(job: try reader.read(), try SampleRequest(from: &reader))
        case .fitness: self = .fitness
        case .load: self = .load
        case .health: self = .health
        case .startups: self = .startups
        case .inspect: self = .inspect(try InspectionCommand(from: &reader))
        case .slots: self = .slots
        case .runs: self = .runs
        case .files:
            let order = ListCommand(listing: try FileListing(from: &reader), number: try reader.read())
            self = .files(order, from: try reader.readCount())
        case .find:
            self = .find(try reader.readArray { reader throws(MessageError) in try FilePatterns(from: &reader) })
        case .hasDirectory: self = .hasDirectory(try reader.readText())
        case .check:
            let splits = try reader.readArray { reader throws(MessageError) in try Split(from: &reader) }
            self = .check(splits, try FileListing(from: &reader))
        case .results:
            let directory = try reader.readText()
            let byteCount = try reader.readOptional { reader throws(MessageError) in try reader.read(Int64.self) }
            guard let place = JobOutput.Place(try reader.readText()) else {
                throw .invalid("a position in a job's output", offset: reader.position)
            }
            self = .results(directory, holding: byteCount, from: place)
        case .trace:
            guard let id = TraceContext.TraceID(high: try reader.read(), low: try reader.read()) else {
                throw .invalid("a trace ID", offset: 1)
            }
            self = .trace(id)
        case nil: throw .invalid("the kind of request", offset: 0)
        }
        try reader.end()
    }
}

/// The response to a ``NodeRequest``.
enum NodeReply: Hashable {
    case names([String])
    case size(Int64)
    case bytes([UInt8])
    case done
    case working
    case progress(JobProgressReport)
    case jobs([UInt64])
    /// A page of splits and their total count.
    ///
    /// `list` is a digest of the whole list.
    case splits([Split], count: Int, list: UInt64)
    /// Whether each input is visible on the node, in request order.
    case locality([InputVisibility])
    /// The fingerprints of the files, which confirm that the node can read them.
    ///
    /// Identical files have equal fingerprints.
    case contents([UInt64])
    /// A page of lines, and the next position in the format of ``JobOutput/Place``.
    case page([String], next: String)
    /// The node cannot see the files, for the given reason.
    case unseen(String)
    /// The node does not manage the job.
    case notManaged
    case missing
    case problem(String)

    private enum Tag: UInt8 {
        case names = 1
        case size, bytes, done, working, progress, notManaged, missing, problem, jobs, splits, page, unseen, locality,
            contents
    }

    var bytes: [UInt8] {
        var writer = MessageWriter()
        switch self {
        case .names(let names): writer.write(tag: Tag.names, names)
        case .size(let size): writer.write(tag: Tag.size, size)
        case .bytes(let bytes):
            writer.write(tag: Tag.bytes)
            writer.write(bytes)
        case .done: writer.write(tag: Tag.done)
        case .working: writer.write(tag: Tag.working)
        case .progress(let report):
            let texts = report.streams + report.batches.map(\.text) + (report.startup.map { [$0.text] } ?? [])
            writer.write(tag: Tag.progress, report.situation, texts)
        case .jobs(let jobs): writer.write(tag: Tag.jobs, jobs)
        case .splits(let splits, let count, let list): writer.write(tag: Tag.splits, splits, Int64(count), list)
        case .locality(let locality): writer.write(tag: Tag.locality, locality)
        case .contents(let contents): writer.write(tag: Tag.contents, contents)
        case .page(let lines, let next): writer.write(tag: Tag.page, lines, next)
        case .unseen(let reason): writer.write(tag: Tag.unseen, reason)
        case .notManaged: writer.write(tag: Tag.notManaged)
        case .missing: writer.write(tag: Tag.missing)
        case .problem(let text): writer.write(tag: Tag.problem, text)
        }
        return writer.bytes
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        switch Tag(rawValue: try reader.read()) {
        case .names: self = .names(try reader.readArray { reader throws(MessageError) in try reader.readText() })
        case .size: self = .size(try reader.read())
        case .bytes: self = .bytes(try reader.readBytes())
        case .done: self = .done
        case .working: self = .working
        case .progress:
            let situation = try reader.readText()
            let texts = try reader.readArray { reader throws(MessageError) in try reader.readText() }
            let batches = texts.compactMap { BatchStatus(parsing: $0) }
            let streams = texts.filter { BatchStatus(parsing: $0) == nil && JobStartup(parsing: $0) == nil }
            let startup = texts.lazy.compactMap { JobStartup(parsing: $0) }.first
            self = .progress(
                JobProgressReport(situation: situation, streams: streams, batches: batches, startup: startup)
            )
        case .jobs:
            self = .jobs(try reader.readArray { reader throws(MessageError) in try reader.read(UInt64.self) })
        case .splits:
            let splits = try reader.readArray { reader throws(MessageError) in try Split(from: &reader) }
            self = .splits(splits, count: try reader.readCount(), list: try reader.read())
        case .locality:
            self = .locality(try reader.readArray { reader throws(MessageError) in try InputVisibility(from: &reader) })
        case .contents:
            self = .contents(try reader.readArray { reader throws(MessageError) in try reader.read(UInt64.self) })
        case .page:
            let lines = try reader.readArray { reader throws(MessageError) in try reader.readText() }
            self = .page(lines, next: try reader.readText())
        case .unseen: self = .unseen(try reader.readText())
        case .notManaged: self = .notManaged
        case .missing: self = .missing
        case .problem: self = .problem(try reader.readText())
        case nil: throw .invalid("the kind of reply", offset: 0)
        }
        try reader.end()
    }
}

extension NodeReply {
    init(received bytes: [UInt8]) { self = (try? Self(bytes)) ?? .problem("it sent an unexpected response") }

    /// Decodes a JSON reply, or returns nil for any other.
    func value<Value: Decodable>(as type: Value.Type) -> Value? {
        guard case .bytes(let json) = self else { return nil }
        return try? JSONDecoder().decode(type, from: Data(json))
    }
}
