import ClusterCore
package import CoreTypes
import WireFormat

/// A change to the job of a materialized view, which requires ``JobCatalog/viewsVersion``.
package enum ViewJobChange: Hashable, Sendable {
    /// Asks for a checkpoint that covers all input so far, and restarts the job if it has failed.
    ///
    /// The outcome is the token that this checkpoint will have.
    case refresh
    /// Restarts a job that has failed, which its readers regard as failed until it commits a checkpoint.
    case retry
    /// Cancels a job that no view needs any more.
    case retire
    /// Discards the state of a retired job that has ended, which may then be evicted.
    case release
    /// Records that the holders of the given checkpoint have copies of it, unless there is a newer one.
    case copied(StreamCheckpoint)
    /// Restarts a stream from its checkpoint with a script of the same meaning, which requires
    /// ``JobCatalog/layersVersion``.
    case rewrite(script: [UInt8], parallelism: Int?)

    func append(to writer: inout ByteWriter) {
        switch self {
        case .refresh: writer.append(0 as UInt8)
        case .retry: writer.append(4 as UInt8)
        case .retire: writer.append(1 as UInt8)
        case .release: writer.append(2 as UInt8)
        case .copied(let checkpoint):
            writer.append(3 as UInt8)
            checkpoint.append(to: &writer)
        case .rewrite(let script, let parallelism):
            writer.append(5 as UInt8)
            writer.append(UInt32(clamping: parallelism ?? 0))
            writer.append(counted: script)
        }
    }

    private static func readRewrite(from reader: inout ByteReader) -> Self? {
        guard let count = reader.read(UInt32.self), count <= RunSettings.parallelismLimit,
            let script = reader.readCounted(limit: JobSubmission.sourceBytesLimit)
        else { return nil }
        return .rewrite(script: Array(script), parallelism: count == 0 ? nil : Int(count))
    }

    static func read(from reader: inout ByteReader) -> Self? {
        switch reader.read(UInt8.self) {
        case 0: .refresh
        case 1: .retire
        case 2: .release
        case 3: StreamCheckpoint(&reader).map { .copied($0) }
        case 4: .retry
        case 5: Self.readRewrite(from: &reader)
        default: nil
        }
    }
}

extension JobSubmission {
    /// The start of the ``optionValues`` of a view's job.
    ///
    /// No earlier release accepts option values for a SQL job, so the rules for views cannot apply to an entry that such
    /// a release has also applied. A reserved parameter would lack that property.
    private static let viewMark = Array("\u{2}weir.view".utf8)

    /// The number of consecutive restarts after which a view fails.
    ///
    /// Their delays outlast the worker of a lost manager.
    private static let viewRestartLimit: UInt32 = 6

    /// Creates the job that computes one generation of a materialized view.
    package init(view: String, generation: String, script: [UInt8]) {
        let key = IdempotencyKey(bytes: Array(generation.utf8))
        // The name becomes that of a directory, and its end identifies the job's replication slots.
        let name = view.utf8.prefix(160).map { $0 == UInt8(ascii: "/") || $0 < 0x20 ? UInt8(ascii: "_") : $0 }
        self.init(name: "\(String(decoding: name, as: UTF8.self)).\(generation).sql", source: script, key: key)
        self.optionValues = Self.viewMark
        self.settings.workerCount = 1
        self.restart = RestartPolicy(limit: Self.viewRestartLimit)
    }

    /// The name of the materialized view that the job computes or has computed.
    package var viewName: String? {
        self.isView ? self.name.split(separator: ".").dropLast(2).joined(separator: ".") : nil
    }

    /// The token of the latest ``ViewJobChange/refresh``, or 0 if there was none.
    package fileprivate(set) var refreshToken: Int64 {
        get { Int64(String(decoding: self.optionValues.dropFirst(Self.viewMark.count), as: UTF8.self)) ?? 0 }
        set { self.optionValues = Self.viewMark + "\(newValue)".utf8 }
    }

    /// Whether the job computes, or has computed, a materialized view.
    package var isView: Bool { self.optionValues.first == 2 && self.optionValues.starts(with: Self.viewMark) }

    /// Whether the job belongs to a view and has not been released.
    package var holdsView: Bool { self.key != nil && self.isView }
}

extension JobCatalog.Job {
    /// Whether the job of a failed view is running again, but has not recovered yet.
    package var isRetrying: Bool { !self.state.isTerminal && !self.detail.isEmpty && self.program.isView }
}

/// What the readers of a materialized view need to know about the job of one generation.
package struct GenerationJob: Hashable, Sendable {
    package let id: UInt64
    package let generation: String
    package let epoch: UInt64
    package let state: JobCatalog.Job.State
    package let isRetired: Bool
    package let checkpoint: StreamCheckpoint?
}

extension JobCatalog {
    /// The version of the jobs service that introduced materialized views and the SQL catalog.
    package static let viewsVersion = 5

