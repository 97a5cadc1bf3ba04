package import BackupStorage
package import ConnectorKit
internal import CoreTypes
internal import Engine
package import JobsCore
internal import Platform
internal import Storage
package import WorkerService

/// The command-line options for streams.
package struct StreamingOptions: Sendable {
    /// The directory for checkpoints, with a subdirectory for each stream, or nil to take no checkpoints.
    package var stateDirectory: String?

    /// The steps of the test that runs the stream, if any.
    package var script: (any StreamScript)?

    /// The checkpoint timeout in milliseconds.
    ///
    /// `minimumPause` is the minimum pause between checkpoints.
    package var checkpointTimeout: Int64 = 600_000
    package var minimumPause: Int64 = 0

    /// The alignment timeout in milliseconds, after which a checkpoint becomes unaligned and its barriers overtake
    /// in-flight records.
    ///
    /// `Int64.max` disables unaligned checkpoints.
    package var alignmentTimeout: Int64 = 10_000

    /// A callback that is invoked once a checkpoint is on disk and blocks until the checkpoint is committed.
    ///
    /// If nil, a checkpoint is committed as soon as it is on disk.
    package var agree: (@Sendable (StreamCheckpoint, _ position: Int64) -> Void)?

    /// Returns the places of the state that a stream's workers have written, if the program runs on a cluster.
    package var locator: (@Sendable (_ stream: String) -> ShareLocator?)?

    /// The number of checkpoints to retain.
    package var retainedCheckpoints = 3

    /// Whether to resume from the newest checkpoint.
    package var resumes = false

    /// The checkpoint to start from, if any: either `…/checkpoint-N`, or a directory with a subdirectory of checkpoints
    /// for each stream.
    package var beginning: String?

    /// The downloader of ``beginning``, if that is in a bucket.
    package var remote: RemoteSavepoint?

    /// Whether all windows are fired when a stream is stopped.
    package var drains = false

    /// Whether state that the program no longer uses may be dropped.
    package var allowsDrop = false

    /// Whether state is kept although the definitions that computed it have changed.
    package var keepsState: Bool = false

    /// Whether a stream without a checkpoint may start although another run has written its sinks.
    package var startsOver: Bool = false

    /// The program that `weir run` has started, or nil for any other run.
    package var origin: RunOrigin?

    /// The number by which sinks refer to this run, which all of its streams share.
    private let writer: Int64 = SinkClaim.writer(from: SystemEntropy().next())

    /// Whether duplicate delivery of output is allowed.
    package var allowsDuplicates = false

    /// The requests to the stream of a materialized view.
    package var catchUps = CatchUpRequests()

    /// The list in which the streams enter themselves while they run, if their records can be watched.
    package var sampled: SampledStreams?

    /// The program's entry in the job catalog, if it runs on a cluster.
    package var ownJob: OwnJob?

    /// The record of the program's batch jobs, which every checkpoint includes.
    package var batches: BatchRecorder?

    /// Returns the least interval between early checkpoints that the manager of the job allows.
    package var leastInterval: @Sendable () -> Int64 = { 0 }

    package init() {}
}

