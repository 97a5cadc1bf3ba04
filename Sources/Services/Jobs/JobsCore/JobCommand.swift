package import ClusterCore
package import CoreTypes
import WireFormat

/// A program as it is submitted.
package struct JobSubmission: Hashable, Sendable {
    package static let sourceBytesLimit = 1 << 20
    package static let nameBytesLimit = 1_024
    package static let parametersLimit = 256
    package static let parameterBytesLimit = 64 << 10

    /// What messages call the program: a file's name.
    package var name: String
    package var source: [UInt8]

    /// Name and value of each that its submitter set, in the order of the names.
    package var parameters: [(name: String, value: String)]

    package var settings: RunSettings

    /// The job from whose checkpoints its streams continue; 0 if there is none.
    package var predecessor: UInt64 = 0

    /// The savepoint that its streams begin from, as each node finds it; empty: none.
    package var savepoint = ""

    /// The one job of the program that is meant, with its options as they were evaluated where it was submitted; empty: the
    /// program runs as a whole.
    package var job = ""
    package var optionValues: [UInt8] = []

    /// A submission that comes again with the same key is the same job.
    package var key: IdempotencyKey?

    var notes = JobNotes()

    /// Takes the parameters of a program that this one goes on from, but for those that it has itself, and for what Weir notes.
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

    /// Whether it is within the limits: only then can it be read again.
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

/// A change of the ``JobCatalog``.
package enum JobCommand: Hashable, Sendable {
    case submit(JobSubmission)
    /// A node takes a job on: from here on only this run counts.
    case begin(UInt64)
    case end(UInt64, epoch: UInt64, JobCatalog.Job.State, detail: String)
    /// Asks whether a run still counts, before it does what can't be taken back: it makes output visible.
    ///
    /// `outputs`: By what the next run knows it again, if this one is lost.
    case commit(UInt64, epoch: UInt64, outputs: [String])
    case cancel(UInt64)
    /// Makes a checkpoint of a stream exist: from here on the job goes on from it.
    case checkpoint(UInt64, epoch: UInt64, StreamCheckpoint)
    /// Says who drives a run: it goes on with it whoever leads.
    case manage(UInt64, epoch: UInt64, ReplicaID)
    /// Says on which nodes the workers of a run are, by their places, and where its input is.
    ///
    /// `sites` are the nodes that have a file, for all files; each of its sets once.
    case place(UInt64, epoch: UInt64, [ReplicaID], sites: [[ReplicaID]] = [])
    /// Says why a run is begun again, or has taken the place of another: for people.
    ///
    /// A node of an older version passes over it, and nothing depends on that.
    case restart(UInt64, epoch: UInt64, JobRestart)
    /// Submits a program whose predecessor may still run, unless a job of the same name is newer than `newest`.
    ///
    /// This command and the next one need ``JobCatalog/handoverVersion``.
    case replace(JobSubmission, newest: UInt64)
    /// Reports that the streams of a replacement run, which ends its predecessor.
    case confirm(UInt64, epoch: UInt64)

    /// Workers of a job that one command may have; and nodes of a site, and sites.
    package static let workersLimit = 4_096

    /// Outputs of one job: its results, and records that failed.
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
    }

    /// Of those that this version knows.
    static let newestKind = Tag.confirm

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .submit(let program):
            writer.append(Tag.submit)
            program.append(to: &writer)
        case .replace(let program, let newest):
            Self.append(Tag.replace, newest, to: &writer)
            program.append(to: &writer)
        case .begin(let id): Self.append(Tag.begin, id, to: &writer)
        case .cancel(let id): Self.append(Tag.cancel, id, to: &writer)
        case .confirm(let id, let epoch): Self.append(Tag.confirm, id, epoch, to: &writer)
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
        case Tag.begin: return .begin(id)
        case Tag.cancel: return .cancel(id)
        case Tag.replace: return JobSubmission(&reader).map { .replace($0, newest: id) }
        case Tag.confirm: return reader.read(UInt64.self).map { .confirm(id, epoch: $0) }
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
            let restart = JobRestart(cause, because: reason, on: node, at: Int64(bitPattern: time))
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

/// What came of a ``JobCommand``.
package enum JobOutcome: Hashable, Sendable {
    /// The id of the job, or the epoch of the run that was begun.
    case done(UInt64)
    /// There is no such job, or it has ended, or another run counts.
    case refused
    /// A command of another version.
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
