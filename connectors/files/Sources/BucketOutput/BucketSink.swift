internal import ConnectorKit
private import Locks
internal import ObjectStorage

/// The `distributed-path` sink of a batch job for a folder in a bucket.
///
/// Writers upload their parts under their final keys, invisibly. The commit completes the uploads, replaces the
/// ``BucketManifest`` conditionally, and only then removes anything.
final class BucketSink: FileSink {
    private struct State {
        var fence: BucketFence
        var job = ""

        /// The files that the commit has started to publish, until a manifest may list them.
        var unlisted: [String] = []

        /// The manifest of a commit that replaced nothing, and can therefore be undone.
        var reversible: (manifest: BucketManifest, unchanged: WriteCondition)?
        var mayHaveCommitted = false
    }

    private let folder: BucketFolder
    private let options: PathSinkOptions
    private let run: String
    private let state: Mutex<State>

    init(_ folder: BucketFolder, options: PathSinkOptions, run: String = BucketName.newRun()) {
        (self.folder, self.options, self.run) = (folder, options, run)
        self.state = Mutex(State(fence: BucketFence(folder, run: run)))
    }

    var summary: String { self.folder.summary }
    var ticket: String? { self.run }
    var singleFile: any Sink { SingleObjectSink(self.folder, options: self.options) }

    func namingParts(suffix: String) -> any Sink { self.variant(suffix, isPartitioned: false) }
    func partitioned(suffix: String, columns: String) -> any Sink { self.variant(suffix, isPartitioned: true) }

    private func variant(_ suffix: String, isPartitioned: Bool) -> any Sink {
        var options = self.options
        (options.partSuffix, options.isPartitioned) = (suffix, isPartitioned)
        return BucketSink(self.folder, options: options)
    }

    func joined(by ticket: String) -> (any Sink)? {
        BucketName.isRun(ticket) ? BucketSink(self.folder, options: self.options, run: ticket) : nil
    }

    private func isSuperseded(_ name: String) -> Bool {
        guard case .append(let runs) = self.options.update, !runs.isEmpty else { return false }
        return BucketName.run(of: name).map { runs.contains($0) } ?? false
    }

    func checkSpares(_ resources: [String]) throws(ConnectorError) {
        for url in resources.lazy.compactMap({ ObjectURL($0) })
        where url.with(key: self.folder.url.key) == self.folder.url && self.folder.contains(url.key) {
            guard self.options.replacesOutput || self.isSuperseded(url.key) else { continue }
            throw self.folder.refusal(
                "the job reads '\(url)', which is inside it and would be removed; choose another output directory or "
                    + "another input"
            )
        }
    }

    func prepare() throws(ConnectorError) {
        let job = ConnectorCaller.current?.outputID ?? ""
        try self.state.withLock { state throws(ConnectorError) in
            state.job = job
            try state.fence.take { owner throws(ConnectorError) in
                if self.options.update == nil {
                    _ = try self.replaced(in: self.folder.contents(unfinished: owner.runs), by: [], job: job)
                }
                guard !owner.isStreaming || self.options.replacesOutput else { throw self.folder.streamRefusal }
                try self.folder.checkIsNoObject()
            }
        }
    }