extension StreamingOptions {
    /// Returns the options of one run of the stream with the given name.
    ///
    /// Every incarnation after the first resumes from the newest checkpoint.
    package func options(
        of name: String,
        _ settings: RunSettings,
        incarnation: Int = 1
    ) throws(ConnectorError) -> StreamOptions {
        var options = StreamOptions()
        if let directory = self.stateDirectory {
            guard !name.contains("/"), !["", ".", ".."].contains(name) else {
                let message =
                    "cannot store checkpoints of a stream named \(name): its name is not valid as a directory name"
                throw ConnectorError(.user, retry: .never, message)
            }
            let path = "\(directory)/\(name)"
            let store = DiskCheckpointStore(disk: LocalDisk(), directory: path)
            options.store = store
            if let agree {
                let isFenced: @Sendable () -> Bool = { [tenant = Tenant.current] in tenant?.isEvicted == true }
                options.store = AgreedCheckpointStore(store, isFenced: isFenced) { manifest in
                    var checkpoint = StreamCheckpoint(
                        job: 0,
                        stream: name,
                        number: manifest.number,
                        digest: manifest.digest
                    )
                    checkpoint.shares = manifest.shares
                    agree(checkpoint, manifest.positionSum)
                }
            }
            (options.stateDirectory, options.locator) = (path, self.locator?(name))
        }
        if let interval = settings.checkpointInterval { options.checkpoints.interval = interval }
        options.requestedInterval = settings.checkpointInterval
        options.checkpoints.timeout = self.checkpointTimeout
        options.checkpoints.minimumPause = self.minimumPause
        options.checkpoints.alignmentTimeout = self.alignmentTimeout
        options.checkpoints.retainedCount = self.retainedCheckpoints
        options.resumes = self.resumes || incarnation > 1
        // A stream that resumes from its own checkpoint ignores the savepoint, which may no longer exist.
        let hasOwn = options.resumes && (try? options.store?.list())?.numbers.isEmpty == false
        if let beginning, !hasOwn, self.remote == nil { options.beginning = try Self.checkpoint(beginning, of: name) }
        options.untilIdle = settings.untilIdle
        options.waitsForOutages = { [ownJob] in
            guard let ownJob else { return hasOwn && settings.untilIdle == nil }
            // A replacement must fail instead, so that its predecessor resumes.
            return hasOwn && (try? ownJob.read())?.handover == nil
        }
        options.leastInterval = self.leastInterval
        (options.drains, options.script) = (self.drains, self.script)
        options.batches = self.batches
        options.allowsDrop = self.allowsDrop
        options.allowsDuplicates = self.allowsDuplicates
        (options.keepsState, options.startsOver) = (self.keepsState, self.startsOver)
        (options.origin, options.ownJob, options.writer) = (self.origin, self.ownJob, self.writer)
        do { try self.download(name, &options, hasOwn: hasOwn) } catch {
            throw ConnectorError(.user, retry: .never, "cannot start from '\(self.remote?.name ?? "")': \(error)")
        }
        return options
    }

    private func download(_ name: String, _ options: inout StreamOptions, hasOwn: Bool) throws {
        guard let remote else { return }
        if remote.address.takesOver, let directory = options.stateDirectory {
            guard try remote.install(name, in: directory) else {
                if !hasOwn {
                    options.note = "'\(remote.name)' has no savepoint of this stream, so it started without state"
                }
                return
            }
            (options.takesOver, options.resumes) = (true, true)
        } else if !hasOwn, let copy = try remote.copy(of: name, in: options.stateDirectory) {
            options.beginning = (copy.store, copy.number)
            guard copy.hasPendingOutput else { return }
            options.note =
                "the savepoint's last output may not have been delivered; if its job was lost, use --take-over"
        }
    }

    /// Returns a stream's parallelism, given `threadCount` available threads.
    ///
    /// Unless a parallelism is specified, a stream that resumes from a checkpoint keeps the checkpoint's parallelism,
    /// even on fewer machines, because not all checkpointed state can be repartitioned.
    package func parallelism(of name: String, _ settings: RunSettings, threadCount: Int) throws(ConnectorError) -> Int {
        let standard = min(threadCount, CompiledStream.keyGroupCount)
        guard settings.parallelism == nil else { return standard }
        guard let manifest = try self.startingManifest(of: name, settings) else { return standard }
        // Each worker needs a subtask.
        let least = manifest.channelIDs.isEmpty ? settings.workerCount ?? 1 : 1
        return min(max(manifest.parallelism, least, 1), CompiledStream.keyGroupCount)
    }

