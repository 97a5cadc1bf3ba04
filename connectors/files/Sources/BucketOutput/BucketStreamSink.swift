internal import ConnectorKit
private import Locks
internal import ObjectStorage
internal import Platform

/// The streaming `distributed-path` sink for a folder in a bucket.
///
/// Writers upload part files under their final keys, and a checkpoint stores the uploads. After the checkpoint, the
/// sink records it in the ``BucketOwner`` and completes them. It then records that they are published, after which
/// other programs may move the files. A resumed run completes the same uploads again.
final class BucketStreamSink: StreamSink, CapableSink {
    /// A position in the output: the owner's version at which a run began, and one of that run's checkpoints.
    private typealias Position = (Int64, Int64)

    private struct State {
        var fence: BucketFence

        /// The position on which the engine based its decision to resume.
        var observed: Position?

        /// The newest position that this run has published, or nil if a commit is unfinished.
        var published: Position?
    }

    /// The state that writers use, whose lock is never held during a request.
    private struct Shared {
        var began: Int64 = 0
        var (fileCount, uncommittedCount) = (0, 0)
        var warn: (@Sendable (String) -> Void)?

        /// In a worker, the run of the manager, which must learn of every token.
        var joined: (run: String, manager: WriterSharing.Call)?
    }

    static let movedParameter = "files.assume-moved"

    private static let advice =
        "in that case its rows are missing, so start from an earlier savepoint; if instead the file appeared and "
        + "another program moved it, resume once with -D \(BucketStreamSink.movedParameter)=true"

    let folder: BucketFolder
    let options: PathSinkOptions
    private let run: String
    private let schedule: RollSchedule
    private let state: Mutex<State>
    private let shared = Mutex(Shared())

    init(_ folder: BucketFolder, options: PathSinkOptions, run: String = BucketName.newRun(isStream: true)) {
        (self.folder, self.options, self.run) = (folder, options, run)
        self.schedule = RollSchedule(after: options.rollAfter)
        self.state = Mutex(State(fence: BucketFence(folder, run: run)))
    }

    var summary: String { self.folder.summary }

    var sinkCapabilities: SinkCapabilities {
        SinkCapabilities {
            ($0.writesFiles, $0.variants.encoded) = (true, self.encoding(with:))
            ($0.probe, $0.publishedOutput) = (self.probe, self.output(including:))
            $0.sharing = WriterSharing(
                ticket: { "\(self.run) \(self.shared.withLock { $0.began })" },
                join: self.join,
                serve: {
                    self.noteToken(
                        fileBytes: String(decoding: $0, as: UTF8.self).split(separator: " ").compactMap { Int64($0) }
                    )
                }
            )
        }
    }
    var recordForm: OutputForm { .lines }
    var showsAtOnce: Bool { false }
    var warn: (@Sendable (String) -> Void)? { self.shared.withLock { $0.warn } }

    func encoding(with encoding: any PartEncoding) -> any StreamSink {
        var options = self.options
        options.encoding = encoding
        return BucketStreamSink(self.folder, options: options)
    }

    // MARK: Start

    /// Refuses a store that could let a replaced run commit, because only the store can prevent that.
    private func checkFencing() throws(ConnectorError) {
        guard !self.folder.store.hasAtomicConditions else { return }
        throw self.folder.refusal(
            "a stream needs conditional writes, which fsspec does not have; use s3://, a local path or a batch job"
        )
    }

    func prepareStream() throws(ConnectorError) {
        try self.checkFencing()
        if self.options.appends { return try self.prepareToAppend() }
        func obsolete(_ runs: [String]) throws(ConnectorError) -> [String] {
            let contents = try self.folder.contents(unfinished: runs)
            let names = try self.folder.replaced(among: contents.names, options: self.options, isStream: true)
            return contents.garbage + names
        }
        try self.state.withLock { state throws(ConnectorError) in
            var names: [String] = []
            try state.fence.take { owner throws(ConnectorError) in
                names = try obsolete(owner.runs)
                guard owner.checkpoint == 0 || owner.isSettled && !owner.isStreaming || self.options.replacesOutput
                else {
                    throw self.folder.streamRefusal
                }
                try self.folder.checkIsNoObject()
                (owner.committer, owner.checkpoint, owner.merged, owner.obsolete) = (0, 0, [], [])
                owner.isStreaming = true
            }
            if self.options.replacesOutput {
                try self.folder.abortUploads(of: state.fence.earlierRuns)
                names = try [OutputDirectory.successName] + obsolete(state.fence.owner.runs)
                try state.fence.confirm()
            }
            try self.folder.remove(names)
            self.begin(&state, at: (0, 0))
        }
    }

