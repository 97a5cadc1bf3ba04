internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage

/// A store for the stream state on this node's disk.
///
/// It serves the state to other nodes and replicates state from them.
///
/// Isolation: any thread. Replies are sent from the keeper's own threads.
final class StateKeeper: Sendable {
    private struct CopyKey: Hashable {
        let job: UInt64
        let epoch: UInt64
        let order: UInt64
    }

    private struct State {
        /// The cached replies to copy commands, which managers resend several times a second.
        var copies = RememberedReplies<CopyKey>(limit: 1_024)

        /// The latest copy commands that this node has received, by job.
        var commands: [UInt64: NewestCopyCommands] = [:]
    }

    private let node: ClusterNode
    private let id: ReplicaID
    private let files: StateDisk
    private let disk = PrivateDisk()
    private let state = Mutex(State())

    /// The thread for requests that complete quickly.
    private let reader: WorkThread

    /// The threads that perform copies, which may take a long time.
    ///
    /// Each job is assigned to two threads, so a slow copy delays only a few other jobs.
    private let copiers: [WorkThread]
    private static let copierCount: UInt64 = 4

    init(node: ClusterNode, id: ReplicaID) throws(EnvironmentError) {
        self.node = node
        self.id = id
        self.files = StateDisk(nodeDirectory: node.configuration.directory)
        self.reader = try WorkThread(name: "weir-files")
        self.copiers = try (0..<Self.copierCount).map { _ throws(EnvironmentError) in
            try WorkThread(name: "weir-copies")
        }
        try self.disk.createDirectory(self.directory)
    }

    var directory: String { self.files.directory }

    func close() {
        self.reader.close()
        for copier in self.copiers { copier.close() }
    }

    /// Returns the thread that performs all changes to the checkpoints of `job`, or to its shares.
    private func copier(of job: UInt64, isForShares: Bool = false) -> WorkThread {
        self.copiers[Int((job &+ (isForShares ? 1 : 0)) % Self.copierCount)]
    }

    static func folder(of job: UInt64) -> String { "job-\(job)" }

    // MARK: Reading

    /// Handles a file request asynchronously.
    func reply(_ request: NodeRequest, _ give: @escaping @Sendable (NodeReply) -> Void) {
        self.reader.post { give(self.read(request)) }
    }

    private func read(_ request: NodeRequest) -> NodeReply {
        do throws(EnvironmentError) {
            switch request {
            case .list(let path): return .names(try self.files.list(path))
            case .size(let path): return .size(try self.files.openFile(path).size)
            case .read(let path, let offset, let count):
                return .bytes(try self.files.openFile(path).read(at: offset, count: count))
            case .copy, .share, .keepOnly, .progress, .save, .log, .trace, .slots, .runs, .files, .check, .results,
                .find, .hasDirectory, .history, .load, .startups, .health, .file, .inspect, .probe, .fitness, .hold,
                .sample:
                return .problem("the request is not a file request")
            }
        } catch {
            return error.reason == .notFound ? .missing : .problem("\(error)")
        }
    }

    // MARK: Copying

    /// Executes a copy command and replies when it has finished.
    ///
    /// If the request is repeated in the meantime, the reply reports that the copy is in progress.
    ///
    /// `isFree` returns whether all of the job's workers on this node have exited.
    func copy(
        _ order: StreamSupervisor.CopyCommand,
        job: UInt64,
        epoch: UInt64,
        isFree: @escaping @Sendable () -> Bool,
        _ give: @escaping @Sendable (NodeReply) -> Void
    ) {
        guard !order.isRepair else { return self.copier(of: job).post { give(self.repair(order, job: job)) } }
        let key = CopyKey(job: job, epoch: epoch, order: order.number)
        let known = self.state.withLock { state -> NodeReply? in
            if let known = state.copies[key] { return known }
            guard state.commands[job, default: NewestCopyCommands(epoch: epoch)].admit(order, epoch: epoch) else {
                return Self.overtaken
            }
            state.copies.begin(key)
            return nil
        }
        if let known { return give(known) }
        self.copier(of: job).post {
            // A newer command may have arrived while this one was queued.
            let isNewest = self.state.withLock { $0.commands[job]?.admit(order, epoch: epoch) ?? true }
            let reply = isNewest ? self.carryOut(order, job: job, isFree: isFree) : Self.overtaken
            self.state.withLock { $0.copies.end(key, with: reply) }
            give(reply)
        }
    }

    private func repair(_ order: StreamSupervisor.CopyCommand, job: UInt64) -> NodeReply {
        do {
            for checkpoint in order.checkpoints {
                let directory = try self.files.path("\(Self.folder(of: job))/\(checkpoint.stream)")
                try self.fetch(checkpoint, into: DiskCheckpointStore(disk: self.disk, directory: directory), of: job)
            }
            return .done
        } catch {
            return .problem("\(error)")
        }
    }

    private static let overtaken = NodeReply.problem("the copy was superseded by a newer command")

    /// The timeout, in milliseconds, for a terminated worker to exit.
    private static let endTimeout: Int64 = 10_000

    private func carryOut(_ order: StreamSupervisor.CopyCommand, job: UInt64, isFree: () -> Bool) -> NodeReply {
        let folder = "\(self.directory)/\(Self.folder(of: job))"
        do {
            // A node that receives a copy does not run the job's current worker, so any local worker belongs to an
            // earlier run.
            let pause = Wakeup()
            for _ in 0..<Self.endTimeout / 20 where !isFree() { pause.wait(milliseconds: 20) }
            guard isFree() else { return .problem("an earlier worker of the job on that node has not exited") }
            if order.isForWorker {
                try self.removeStreams(of: folder, but: Set(order.checkpoints.map(\.stream)))
            }
            for checkpoint in order.checkpoints {
                try self.hold(checkpoint, sparing: order.spared, in: "\(folder)/\(checkpoint.stream)", of: job)
            }
            return .done
        } catch {
            return .problem("\(error)")
        }
    }

