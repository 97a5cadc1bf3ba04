import APIClient
import BackupCore
import BackupStorage
import CatalogCore
import ClusterService
import CoreTypes
import DataCore
import Environment
import FluentSyntax
import FoundationEssentials
internal import JobManagement
import JobsCore
import NIOCore
internal import NodeRuntime
import ObjectStorage
import Platform
import ProgramRuntime

/// One attempt to back up a cluster's programs, streams and store.
///
/// Isolation: a dedicated thread, because every method blocks.
struct BackupWriter {
    let data: DataAccess
    let external: ExternalSpaces
    let runtime: RuntimeConfiguration
    let settings: BackupSettings
    let isCancelled: @Sendable () -> Bool

    /// The time for which an attempt waits for the replacement of a job, after which it fails.
    private static let handoverSeconds = 60

    /// The maximum number of snapshots that are compared with the checkpoints, after which an attempt fails.
    private static let snapshotAttemptLimit = 40

    private var node: ClusterNode { self.data.node }

    func run(_ status: BackupStatus) -> BackupSchedule.Outcome {
        let startedAt = SystemWallClock().millisecondsSince1970
        do {
            let root = try BackupFolder(self.settings.location, in: self.settings.stores, isCancelled: self.isCancelled)
            let series = root[status.series]
            let folder = series[BackupSeries.folder(of: status.attempt)]
            // The listing also reveals a wrong bucket or key while the cluster is still empty.
            let newest = BackupSeries(keys: try series.keys()).complete.last
            if let newest, newest >= status.attempt { return .behind(newest) }
            let written = Result { try self.write(to: folder, in: series, at: startedAt, evenIfEmpty: newest != nil) }
            let cleaned = Result {
                try series.removeBackups(after: status.attempt, keeping: self.settings.retainedCount)
            }
            guard try written.get() else { return .empty }
            if case .failure(let error) = cleaned {
                return .failed("\(folder.url) is complete, but older backups were not removed: \(error)")
            }
            return .complete(url: folder.url.text, startedAt: startedAt)
        } catch {
            return .failed("\(error)")
        }
    }

    private func write(
        to folder: BackupFolder,
        in series: BackupFolder,
        at time: Int64,
        evenIfEmpty: Bool
    ) throws -> Bool {
        var manifest = BackupManifest(createdAt: time)
        let jobs = try self.jobs().compactMap(self.stage)
        let snapshot = try self.snapshot(matching: jobs.map(\.staged))
        var lines = try Self.blocking { [external] in try await SnapshotStream(of: snapshot.store, and: external) }
        guard evenIfEmpty || !lines.isEmpty || !jobs.isEmpty else { return false }
        manifest.dataChecksum = try folder[BackupManifest.dataName].write {
            let (part, rest) = try Self.blocking { [lines] in
                var rest = lines
                let part = try await rest.next()
                return (part, rest)
            }
            lines = rest
            return Array((part ?? "").utf8)
        }
        manifest.spaceCount = lines.spaceCount
        for (job, staged) in jobs {
            var entry = Self.entry(of: job)
            entry.saveCalls(of: job, in: snapshot.store)
            let (origin, target) = (job.program.savepoint, folder[entry.id])
            // A restored queue has other item numbers, and starts with the first item that is unread.
            entry.streams = try staged.upload(to: target, omitting: snapshot.queueSplits).map(\.stream)
            entry.readsChanges = staged.splits.contains(where: StorePositions.isChangeFeed)
            if !entry.streams.isEmpty {
                if origin.isEmpty { try target[RemoteSavepoint.allStreamsName].write([]) }
            } else if !origin.isEmpty {
                let address = SavepointAddress(origin)
                (entry.submission.from, entry.submission.takeOver) = (address?.url.text ?? origin, address?.takesOver)
                if let url = address?.url, series.url.encloses(url),
                    let name = BackupSeries.reference(to: series.relative(url.key))
                {
                    try folder[name].write([])
                }
            }
            manifest.jobs.append(entry)
        }
        let bytes = Array(try ByteBuffer.json(manifest).readableBytesView)
        guard bytes.count <= BackupManifest.bytesLimit else {
            throw BackupError("the programs of the running jobs exceed \(BackupManifest.bytesLimit >> 20) MiB")
        }
        try folder[BackupSeries.manifestName].write(bytes)
        return true
    }

    private func stage(_ job: JobCatalog.Job) throws -> (job: JobCatalog.Job, staged: StagedSavepoints)? {
        do { return (job, try StagedSavepoints(of: job.id, on: self.node, isCancelled: self.isCancelled)) } catch {
            let problem = "cannot save \(JobName.text(of: job.id)): \(error)"
            // The nodes that held the state of a stopped job may have been replaced since.
            guard job.state.isTerminal else { throw BackupError(problem) }
            self.node.note("the backup omits a stopped job: \(problem)")
            return nil
        }
    }