    /// Continues the existing output, whose position remains until this run commits.
    private func prepareToAppend() throws(ConnectorError) {
        try self.folder.checkIsNoObject()
        self.state.withLock { $0.observed = nil }
        try self.resume([], suffix: self.options.streamSuffix)
        guard self.state.withLock({ $0.fence.owner.checkpoint > 0 && !$0.fence.owner.isSettled }) else { return }
        self.warn?("an interrupted stream may not have published all of its last checkpoint in '\(self.summary)'")
    }

    private func begin(_ state: inout State, at position: Position) {
        state.published = position
        let version = state.fence.owner.version
        self.shared.withLock { ($0.began, $0.warn) = (version, ConnectorCaller.current?.warn) }
    }

    private static func position(of tokens: [BucketToken]) -> Position {
        (tokens.first?.committer ?? 0, tokens.map(\.checkpoint).max() ?? 0)
    }

    func newestEpoch(besides texts: [String]) throws(ConnectorError) -> Int64? {
        let (committer, checkpoint) = Self.position(of: try self.folder.tokens(texts))
        let owner = try self.folder.store.owner(of: self.folder.prefix).owner
        self.state.withLock { $0.observed = owner.position }
        // A run from a copy of the state directory uses the same numbers for other checkpoints.
        if committer > 0, committer < owner.committer { return max(owner.checkpoint, checkpoint &+ 1) }
        return owner.checkpoint > 0 ? owner.checkpoint : nil
    }

    func resumeStream(keeping texts: [String]) throws(ConnectorError) {
        try self.checkFencing()
        try self.resume(self.folder.tokens(texts), suffix: "")
    }

    private func resume(_ tokens: [BucketToken], suffix: String) throws(ConnectorError) {
        let position = Self.position(of: tokens)
        try self.state.withLock { state throws(ConnectorError) in
            let observed = state.observed
            var (garbage, names) = ([String](), [String]())
            try state.fence.take { owner throws(ConnectorError) in
                guard owner.position == observed ?? owner.position || owner.position <= position else {
                    throw self.folder.refusal("another run is writing there; stop it, or choose another directory")
                }
                let isContinued = observed != nil && owner.runs.allSatisfy { $0.hasSuffix(BucketName.streamEnding) }
                let contents = try self.folder.contents(unfinished: owner.runs, acceptsSample: isContinued)
                (garbage, names) = (contents.garbage, contents.names)
                try PartitionTree(path: self.summary, names: names).checkAccepts(
                    keys: self.options.folderKeys,
                    suffix: suffix
                )
                // The files of a batch job must not look uncommitted once its manifest is gone.
                owner.runs.removeAll { $0 == contents.manifest?.run }
                if position > owner.position { (owner.position, owner.isSettled) = (position, false) }
                (owner.version, owner.isStreaming) = (max(owner.version, position.0), true)
            }
            try self.folder.remove(garbage)
            try self.folder.remove(names.filter { $0 == OutputDirectory.successName })
            let werePublished = state.fence.owner.hasPublished(position)
            try self.folder.complete(
                tokens.flatMap(\.uploads),
                werePublished: werePublished || self.options.assumesMoved,
                advice: Self.advice
            )
            self.begin(&state, at: position)
            if !tokens.isEmpty, !werePublished { try self.settle(&state) { _ in } }
            // The earlier run's parts are merged now, because this run may have other columns or options.
            try self.roll(&state)
        }
    }

    // MARK: Writing

    func makeStreamWriter(subtask: Int, content: SinkContent, wake: @escaping @Sendable () -> Void) -> any StreamWriter
    {
        let writer = BucketStreamWriter(self, subtask: subtask, wake: wake)
        return self.options.rollAfter == nil ? writer : RollingWriter(writer, schedule: self.schedule)
    }

    /// Returns a new name that starts with `stem`, which is the folder and `part-SUBTASK`.
    func newName(_ stem: String, suffix: String) -> String {
        let (number, run) = self.shared.withLock { shared in
            shared.fileCount += 1
            return (shared.fileCount, shared.joined?.run ?? self.run)
        }
        return "\(stem)-\(run)-\(BucketName.padded(number, to: 8))\(suffix)"
    }