    /// Returns the parallelism of the stream's own checkpoint, if the stream resumes from it and it is unaligned.
    package func unalignedParallelism(of name: String, _ settings: RunSettings) -> Int? {
        guard let options = try? self.options(of: name, settings), options.beginning == nil,
            let manifest = try? self.startingManifest(of: name, settings), !manifest.channelIDs.isEmpty,
            (1...CompiledStream.keyGroupCount).contains(manifest.parallelism)
        else { return nil }
        return manifest.parallelism
    }

    /// Returns the generation of the SQL planner in the checkpoint from which a stream starts, if it has SQL state.
    ///
    /// For a checkpoint without such state, the result is the generation recorded in it, or else `ifUnrecorded`.
    package func plannerGeneration(of name: String, _ settings: RunSettings, ifUnrecorded: Int? = nil) -> Int? {
        let prefix = "generation "
        guard let manifest = try? self.startingManifest(of: name, settings) else { return nil }
        let recorded = manifest.fingerprints?[CheckpointManifest.plannerOwner]?["generation"].map { Int(clamping: $0) }
        return manifest.operators.values.filter { $0.hasPrefix(prefix) }
            .compactMap { Int($0.dropFirst(prefix.count).prefix { $0 != ";" }) }.max() ?? recorded ?? ifUnrecorded
    }

    /// Returns the manifests in the savepoint from which the program starts, which may lack some of the streams.
    func savepointManifests(of streams: [String]) throws(ConnectorError) -> [CheckpointManifest] {
        guard let beginning else { return [] }
        var (manifests, problem): ([CheckpointManifest], ConnectorError?) = ([], nil)
        for stream in streams {
            do {
                if let remote {
                    if let manifest = try remote.manifest(of: stream) { manifests.append(manifest) }
                } else {
                    let (store, number) = try Self.checkpoint(beginning, of: stream)
                    manifests.append(try store.manifest(number))
                }
            } catch let error as ConnectorError where self.remote == nil {
                problem = error
            } catch {
                problem = ConnectorError(
                    .user,
                    retry: .never,
                    "cannot start from '\(self.remote?.name ?? beginning)': \(error)"
                )
            }
        }
        if let problem, manifests.isEmpty { throw problem }
        return manifests
    }

    /// Returns the manifest from which a stream starts, which may lack its settled splits.
    private func startingManifest(
        of name: String,
        _ settings: RunSettings
    ) throws(ConnectorError) -> CheckpointManifest? {
        let options = try self.options(of: name, settings)
        // Skip unreadable checkpoints here, because the run reports them later.
        if options.resumes, let directory = options.stateDirectory {
            // A cluster's store sets a damaged blob aside when it reads it, and the run would then find it missing.
            let store = DiskCheckpointStore(disk: LocalDisk(), directory: directory)
            for number in ((try? store.list())?.numbers ?? []).reversed() {
                if let manifest = try? store.storedManifest(number) { return manifest }
            }
        }
        return options.beginning.flatMap { store, number in try? store.manifest(number) }
    }

    /// Returns the checkpoint at the given path.
    ///
    /// If the path is not a `checkpoint-N` directory, returns the latest checkpoint in its subdirectory named after the
    /// stream.
    private static func checkpoint(
        _ path: String,
        of stream: String
    ) throws(ConnectorError) -> (store: any CheckpointStore, number: Int64) {
        var path = path[...]
        while path.count > 1, path.last == "/" { path.removeLast() }
        let name = path.split(separator: "/").last ?? ""
        guard name.hasPrefix("checkpoint-"), let number = Int64(name.dropFirst("checkpoint-".count)) else {
            let store = DiskCheckpointStore(disk: LocalDisk(), directory: "\(path)/\(stream)")
            if let newest = (try? store.list())?.numbers.last { return (store, newest) }
            let message =
                "cannot start from '\(path)': it is not a checkpoint-N directory, and has no subdirectory \(stream) "
                + "that contains one"
            throw ConnectorError(.user, retry: .never, message)
        }
        let parent = path.dropLast(name.count)
        return (DiskCheckpointStore(disk: LocalDisk(), directory: parent.isEmpty ? "." : String(parent)), number)
    }
}