    /// Removes the directories of streams that a run started but never checkpointed.
    private func removeStreams(of folder: String, but kept: Set<String>) throws(CheckpointError) {
        for name in (try? self.disk.list(folder)) ?? [] where !kept.contains(name) {
            try DiskCheckpointStore(disk: self.disk, directory: "\(folder)/\(name)").removeAll(but: [:])
        }
    }

    private func hold(
        _ checkpoint: StreamCheckpoint,
        sparing spared: [StreamCheckpoint],
        in directory: String,
        of job: UInt64
    ) throws(CheckpointError) {
        let store = DiskCheckpointStore(disk: self.disk, directory: directory)
        let kept = (spared + [checkpoint]).filter { $0.stream == checkpoint.stream && $0.job == job }
        try store.removeAll(but: Dictionary(kept.map { ($0.number, $0.digest) }) { $1 })
        try self.fetch(checkpoint, into: store, of: job)
    }

    private func fetch(
        _ checkpoint: StreamCheckpoint,
        into store: DiskCheckpointStore,
        of job: UInt64
    ) throws(CheckpointError) {
        var isHeld = store.holds(checkpoint.number, digest: checkpoint.digest)
        if isHeld, !store.hasBlobs(of: checkpoint.number) { store.restoreLinks(of: checkpoint.number) }
        guard !isHeld || !store.hasBlobs(of: checkpoint.number) || store.hasDamagedCounts(of: checkpoint.number) else {
            return
        }
        var problem = CheckpointError.state(
            "no node has checkpoint \(checkpoint.number) of \(checkpoint.stream) any more"
        )
        let source = "\(Self.folder(of: checkpoint.job))/\(checkpoint.stream)"
        // Prefer a local copy left behind by another job.
        for holder in checkpoint.holders.sorted(by: { own, _ in own == self.id }) {
            let isHere = holder == self.id
            guard !isHere || checkpoint.job != job else { continue }
            do throws(CheckpointError) {
                let paths = DiskCheckpointStore.metadataPaths(of: checkpoint.number, in: source)
                let disk: any Disk = isHere ? self.disk : try PeerDisk(node: self.node, peer: holder).prefetching(paths)
                let other = DiskCheckpointStore(disk: disk, directory: isHere ? "\(self.directory)/\(source)" : source)
                guard try other.offers(checkpoint.number, digest: checkpoint.digest) else { continue }
                try store.adopt(checkpoint.number, from: other)
                isHeld = true
                // The counts record the losses of a stream, so another copy is tried if these were damaged.
                if !store.hasDamagedCounts(of: checkpoint.number) { return }
            } catch {
                problem = error
            }
        }
        // If no node has the missing blob, the worker reports it.
        guard isHeld else { throw problem }
    }

    // MARK: Shares

    /// Executes a command about the files of a stream's workers, and replies as for a copy command.
    func perform(_ command: ShareCommand, job: UInt64, epoch: UInt64, _ give: @escaping @Sendable (NodeReply) -> Void) {
        let key = CopyKey(job: job, epoch: epoch, order: command.number)
        let known = self.state.withLock { state -> NodeReply? in
            if let known = state.copies[key] { return known }
            state.copies.begin(key)
            return nil
        }
        if let known { return give(known) }
        self.copier(of: job, isForShares: true).post {
            let reply: NodeReply
            do { reply = try self.carryOut(command, job: job) } catch { reply = .problem("\(error)") }
            self.state.withLock { $0.copies.end(key, with: reply) }
            give(reply)
        }
    }

    private func carryOut(_ command: ShareCommand, job: UInt64) throws -> NodeReply {
        let own = ShareDirectory(on: self.disk, in: try self.files.path("\(Self.folder(of: job))/\(command.stream)"))
        switch command.action {
        case .prune(let digests):
            return own.prune(through: command.checkpoint, keeping: digests)
                ? .done : .problem("some files are still needed")
        case .copy(_, let digest, let sources):
            let local = sources.filter { $0.node == self.id && $0.job != job }
            let directories = (local + sources.filter { $0.node != self.id }).map { source in
                let disk: any Disk = source.node == self.id ? self.files : PeerDisk(node: self.node, peer: source.node)
                return ShareDirectory(on: disk, in: "\(Self.folder(of: source.job))/\(command.stream)")
            }
            try own.adopt(command.checkpoint, digest: digest, from: directories)
            return .done
        }
    }

    // MARK: Removing

    /// Removes the state of all jobs with IDs up to `newest`, except those listed in `jobs`.
    func keepOnly(_ jobs: [UInt64], through newest: UInt64) {
        let kept = Set(jobs)
        self.state.withLock { state in
            state.commands = state.commands.filter { $0.key > newest || kept.contains($0.key) }
        }
        self.reader.post {
            for name in (try? self.disk.list(self.directory)) ?? [] {
                guard name.hasPrefix("job-"), let job = UInt64(name.dropFirst(4)), job <= newest, !kept.contains(job)
                else { continue }
                self.copier(of: job, isForShares: true).post {
                    self.copier(of: job).post { self.disk.removeTree("\(self.directory)/\(name)") }
                }
            }
        }
    }
}
