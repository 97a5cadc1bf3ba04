package import ClusterCore
package import CoreTypes
import WireFormat

/// A submitted program with its parameters and settings.
package struct JobSubmission: Hashable, Sendable {
    package static let sourceBytesLimit = 1 << 20
    package static let nameBytesLimit = 1_024
    package static let parametersLimit = 256
    package static let parameterBytesLimit = 64 << 10

    /// The program's file name, as shown in messages.
    package var name: String
    package var source: [UInt8]

    /// The parameters that the submitter set, sorted by name.
    package var parameters: [(name: String, value: String)]

    package var settings: RunSettings

    /// The job from whose checkpoints the streams resume, or 0 if there is none.
    package var predecessor: UInt64 = 0

    /// The path of the savepoint from which the streams start, resolved on each node.
    ///
    /// Empty if there is none.
    package var savepoint = ""

    /// The single job of the program to run, or empty to run the whole program.
    ///
    /// `optionValues` holds its options as evaluated by the submitter.
    package var job = ""
    package var optionValues: [UInt8] = []

    /// The idempotency key.
    ///
    /// A repeated submission with the same key refers to the same job.
    package var key: IdempotencyKey?

    var notes = JobNotes()

    /// Inherits the predecessor's parameters, except for Weir's internal metadata and the parameters that this
    /// submission sets.
    package mutating func takeParameters(of predecessor: JobSubmission) {
        let known = Set(self.parameters.map(\.name))
        self.parameters += predecessor.parameters.filter { !known.contains($0.name) }
        self.parameters.sort { $0.name < $1.name }
    }

    package init(
        name: String,
        source: [UInt8],
        parameters: [String: String] = [:],
        settings: RunSettings = RunSettings(),
        key: IdempotencyKey? = nil
    ) {
        self.name = name
        self.source = source
        self.parameters = parameters.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        self.settings = settings
        self.key = key
    }

    /// Whether the submission is within the size limits.
    ///
    /// The decoder would reject an oversized submission.
    package var isAcceptable: Bool {
        self.source.count <= Self.sourceBytesLimit && self.optionValues.count <= Self.sourceBytesLimit
            && self.savepoint.utf8.count <= Self.nameBytesLimit
            && self.name.utf8.count <= Self.nameBytesLimit && self.job.utf8.count <= Self.nameBytesLimit
            && self.parameters.count + self.notes.count <= Self.parametersLimit
            && self.loggedParameters.allSatisfy {
                $0.name.utf8.count <= Self.nameBytesLimit && $0.value.utf8.count <= Self.parameterBytesLimit
            }
    }

    package static func == (left: JobSubmission, right: JobSubmission) -> Bool { left.encoded == right.encoded }
    package func hash(into hasher: inout Hasher) { hasher.combine(self.encoded) }

    private var encoded: [UInt8] {
        var writer = ByteWriter()
        self.append(to: &writer)
        return writer.bytes
    }

    func append(to writer: inout ByteWriter) {
        writer.append(counted: self.name.utf8)
        writer.append(counted: self.source)
        let parameters = self.loggedParameters
        writer.append(UInt32(parameters.count))
        for (name, value) in parameters {
            writer.append(counted: name.utf8)
            writer.append(counted: value.utf8)
        }
        self.settings.append(to: &writer)
        writer.append(self.predecessor)
        writer.append(counted: self.savepoint.utf8)
        writer.append(counted: self.job.utf8)
        writer.append(counted: self.optionValues)
        writer.append(self.key == nil ? 0 : 1 as UInt8)
        self.key?.append(to: &writer)
    }

    init?(_ reader: inout ByteReader) {
        guard let name = reader.readText(limit: Self.nameBytesLimit),
            let source = reader.readCounted(limit: Self.sourceBytesLimit), let count = reader.read(UInt32.self),
            count <= Self.parametersLimit
        else { return nil }
        var parameters: [(String, String)] = []
        var notes = JobNotes()
        for _ in 0..<count {
            guard let name = reader.readText(limit: Self.nameBytesLimit),
                let value = reader.readText(limit: Self.parameterBytesLimit)
            else { return nil }
            if let note = JobNotes.Name(rawValue: name) {
                notes[note] = value
            } else {
                parameters.append((name, value))
            }
        }
        guard let settings = RunSettings(&reader), let predecessor = reader.read(UInt64.self),
            let savepoint = reader.readText(limit: Self.nameBytesLimit),
            let job = reader.readText(limit: Self.nameBytesLimit),
            let optionValues = reader.readCounted(limit: Self.sourceBytesLimit),
            let hasKey = reader.read(UInt8.self)
        else { return nil }
        self.name = name
        self.source = Array(source)
        self.parameters = parameters
        self.notes = notes
        self.settings = settings
        self.predecessor = predecessor
        self.savepoint = savepoint
        self.job = job
        self.optionValues = Array(optionValues)
        if hasKey == 1 {
            guard let key = IdempotencyKey(&reader) else { return nil }
            self.key = key
        }
    }
}