    /// The number of released jobs of views that are retained, so that refreshes do not displace other jobs.
    static let releasedViewsLimit = 32

    /// The query whose response ``generationJobs(from:)`` decodes.
    package static let generationsQuery: [UInt8] = [1]

    package var generationJobs: [GenerationJob] { self.jobs.compactMap(GenerationJob.init) }

    var generationsReply: [UInt8] {
        var writer = ByteWriter()
        for job in self.generationJobs {
            writer.append(job.id)
            writer.append(counted: job.generation.utf8)
            writer.append(job.epoch)
            writer.append(job.state.rawValue)
            writer.append(UInt8(job.isRetired ? 1 : 0) | (job.checkpoint == nil ? 0 : 2))
            job.checkpoint?.append(to: &writer)
        }
        return writer.bytes
    }

    /// Decodes the response to ``generationsQuery``, or returns nil if it is malformed.
    package static func generationJobs(from reply: [UInt8]) -> [GenerationJob]? {
        var reader = ByteReader(reply[...])
        var jobs: [GenerationJob] = []
        while reader.count > 0 {
            guard let id = reader.read(UInt64.self), let name = reader.readText(limit: JobSubmission.nameBytesLimit),
                let epoch = reader.read(UInt64.self),
                let state = reader.read(UInt8.self).flatMap({ Job.State(rawValue: $0) }),
                let flags = reader.read(UInt8.self)
            else { return nil }
            let last = flags & 2 == 0 ? nil : StreamCheckpoint(&reader)
            guard flags & 2 == 0 || last != nil else { return nil }
            jobs.append(
                .init(id: id, generation: name, epoch: epoch, state: state, isRetired: flags & 1 != 0, checkpoint: last)
            )
        }
        return jobs
    }

    mutating func change(view id: UInt64, _ change: ViewJobChange, at index: UInt64) -> JobOutcome {
        guard let place = self.place(id), self.jobs[place].program.holdsView else { return .refused }
        var job = self.jobs[place]
        switch change {
        case .refresh:
            guard !job.isCancelRequested else { return .refused }
            job.program.refreshToken = Int64(clamping: index)
            if job.state == .failed || job.isRetrying { (job.state, job.epoch, job.detail) = (.submitted, index, "") }
        case .retry:
            guard job.state == .failed, !job.isCancelRequested else { return .refused }
            (job.state, job.epoch) = (.submitted, index)
        case .rewrite(let script, let parallelism):
            guard !job.isCancelRequested else { return .refused }
            guard job.program.source != script || job.program.settings.parallelism != parallelism else { break }
            (job.program.source, job.program.settings.parallelism) = (script, parallelism)
            (job.state, job.epoch, job.detail) = (.submitted, index, "")
        case .retire:
            // The rows are discarded, so the run is fenced off without a final checkpoint.
            job.isCancelRequested = true
            if !job.state.isTerminal { job.state = .cancelled }
        case .release:
            guard job.isCancelRequested else { return .refused }
            (job.program.key, job.checkpoints) = (nil, [])
        case .copied(let copy):
            guard let known = job.checkpoints.first, known.number == copy.number, known.digest == copy.digest else {
                return .refused
            }
            let holders = copy.holders + known.holders.filter { !copy.holders.contains($0) }
            job.checkpoints[0].holders = Array(holders.prefix(StreamCheckpoint.holdersLimit))
        }
        self.jobs[place] = job
        let released = self.jobs.indices.filter { self.jobs[$0].program.isView && self.jobs[$0].program.key == nil }
        if released.count > Self.releasedViewsLimit { self.jobs.remove(at: released[0]) }
        return .done(index)
    }
}

extension StreamSupervisor.CopyCommand {
    private static let repairFlag: UInt64 = 1 << 63

    /// Creates a command that adds a copy of a committed checkpoint, and belongs to no run.
    package init(repairing checkpoint: StreamCheckpoint, on node: ReplicaID, random: UInt64) {
        self.init(number: random | Self.repairFlag, node: node, checkpoints: [checkpoint])
    }

    /// Whether the command must leave the node's other checkpoints and its worker alone.
    package var isRepair: Bool { self.number & Self.repairFlag != 0 }
}

extension SlotQueue {
    /// The number of running views that share one slot, because most views are idle most of the time.
    package static let viewsPerSlot = 32
}

extension GenerationJob {
    /// Describes a job, or returns nil if it does not belong to a view.
    package init?(_ job: JobCatalog.Job) {
        guard job.program.isView, let key = job.program.key else { return nil }
        self.init(
            id: job.id,
            generation: String(decoding: key.bytes, as: UTF8.self),
            epoch: job.epoch,
            state: job.isRetrying ? .failed : job.state,
            isRetired: job.isCancelRequested,
            checkpoint: job.checkpoints.first
        )
    }
}
