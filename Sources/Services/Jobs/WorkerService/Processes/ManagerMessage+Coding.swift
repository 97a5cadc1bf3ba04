package import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import Storage
package import WireFormat

extension ManagerMessage {
    private enum Tag: UInt8 {
        case job = 1
        case open, begin, assign, noMoreSplits, cancel, stream, store, removeOutputs

        // These cases extend `job` and `open` with the fields that only graph jobs use.
        case graphJob, openStage

        // These cases wrap `job` and `open` for a graph whose stages adapt to summaries.
        case adaptingJob, directedOpen
    }

    package var bytes: [UInt8] {
        var writer = MessageWriter()
        switch self {
        case .job(var description) where description.adapts:
            description.adapts = false
            return [Tag.adaptingJob.rawValue] + Self.job(description).bytes
        case .open(var plan, let attempts) where !plan.directive.isEmpty:
            writer.write(Tag.directedOpen.rawValue)
            writer.write(exchange(&plan.directive, with: []))
            return writer.bytes + Self.open(plan, attempts).bytes
        case .job(let description):
            writer.write((description.hasGraphFields ? Tag.graphJob : .job).rawValue)
            description.write(to: &writer)
        case .open(let plan, let attempts):
            writer.write((plan.hasGraphFields ? Tag.openStage : .open).rawValue)
            plan.write(to: &writer)
            writer.write(attempts) { attempt, writer in attempt.write(to: &writer) }
        case .begin(let region):
            writer.write(Tag.begin.rawValue)
            writer.write(Int64(region.rawValue))
        case .assign(let splits, let attempt, let isWatched):
            writer.write(Tag.assign.rawValue)
            attempt.write(to: &writer)
            writer.write(isWatched)
            writer.write(splits) { split, writer in split.write(to: &writer) }
        case .noMoreSplits(let attempt):
            writer.write(Tag.noMoreSplits.rawValue)
            attempt.write(to: &writer)
        case .store(let attempt):
            writer.write(Tag.store.rawValue)
            attempt.write(to: &writer)
        case .cancel(let attempts):
            writer.write(Tag.cancel.rawValue)
            writer.write(attempts) { attempt, writer in attempt.write(to: &writer) }
        case .removeOutputs: writer.write(Tag.removeOutputs.rawValue)
        case .stream(let order):
            writer.write(Tag.stream.rawValue)
            order.write(to: &writer)
        }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        let tag = Tag(rawValue: try reader.read())
        switch tag {
        case .job, .graphJob: self = .job(try JobDescription(from: &reader, hasGraphFields: tag == .graphJob))
        case .adaptingJob:
            let inner = Tag(rawValue: try reader.read())
            var description = try JobDescription(from: &reader, hasGraphFields: inner == .graphJob)
            description.adapts = true
            self = .job(description)
        case .directedOpen:
            let (directive, inner) = (try reader.readBytes(), Tag(rawValue: try reader.read()))
            var plan = try ExchangePlan(from: &reader, hasGraphFields: inner == .openStage)
            plan.directive = directive
            self = .open(
                plan,
                try reader.readArray { reader throws(MessageError) in try SubtaskAttempt(from: &reader) }
            )
        case .open, .openStage:
            self = .open(
                try ExchangePlan(from: &reader, hasGraphFields: tag == .openStage),
                try reader.readArray { reader throws(MessageError) in try SubtaskAttempt(from: &reader) }
            )
        case .begin: self = .begin(RegionNumber(rawValue: try reader.readCount()))
        case .assign:
            let (attempt, isWatched) = (try SubtaskAttempt(from: &reader), try reader.readFlag())
            let splits = try reader.readArray { reader throws(MessageError) in try Split(from: &reader) }
            self = .assign(splits, to: attempt, isWatched: isWatched)
        case .noMoreSplits: self = .noMoreSplits(try SubtaskAttempt(from: &reader))
        case .store: self = .store(try SubtaskAttempt(from: &reader))
        case .cancel:
            self = .cancel(
                try reader.readArray { reader throws(MessageError) in try SubtaskAttempt(from: &reader) }
            )
        case .removeOutputs: self = .removeOutputs
        case .stream: self = .stream(try StreamWorkerCommand(from: &reader))
        case nil: throw .invalid("the kind of message", offset: 0)
        }
        try reader.end()
    }
}