    /// Copies the store after the checkpoints, so that it has all output that they regard as delivered, but before
    /// later checkpoints remove items from the queues that the streams read.
    private func snapshot(matching staged: [StagedSavepoints]) throws -> (store: DataStore, queueSplits: Set<String>) {
        for attempt in 1...Self.snapshotAttemptLimit where !self.isCancelled() {
            for savepoints in staged { try savepoints.refresh(failureCount: attempt - 1) }
            let store = try Self.blocking { [data] in try await data.copy() }
            let positions = StorePositions(staged.flatMap(\.splits), in: store)
            // A stream that has failed may never remove its last items, which it then reads again.
            let allowsRepeats = attempt > Self.snapshotAttemptLimit / 2
            if !positions.lacksUnreadItems, allowsRepeats || !positions.hasReadItems {
                if positions.hasReadItems {
                    self.node.note("the backup has queue items that a stream has already read")
                }
                return (store, positions.queueSplits)
            }
            Wakeup().wait(milliseconds: 50)
        }
        throw BackupError("the streams that read queues take checkpoints too often; increase --checkpoint-interval")
    }

    /// Returns the jobs that run until they are cancelled, and the failed streams that no job has succeeded.
    private func jobs() throws -> [JobCatalog.Job] {
        let client = JobsClient(self.node)
        for _ in 0..<Self.handoverSeconds where !self.isCancelled() {
            let all = try Self.blocking { try await client.all() }
            guard !all.contains(where: { !$0.state.isTerminal && $0.handover != nil }) else {
                Wakeup().wait(milliseconds: 1_000)
                continue
            }
            let wanted = all.filter { job in
                // A view is rebuilt from its definition in the store.
                if job.program.isView { return false }
                guard job.state == .failed, !job.checkpoints.isEmpty else { return !job.state.isTerminal }
                return !all.contains {
                    $0.id > job.id && !$0.checkpoints.isEmpty
                        && ($0.program.predecessor == job.id || $0.program.programName == job.program.programName)
                }
            }
            // The list of all jobs omits their programs.
            return try wanted.compactMap { job in try Self.blocking { try await client.job(job.id) } }.filter { job in
                guard !job.program.isSQL else { return job.program.isStreamingSQL }
                let review = self.runtime.review(job.program) { false }
                return !job.checkpoints.isEmpty || review.definesStream || review.definesActors || review.definesTasks
            }
        }
        throw BackupError("a job has been replacing another for \(Self.handoverSeconds) s; see 'weir jobs'")
    }

    private static func entry(of job: JobCatalog.Job) -> BackupManifest.Job {
        var program = job.program.withoutSecretsInSource
        var isMasked = program.source != job.program.source
        if !program.isSQL {
            let end = PinnedObjects(in: program.source).programLength
            let masked = MaskedProgram(Array(program.source[..<end]))
            (program.source, isMasked) = (masked.bytes + program.source[end...], masked.isChanged)
        }
        let document = ProgramDocument(program, hasStream: true)
        var entry = BackupManifest.Job(id: JobName.text(of: job.id), submission: document.submission)
        (entry.secrets, entry.isMasked) = (document.secrets, isMasked)
        entry.isRunning = !job.state.isTerminal && !job.isCancelRequested
        entry.hasCommittedBatch = job.outputs.contains(where: BatchLedger.isLine)
        entry.submission.restarts = program.restart.limit
        entry.submission.restartDelay = program.restart.delays.map { UInt32(clamping: $0.lowerBound) }
        entry.submission.longestRestartDelay = program.restart.delays.map { UInt32(clamping: $0.upperBound) }
        guard !program.job.isEmpty else { return entry }
        // The options that another process has evaluated may contain the values of secrets.
        let options = String(decoding: program.optionValues, as: UTF8.self)
        entry.isMasked = isMasked || !entry.secrets.isEmpty || Secret.isSecret(options, value: options)
        if !entry.isMasked { entry.submission.options = Data(program.optionValues) }
        return entry
    }

    private static func blocking<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) throws -> Value
    {
        try AwaitedValue { () async -> Result<Value, any Error> in
            do { return .success(try await body()) } catch let problem as Problem {
                return .failure(BackupError(problem.detail))
            } catch { return .failure(error) }
        }.take().get()
    }
}

extension BackupManifest.Job {
    /// Adds the journal of a job to its submission, so that a restore does not repeat its top-level calls.
    fileprivate mutating func saveCalls(of job: JobCatalog.Job, in store: DataStore) {
        let text: String? = ProgramJournal.notes(of: job.journal, in: store)?
            .map { Data($0.content).base64EncodedString() }.joined(separator: " ")
        guard let text, text.utf8.count <= JobSubmission.parameterBytesLimit else { return self.lacksCalls = true }
        // A job that has just been restored may not have copied its calls yet.
        let saved: String = job.program.savedCallText ?? ""
        let longer: String = saved.utf8.count > text.utf8.count ? saved : text
        (self.submission.calls, self.lacksCalls) = (longer.isEmpty ? nil : longer, false)
    }
}