    /// Encodes and uploads the part files of a spool, without publishing them.
    func upload(_ spool: FolderSpool, of subtask: Int) throws(ConnectorError) -> [ObjectWriter.Written] {
        let objects = ObjectWriter(self.folder.store)
        let prefix = self.folder.prefix + (self.options.rollAfter == nil ? "" : BucketMerge.folder)
        do throws(ConnectorError) {
            try spool.writeParts { folder throws(ConnectorError) in
                if ConnectorCaller.current?.isCancelled() == true { throw self.folder.refusal("the stream has ended") }
                let stem = (folder.isEmpty ? "" : folder + "/") + OutputDirectory.partName(subtask)
                let key = prefix + self.newName(stem, suffix: self.options.stagedSuffix)
                let file = try ObjectFileWriter(objects, key: key, compresses: self.options.compresses)
                return try self.options.encoding?.makeWriter(to: file) ?? file
            }
            return try objects.finish()
        } catch {
            objects.discard()
            throw error
        }
    }

    func token(for files: [ObjectWriter.Written], checkpoint: Int64) throws(ConnectorError) -> String {
        let (began, manager) = self.shared.withLock { ($0.began, $0.joined?.manager) }
        if let manager {
            try manager(Array(files.map { "\($0.byteCount)" }.joined(separator: " ").utf8))
        } else {
            self.noteToken(fileBytes: files.map(\.byteCount))
        }
        return BucketToken(checkpoint: checkpoint, committer: began, uploads: files.map(\.upload)).text
    }

    /// Records uploads that a checkpoint may name, and which therefore must not be aborted.
    private func noteToken(fileBytes: [Int64]) {
        for bytes in fileBytes where self.options.rollAfter != nil { self.schedule.add(bytes: bytes) }
        self.shared.withLock { $0.uncommittedCount += 1 }
    }

    /// Makes a worker upload its files under the run of its manager.
    private func join(_ ticket: String, _ manager: @escaping WriterSharing.Call) throws(ConnectorError) -> Bool {
        let fields = ticket.split(separator: " ").map(String.init)
        guard fields.count == 2, !fields[0].contains("/"), let began = Int64(fields[1]) else {
            throw ConnectorError(
                .internal,
                retry: .never,
                "'\(ticket)' does not identify a run that writes to '\(self.summary)'"
            )
        }
        // A node may resolve the bucket to another store, or lack the credentials that the manager has.
        guard try self.folder.store.owner(of: self.folder.prefix).owner.runs.contains(fields[0]) else { return false }
        self.shared.withLock {
            ($0.joined, $0.began, $0.warn) = ((fields[0], manager), began, ConnectorCaller.current?.warn)
        }
        return true
    }

    // MARK: Commit

    func commitEpoch(_ texts: [String]) throws(ConnectorError) {
        // The tokens of an earlier run were committed when the stream resumed.
        let began = self.shared.withLock { $0.began }
        let tokens = try self.folder.tokens(texts).filter { $0.committer == began }
        try self.state.withLock { state throws(ConnectorError) in
            if !tokens.isEmpty {
                let position = Self.position(of: tokens)
                state.published = nil
                try state.fence.confirm { ($0.position, $0.isSettled) = (position, false) }
                try self.folder.complete(tokens.flatMap(\.uploads), advice: Self.advice)
                state.published = position
                self.shared.withLock { $0.uncommittedCount -= tokens.count }
                try self.settle(&state) { _ in }
                // Only a checkpoint of this run proves that no newer checkpoint names an upload of an earlier owner.
                if !state.fence.earlierRuns.isEmpty {
                    try self.folder.abortUploads(of: state.fence.earlierRuns)
                    try state.fence.confirm { $0.runs = [self.run] }
                }
            }
            if self.schedule.isDue { try self.roll(&state) }
        }
    }

    /// Confirms the ownership, and records that the newest checkpoint's objects no longer need to exist.
    private func settle(_ state: inout State, _ change: (inout BucketOwner) -> Void) throws(ConnectorError) {
        let published = state.published
        try state.fence.confirm { owner in
            if let published, published == owner.position { owner.isSettled = true }
            change(&owner)
        }
    }