    /// Returns the existing files that the new ones replace, or throws if they cannot be written there.
    private func replaced(
        in contents: BucketFolder.Contents,
        by files: [String],
        job: String
    ) throws(ConnectorError) -> [String] {
        guard let mode = self.options.update else {
            var options = self.options
            // A cluster runs a job again if its manager is lost after the commit.
            if !job.isEmpty, contents.manifest?.job == job { options.replacesOutput = true }
            return try self.folder.replaced(among: contents.names, options: options, isStream: false)
        }
        let tree = PartitionTree(path: self.summary, names: contents.names)
        let written = Set(files.map(PartitionTree.folder))
        if let first = written.first {
            try tree.checkAccepts(keys: PartitionTree.keys(of: first), suffix: self.options.partSuffix)
        }
        guard mode == .replacePartitions else { return contents.names.filter(self.isSuperseded) }
        let names = try tree.spellings(of: written).flatMap { folder in
            tree.files[folder, default: []].map { folder + $0 }
        }
        if let name = names.first(where: { !BucketName.isPart($0) }) { throw self.folder.foreign(name) }
        return names.sorted()
    }

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        let suffix = self.options.partSuffix + (self.options.compresses ? ".zst" : "")
        let name = "\(OutputDirectory.partName(partition)).\(self.run)-\(attempt)\(suffix)"
        return try BucketPartWriter(self.folder.store, self.folder.prefix, name, (partition, attempt), self.options)
    }

    func commit(_ parts: [SinkPart]) throws(ConnectorError) {
        let uploads = try self.folder.tokens(parts.map(\.token)).flatMap(\.uploads)
        let shape = TextShape(of: parts)
        try self.state.withLock { state throws(ConnectorError) in
            if !state.fence.earlierRuns.isEmpty {
                // No object of an earlier run can appear after this, so the listing finds all of them.
                try state.fence.confirm()
                try self.folder.abortUploads(of: state.fence.earlierRuns)
            }
            for _ in 0..<BucketFence.attemptLimit where try self.tryToCommit(uploads, shape, &state) {
                return ConnectorCaller.cleaningUp {
                    try self.folder.abortUploads(of: [self.run])
                    try state.fence.confirm { owner in
                        let version = owner.version
                        if self.options.update == nil { owner = BucketOwner() }
                        (owner.version, owner.runs) = (version, [])
                    }
                }
            }
            throw state.fence.lost
        }
    }

    /// Commits the uploads, or returns false if the commit of an earlier owner took effect in the meantime.
    private func tryToCommit(
        _ uploads: [ObjectUpload],
        _ shape: TextShape,
        _ state: inout State
    ) throws(ConnectorError) -> Bool {
        let files = uploads.map { BucketName.relative($0.key, to: self.folder.prefix) }
        let contents = try self.folder.contents(unfinished: state.fence.owner.runs)
        let garbage = contents.garbage.filter { BucketName.run(of: $0) != self.run }
        let listed = contents.manifest.map { Set($0.files) }
        if contents.manifest?.run == self.run || listed?.contains(files.first ?? "") == true {
            try self.folder.remove(garbage)
            return true
        }
        // The confirmation follows the listing, which therefore has no object of a later owner.
        try state.fence.confirm()
        let replaced = Set(try self.replaced(in: contents, by: files, job: state.job))
        let kept = contents.names.filter { listed?.contains($0) ?? BucketName.isPart($0) && !replaced.contains($0) }
        var manifest = BucketManifest(
            run: self.run,
            job: state.job,
            files: kept + files,
            replaced: replaced.sorted() + garbage
        )
        if kept.isEmpty { manifest.shape = shape }
        if !state.mayHaveCommitted { state.unlisted = files }
        try self.folder.complete(uploads, advice: "run the job again")
        (state.unlisted, state.mayHaveCommitted) = ([], true)
        let success = OutputDirectory.successName
        guard let written = try state.fence.put(success, manifest.bytes, if: contents.unchanged) else { return false }
        if replaced.isEmpty { state.reversible = (manifest, written) }
        do { try self.folder.remove(manifest.replaced) } catch {
            state.reversible = nil
            let message = "the output in '\(self.summary)' is committed, but other programs still see the old files: "
            throw ConnectorError(error.domain, retry: .never, message + error.message)
        }
        // Other programs reuse their file names, which the next commit must not take for garbage.
        if manifest.replaced.contains(where: { BucketName.run(of: $0) == nil }) {
            manifest.replaced = []
            _ = try state.fence.put(success, manifest.bytes, if: written)
        }
        return true
    }

    func abort() {
        self.state.withLock { state in
            guard state.fence.isHeld else { return }
            ConnectorCaller.cleaningUp {
                try self.undo(&state)
                try self.folder.abortUploads(of: [self.run])
                try self.folder.remove(state.unlisted)
            }
        }
    }

    /// Withdraws a commit, because another output of the same job could not be committed.
    private func undo(_ state: inout State) throws(ConnectorError) {
        guard let (committed, unchanged) = state.reversible.take() else { return }
        let own = committed.files.filter { BucketName.run(of: $0) == self.run }
        let others = committed.files.filter { BucketName.run(of: $0) != self.run }
        let manifest = BucketManifest(run: "", job: committed.job, files: others, replaced: own)
        guard try state.fence.put(OutputDirectory.successName, manifest.bytes, if: unchanged) != nil else { return }
        try self.folder.remove(own)
        try state.fence.confirm()
        if others.isEmpty { try self.folder.remove([OutputDirectory.successName]) }
    }
}