extension JobDescription {
    /// Returns the key that identifies a job's stored shuffle output, so that readers can reuse existing output.
    ///
    /// Jobs that compute the same output from the same input have the same key, regardless of the number of workers. If
    /// the description already has a key, the result is unique to that key.
    package func outputKey(reading splits: [Split]) -> String {
        var same = JobDescription()
        same.source = self.source
        same.jobName = self.jobName
        same.optionValues = self.optionValues
        same.parameters = self.parameters
        same.timeZones = self.timeZones
        same.parallelism = self.parallelism
        same.outputKey = self.outputKey
        var writer = MessageWriter()
        writer.write(WorkerMessage.version)
        same.write(to: &writer)
        writer.write(splits) { split, writer in split.write(to: &writer) }
        var hash = SHA256()
        hash.update(writer.bytes)
        return String(hash.finish().prefix(Self.outputKeyCount))
    }

    /// The number of hexadecimal digits in a key (128 bits).
    private static let outputKeyCount = 32

    /// The number of sinks whose tickets are included in every job description.
    private static let basicSinkCount = 2

    private var furtherTickets: [(key: Int, value: String)] {
        self.sinkTickets.filter { $0.key >= Self.basicSinkCount }.sorted { $0.key < $1.key }
    }

    fileprivate var hasGraphFields: Bool { !self.plan.isEmpty || !self.furtherTickets.isEmpty }

    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.sourceName)
        writer.write(self.source)
        writer.write(self.jobName)
        writer.write(self.optionValues)
        writer.write(named: self.parameters) { $1.write($0) }
        writer.write(named: self.timeZones) { $1.write($0) }
        writer.write(Int64(self.parallelism))
        writer.write(self.memoryBytes)
        writer.write(self.tableBytes) { bytes, writer in writer.write(bytes) }
        writer.write(self.kernelsEnabled)
        writer.write(Int64(self.recordSteps))
        writer.write(Int64(self.recordMemoryBytes))
        writer.write(Int64(self.threadCount))
        writer.write(self.spillDirectory)
        writer.write(self.outputDirectory)
        writer.write(self.outputKey)
        writer.write(self.spaceMilliseconds)
        for sink in 0..<Self.basicSinkCount {
            writer.write(self.sinkTickets[sink]) { ticket, writer in writer.write(ticket) }
        }
        guard self.hasGraphFields else { return }
        writer.write(self.plan)
        writer.write(self.furtherTickets) { ticket, writer in
            writer.write(Int64(ticket.key))
            writer.write(ticket.value)
        }
    }

    /// The upper limit for thread and subtask counts.
    ///
    /// No machine can use this many. The limit is needed because threads and subtasks are allocated up front.
    private static let countLimit = 65_536

    fileprivate init(from reader: inout MessageReader, hasGraphFields: Bool) throws(MessageError) {
        self.init()
        self.sourceName = try reader.readText()
        self.source = try reader.readBytes()
        self.jobName = try reader.readText()
        self.optionValues = try reader.readBytes()
        self.parameters = try reader.readNamed { reader throws(MessageError) in try reader.readText() }
        self.timeZones = try reader.readNamed { reader throws(MessageError) in try reader.readBytes() }
        self.parallelism = try Self.readPositive(from: &reader)
        self.memoryBytes = Int64(try reader.readCount())
        self.tableBytes = try reader.readOptional { reader throws(MessageError) in Int64(try reader.readCount()) }
        self.kernelsEnabled = try reader.readFlag()
        self.recordSteps = try reader.readCount()
        self.recordMemoryBytes = try reader.readCount()
        self.threadCount = try Self.readPositive(from: &reader)
        self.spillDirectory = try reader.readText()
        self.outputDirectory = try reader.readText()
        self.outputKey = try reader.readText()
        self.spaceMilliseconds = Int64(try reader.readCount())
        for sink in 0..<Self.basicSinkCount {
            self.sinkTickets[sink] = try reader.readOptional { reader throws(MessageError) in try reader.readText() }
        }
        guard hasGraphFields else { return }
        self.plan = try reader.readBytes()
        let tickets = try reader.readArray { reader throws(MessageError) in
            (try reader.readCount(), try reader.readText())
        }
        self.sinkTickets.merge(tickets) { $1 }
    }

    private static func readPositive(from reader: inout MessageReader) throws(MessageError) -> Int {
        let count = try reader.readCount(limit: self.countLimit)
        guard count > 0 else { throw .invalid("a count", offset: reader.position) }
        return count
    }
}