    /// Merges and publishes the pending parts.
    ///
    /// A merge takes effect when the owner object names it, after which any run can finish it.
    private func roll(_ state: inout State) throws(ConnectorError) {
        try self.finishMerge(&state)
        self.schedule.reset()
        // A subtask that has ended has no later token that would start the schedule again.
        if self.shared.withLock({ $0.uncommittedCount > 0 }) { self.schedule.add(bytes: 0) }
        let pending = try BucketMerge.parts(in: self.folder)
        for start in stride(from: 0, to: pending.count, by: RollSchedule.countLimit) {
            let parts = Array(pending[start...].prefix(RollSchedule.countLimit))
            let uploads = try BucketMerge(parts, in: self.folder.store).upload(for: self)
            try self.settle(&state) { owner in
                owner.merged = [BucketToken(uploads: uploads).text]
                owner.obsolete = parts.map { BucketName.relative($0.key, to: self.folder.prefix + BucketMerge.folder) }
            }
            try self.finishMerge(&state)
        }
    }

    private func finishMerge(_ state: inout State) throws(ConnectorError) {
        guard case let owner = state.fence.owner, !owner.merged.isEmpty else { return }
        let uploads = try self.folder.tokens(owner.merged).flatMap(\.uploads)
        try self.folder.complete(uploads, werePublished: self.options.assumesMoved, advice: Self.advice)
        // Other programs may move the merged files while the parts are being removed.
        try state.fence.confirm { $0.merged = [BucketToken(uploads: []).text] }
        try self.folder.remove(owner.obsolete.map { BucketMerge.folder + $0 })
        try state.fence.confirm { ($0.merged, $0.obsolete) = ([], []) }
    }

    // MARK: End

    func endStream() throws(ConnectorError) {
        try self.state.withLock { state throws(ConnectorError) in
            if self.options.rollAfter != nil { try self.roll(&state) }
            let runs = state.fence.owner.runs
            try self.settle(&state) { ($0.runs, $0.isStreaming) = ([], false) }
            try self.folder.abortUploads(of: runs)
            _ = try state.fence.put(OutputDirectory.successName, [], if: .absent)
        }
    }

    /// Leaves all uploads open if a checkpoint may name any of them.
    func abortStream() {
        self.state.withLock { state in
            guard state.published != nil else { return }
            do throws(ConnectorError) {
                // Any run may have begun to merge an earlier run's parts, and must not abort those uploads below.
                try self.finishMerge(&state)
                if self.options.rollAfter != nil { try self.roll(&state) }
            } catch {
                self.warn?("some rows in '\(self.summary)' stay hidden until the stream resumes: \(error.message)")
                return
            }
            let isComplete = self.shared.withLock { $0.uncommittedCount == 0 }
            ConnectorCaller.cleaningUp {
                try self.settle(&state) { $0.isStreaming = !isComplete }
                if isComplete { try self.folder.abortUploads(of: [self.run]) }
            }
        }
    }

    func probe(within timeout: Duration) throws(ConnectorError) {
        let end = ContinuousClock.Instant.current + timeout
        do { _ = try self.folder.store.head(self.folder.prefix + BucketOwner.name).wait { .current > end } } catch {
            guard error.objectFailure == .cancelled else { throw error }
            throw ConnectorError(.external, retry: .after(.zero), self.folder.store.problem ?? "it does not respond")
        }
    }

    func output(including texts: [String]) throws(ConnectorError) -> PublishedOutput {
        let tokens = try self.folder.tokens(texts)
        let owner = try self.folder.store.owner(of: self.folder.prefix).owner
        let names = Set(try self.folder.contents(unfinished: owner.runs).names)
        let named = tokens.flatMap(\.uploads).map { BucketName.relative($0.key, to: self.folder.prefix) }
        guard owner.hasPublished(Self.position(of: tokens)) || names.isSuperset(of: named) else { return .undelivered }
        if names.contains(where: { $0.hasPrefix(BucketMerge.folder) }) { return .unmerged }
        return names.contains { !$0.hasPrefix("_") && !$0.hasPrefix(".") } ? .complete : .empty
    }
}

extension BucketOwner {
    fileprivate var position: (Int64, Int64) {
        get { (self.committer, self.checkpoint) }
        set { (self.committer, self.checkpoint) = newValue }
    }

    fileprivate func hasPublished(_ position: (Int64, Int64)) -> Bool {
        position < self.position || position == self.position && self.isSettled
    }
}