/// A sink that creates or replaces one object atomically.
private final class SingleObjectSink: Sink {
    private let folder: BucketFolder
    private let options: PathSinkOptions
    private let state = Mutex((existed: true, isCommitted: false, uploads: [ObjectUpload]()))

    init(_ folder: BucketFolder, options: PathSinkOptions) { (self.folder, self.options) = (folder, options) }

    var summary: String { self.folder.summary }
    var ticket: String? { "object" }

    func joined(by ticket: String) -> (any Sink)? { self }

    func checkSpares(_ resources: [String]) throws(ConnectorError) {
        guard resources.contains(where: { ObjectURL($0) == self.folder.url }) else { return }
        throw self.folder.refusal("it is also an input of the job; write to another file")
    }

    private var taken: ConnectorError { self.folder.refusal("it already exists; remove it, or allow overwriting") }

    func prepare() throws(ConnectorError) {
        let (store, key) = (self.folder.store, self.folder.url.key)
        do throws(ConnectorError) {
            guard key != self.folder.prefix,
                try store.list(prefix: self.folder.prefix, isRecursive: true, after: nil).wait().objects.isEmpty
            else { throw self.folder.refusal("it is a directory; choose another path") }
            let exists = try store.head(key).wait() != nil
            guard !exists || self.options.replacesOutput else { throw self.taken }
            if exists { try self.folder.checkIsInNoTable(key, isFile: true) }
            self.state.withLock { $0.existed = exists }
        } catch {
            // The permission to write is sufficient, because the commit has a condition.
            guard error.objectFailure == .denied else { throw error }
        }
    }

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        try BucketPartWriter(self.folder.store, "", self.folder.url.key, (partition, attempt), self.options)
    }

    func commit(_ parts: [SinkPart]) throws(ConnectorError) {
        guard parts.count == 1, let upload = BucketToken(parts[0].token)?.uploads.first else {
            throw ConnectorError(.internal, retry: .never, "cannot write '\(self.summary)' from \(parts.count) parts")
        }
        self.state.withLock { $0.uploads = [upload] }
        do { try self.folder.store.complete(upload, if: self.options.replacesOutput ? .always : .absent).wait() } catch
        {
            throw error.objectFailure == .conflict ? self.taken : error
        }
        self.state.withLock { ($0.isCommitted, $0.uploads) = (true, []) }
    }

    func abort() {
        let state = self.state.withLock { $0 }
        ConnectorCaller.cleaningUp {
            try self.folder.store.perform(state.uploads) { $0.abort($1) }
            // A replaced object cannot be restored, and the complete new one is better than none.
            if state.isCommitted, !state.existed { try self.folder.store.remove(self.folder.url.key).wait() }
        }
    }
}

extension BucketFolder {
    var streamRefusal: ConnectorError {
        self.refusal(
            "a stream is writing there, or was interrupted before it had published its output; resume or stop that "
                + "stream, or remove '\(BucketOwner.name)' if it will never run again"
        )
    }

    /// Parses the tokens of parts or of a checkpoint.
    func tokens(_ texts: [String]) throws(ConnectorError) -> [BucketToken] {
        try texts.filter { $0 != PendingParts.dueToken }.map { text throws(ConnectorError) in
            guard let token = BucketToken(text), token.uploads.allSatisfy({ self.contains($0.key) }) else {
                throw self.refusal(
                    "the checkpoint has output for another path; resume with that path, or start from the checkpoint "
                        + "with --from"
                )
            }
            return token
        }
    }
}