/// A change to the ``JobCatalog``.
package enum JobCommand: Hashable, Sendable {
    case submit(JobSubmission)
    /// Starts a new run of a job, which supersedes all earlier runs.
    case begin(UInt64)
    case end(UInt64, epoch: UInt64, JobCatalog.Job.State, detail: String)
    /// Checks that a run has not been superseded before it irreversibly publishes its output.
    ///
    /// `outputs` lets the next run recognise that output if this run is lost.
    case commit(UInt64, epoch: UInt64, outputs: [String])
    case cancel(UInt64)
    /// Commits a checkpoint of a stream.
    ///
    /// From then on, the job resumes from this checkpoint.
    case checkpoint(UInt64, epoch: UInt64, StreamCheckpoint)
    /// Records the node that manages a run.
    ///
    /// That node remains the manager even if the leader changes.
    case manage(UInt64, epoch: UInt64, ReplicaID)
    /// Records the nodes of a run's workers, by worker index, and the locations of its input.
    ///
    /// Each site is the set of nodes that hold a particular input file. Duplicate sites are omitted.
    case place(UInt64, epoch: UInt64, [ReplicaID], sites: [[ReplicaID]] = [])
    /// Records, for display to users, why a run was restarted or has replaced another run.
    ///
    /// Nodes of older versions skip this command, which is harmless.
    case restart(UInt64, epoch: UInt64, JobRestart)
    /// Submits a program that replaces a possibly running predecessor.
    ///
    /// The command is rejected if a job with the same name has an ID greater than `newest`. This command and `confirm`
    /// require ``JobCatalog/handoverVersion``.
    case replace(JobSubmission, newest: UInt64)
    /// Reports that the streams of a replacement are running, which ends its predecessor.
    case confirm(UInt64, epoch: UInt64)
    case view(UInt64, ViewJobChange)
    /// Keeps workers off a node, or allows them again; it requires ``JobCatalog/drainVersion``.
    case drain(node: UInt32, Bool)

    /// The maximum number of workers in one command.
    ///
    /// It also limits the number of sites and of nodes per site.
    package static let workersLimit = 4_096

    /// The maximum number of outputs per job, counting both result outputs and dead-letter outputs.
    private static let outputsLimit = 16

    private enum Tag {
        static let submit: UInt8 = 1
        static let begin: UInt8 = 2
        static let end: UInt8 = 3
        static let commit: UInt8 = 4
        static let cancel: UInt8 = 5
        static let checkpoint: UInt8 = 6
        static let manage: UInt8 = 7
        static let place: UInt8 = 8
        static let restart: UInt8 = 9
        static let replace: UInt8 = 10
        static let confirm: UInt8 = 11
        static let view: UInt8 = 12
        static let drain: UInt8 = 13
    }

    /// The highest command tag that this version supports.
    static let newestKind = Tag.drain

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .submit(let program):
            writer.append(Tag.submit)
            program.append(to: &writer)
        case .replace(let program, let newest):
            Self.append(Tag.replace, newest, to: &writer)
            program.append(to: &writer)
        case .drain(let node, let isDrained): Self.append(Tag.drain, UInt64(node), isDrained ? 1 : 0, to: &writer)
        case .begin(let id): Self.append(Tag.begin, id, to: &writer)
        case .cancel(let id): Self.append(Tag.cancel, id, to: &writer)
        case .confirm(let id, let epoch): Self.append(Tag.confirm, id, epoch, to: &writer)
        case .view(let id, let change):
            Self.append(Tag.view, id, to: &writer)
            change.append(to: &writer)
        case .end(let id, let epoch, let state, let detail):
            Self.append(Tag.end, id, epoch, to: &writer)
            writer.append(state.rawValue)
            writer.append(counted: detail.utf8)
        case .commit(let id, let epoch, let outputs):
            Self.append(Tag.commit, id, epoch, to: &writer)
            writer.append(UInt32(outputs.count))
            for output in outputs { writer.append(counted: output.utf8) }
        case .checkpoint(let id, let epoch, let checkpoint):
            Self.append(Tag.checkpoint, id, epoch, to: &writer)
            checkpoint.append(to: &writer)
        case .manage(let id, let epoch, let manager):
            Self.append(Tag.manage, id, epoch, to: &writer)
            writer.append(manager.node)
            writer.append(manager.incarnation)
        case .place(let id, let epoch, let nodes, let sites):
            Self.append(Tag.place, id, epoch, to: &writer)
            Self.append(nodes, to: &writer)
            writer.append(UInt32(sites.count))
            for site in sites { Self.append(site, to: &writer) }
        case .restart(let id, let epoch, let restart):
            Self.append(Tag.restart, id, epoch, to: &writer)
            writer.append(restart.cause.rawValue)
            Self.append([restart.node], to: &writer)
            writer.append(UInt64(bitPattern: restart.lastAt))
            writer.append(counted: restart.reason.utf8)
            if let fault = restart.recordedFault { writer.append(counted: fault.rawValue.utf8) }
        }
        return writer.bytes
    }

    private static func append(_ tag: UInt8, _ numbers: UInt64..., to writer: inout ByteWriter) {
        writer.append(tag)
        for number in numbers { writer.append(number) }
    }

    private static func append(_ nodes: [ReplicaID], to writer: inout ByteWriter) {
        writer.append(UInt32(nodes.count))
        for node in nodes {
            writer.append(node.node)
            writer.append(node.incarnation)
        }
    }

    private static func nodes(_ reader: inout ByteReader) -> [ReplicaID]? {
        guard let count = reader.read(UInt32.self), count <= Self.workersLimit else { return nil }
        let nodes = (0..<count).compactMap { _ in Self.node(&reader) }
        return nodes.count == count ? nodes : nil
    }

    package init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes[...])
        guard let tag = reader.read(UInt8.self), let command = Self.command(tag, &reader), reader.count == 0 else {
            return nil
        }
        self = command
    }

    private static func node(_ reader: inout ByteReader) -> ReplicaID? {
        guard let node = reader.read(UInt32.self), let incarnation = reader.read(UInt32.self) else { return nil }
        return ReplicaID(node: node, incarnation: incarnation)
    }

    private static func command(_ tag: UInt8, _ reader: inout ByteReader) -> JobCommand? {
        if tag == Tag.submit { return JobSubmission(&reader).map { .submit($0) } }
        guard let id = reader.read(UInt64.self) else { return nil }
        switch tag {
        case Tag.drain:
            guard let node = UInt32(exactly: id), let flag = reader.read(UInt64.self), flag <= 1 else { return nil }
            return .drain(node: node, flag == 1)
        case Tag.begin: return .begin(id)
        case Tag.cancel: return .cancel(id)
        case Tag.replace: return JobSubmission(&reader).map { .replace($0, newest: id) }
        case Tag.confirm: return reader.read(UInt64.self).map { .confirm(id, epoch: $0) }
        case Tag.view: return ViewJobChange.read(from: &reader).map { .view(id, $0) }
        case Tag.commit:
            guard let epoch = reader.read(UInt64.self), let count = reader.read(UInt32.self),
                count <= Self.outputsLimit
            else { return nil }
            let outputs = (0..<count).compactMap { _ in reader.readText(limit: JobSubmission.parameterBytesLimit) }
            return outputs.count == count ? .commit(id, epoch: epoch, outputs: outputs) : nil
        case Tag.checkpoint:
            guard let epoch = reader.read(UInt64.self), let checkpoint = StreamCheckpoint(&reader) else { return nil }
            return .checkpoint(id, epoch: epoch, checkpoint)
        case Tag.manage:
            guard let epoch = reader.read(UInt64.self), let manager = Self.node(&reader) else { return nil }
            return .manage(id, epoch: epoch, manager)
        case Tag.place:
            guard let epoch = reader.read(UInt64.self), let nodes = Self.nodes(&reader),
                let count = reader.read(UInt32.self), count <= Self.workersLimit
            else { return nil }
            let sites = (0..<count).compactMap { _ in Self.nodes(&reader) }
            return sites.count == count ? .place(id, epoch: epoch, nodes, sites: sites) : nil
        case Tag.restart:
            guard let epoch = reader.read(UInt64.self),
                let cause = reader.read(UInt8.self).flatMap({ JobRestart.Cause(rawValue: $0) }),
                let node = Self.nodes(&reader)?.first, let time = reader.read(UInt64.self),
                let reason = reader.readText(limit: JobRestart.reasonBytesLimit)
            else { return nil }
            var restart = JobRestart(cause, because: reason, on: node, at: Int64(bitPattern: time))
            if reader.count > 0 {
                guard let name = reader.readText(limit: JobRestart.reasonBytesLimit) else { return nil }
                restart.recordedFault = JobFault(name: name)
            }
            return .restart(id, epoch: epoch, restart)
        case Tag.end:
            guard let epoch = reader.read(UInt64.self),
                let state = reader.read(UInt8.self).flatMap({ JobCatalog.Job.State(rawValue: $0) }),
                let detail = reader.readText(limit: JobCatalog.detailBytesLimit)
            else { return nil }
            return .end(id, epoch: epoch, state, detail: detail)
        default: return nil
        }
    }
}

/// The result of a ``JobCommand``.
package enum JobOutcome: Hashable, Sendable {
    /// The command succeeded.
    ///
    /// The value is the job ID, or the epoch of the run that was started.
    case done(UInt64)
    /// The job does not exist or has ended, or the run has been superseded.
    case refused
    /// The command could not be decoded because another version of Weir wrote it.
    case unreadable

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .done(let number):
            writer.append(0 as UInt8)
            writer.append(number)
        case .refused: writer.append(1 as UInt8)
        case .unreadable: writer.append(2 as UInt8)
        }
        return writer.bytes
    }

    package init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes[...])
        switch reader.read(UInt8.self) {
        case 0:
            guard let number = reader.read(UInt64.self) else { return nil }
            self = .done(number)
        case 1: self = .refused
        case 2: self = .unreadable
        default: return nil
        }
    }
}