extension ExchangePlan {
    fileprivate var hasGraphFields: Bool { self.stage != 1 || self.outputStages.contains { $0 != 0 } }

    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(Int64(self.region.rawValue))
        writer.write(Int64(self.place))
        writer.write(self.consumers.sorted { $0.key < $1.key }) { consumer, writer in
            writer.write(Int64(consumer.key))
            writer.write(Int64(consumer.value))
        }
        writer.write(self.producers) { place, writer in writer.write(Int64(place)) }
        writer.write(self.outputs) { output, writer in writer.write(output.rawValue) }
        writer.write(self.addresses) { address, writer in address.write(to: &writer) }
        guard self.hasGraphFields else { return }
        writer.write(Int64(self.stage))
        for stage in self.outputStages { writer.write(Int64(stage)) }
    }

    fileprivate init(from reader: inout MessageReader, hasGraphFields: Bool) throws(MessageError) {
        let region = RegionNumber(rawValue: try reader.readCount(limit: Int(UInt32.max)))
        let place = try reader.readCount(limit: Int(UInt32.max))
        let consumers = try reader.readArray { reader throws(MessageError) in
            (try reader.readCount(), try reader.readCount())
        }
        let producers = try reader.readArray { reader throws(MessageError) in try reader.readCount() }
        let outputs = try reader.readArray { reader throws(MessageError) in
            ShuffleOutput.ID(rawValue: try reader.read())
        }
        let addresses = try reader.readArray { reader throws(MessageError) in try WorkerAddress(from: &reader) }
        self.init(
            region: region,
            place: place,
            stage: hasGraphFields ? try reader.readCount() : 1,
            consumers: Dictionary(consumers) { $1 },
            producers: producers,
            outputs: outputs,
            outputStages: hasGraphFields ? try outputs.map { _ throws(MessageError) in try reader.readCount() } : nil,
            addresses: addresses
        )
        let known = Set(self.addresses.map(\.place))
        guard self.consumers.values.allSatisfy({ known.contains($0) }) else {
            throw .invalid("the worker index of a subtask", offset: reader.position)
        }
    }
}

extension WorkerAddress {
    func write(to writer: inout MessageWriter) {
        writer.write(Int64(self.place))
        writer.write(self.host)
        writer.write(UInt16(self.port))
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.init(
            place: try reader.readCount(),
            host: try reader.readText(),
            port: Int(try reader.read(UInt16.self))
        )
    }
}

extension SubtaskAttempt {
    func write(to writer: inout MessageWriter) {
        writer.write(UInt32(self.subtask.stage.rawValue))
        writer.write(UInt32(self.subtask.index))
        writer.write(UInt32(self.attempt.rawValue))
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        let stage = StageIndex(rawValue: Int(try reader.read(UInt32.self)))
        let subtask = SubtaskID(stage: stage, index: Int(try reader.read(UInt32.self)))
        self.init(subtask: subtask, attempt: AttemptNumber(rawValue: Int(try reader.read(UInt32.self))))
    }
}

extension [Split] {
    /// A hash of the splits and their order.
    package var digest: UInt64 {
        var writer = MessageWriter()
        writer.write(self) { split, writer in split.write(to: &writer) }
        var hash = SHA256()
        hash.update(writer.bytes)
        return UInt64(hash.finish().prefix(16), radix: 16) ?? 0  // 16 hexadecimal digits
    }
}

extension Split {
    package func write(to writer: inout MessageWriter) {
        writer.write(Int64(self.id.rawValue))
        // Earlier releases cannot read remote objects, and no local path contains a NUL.
        writer.write(self.version.map { "\0\($0)\0\(self.resource)" } ?? self.resource)
        writer.write(self.start)
        writer.write(self.end) { end, writer in writer.write(end) }
        writer.write(self.weightBytes)
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        let (id, text) = (SplitID(rawValue: try reader.readCount()), try reader.readText())
        let fields =
            text.utf8.first == 0 ? text.utf8.split(separator: 0, maxSplits: 2, omittingEmptySubsequences: false) : []
        self.init(
            id: id,
            resource: fields.count == 3 ? String(decoding: fields[2], as: UTF8.self) : text,
            start: Int64(try reader.readCount()),
            end: try reader.readOptional { reader throws(MessageError) in Int64(try reader.readCount()) },
            weightBytes: try reader.read()
        )
        if fields.count == 3 { self = self.with(version: String(decoding: fields[1], as: UTF8.self)) }
    }
}
