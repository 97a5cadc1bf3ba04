internal import ConnectorKit
internal import ObjectStorage

/// The prefix in a bucket to which a sink writes.
struct BucketFolder: Sendable {
    /// The objects below the prefix, by their relative keys.
    struct Contents {
        let manifest: BucketManifest?

        /// The condition under which no other commit has taken effect since the listing.
        let unchanged: WriteCondition

        /// The objects that were never committed or have been replaced.
        var garbage: [String] = []

        /// All other objects, except the owner.
        var names: [String] = []
    }

    /// The argument of `distributed-path`.
    static let argument = ArgumentsDeclaration("the path of a directory", count: 1...1) { text, _ in
        guard let url = ObjectURL(text) else { return LocalPath.problem(with: text, home: HomeDirectory.path) }
        if url.isWeb { return "cannot write to '\(url)': a web server can only be read; use a local path or s3://" }
        return BucketFolder.isPlain(url.folderPrefix + "_")
            ? nil : "cannot write to '\(url)': stores disagree on the meaning of '//', '.' and '..'; remove them"
    }

    let store: any ObjectStore
    let url: ObjectURL
    let prefix: String

    /// Returns nil if the path is local.
    init?(_ path: String, in stores: (any ObjectStores)?) throws(ConnectorError) {
        guard let url = ObjectURL(path) else { return nil }
        guard let stores else { throw ConnectorError(.user, retry: .never, "cannot write to '\(url)' in this command") }
        self.store = try stores.store(for: url)
        self.url = url
        self.prefix = url.folderPrefix
    }

    var summary: String { self.url.description }

    /// Returns whether no store can resolve a relative key to another one.
    static func isPlain(_ name: String) -> Bool {
        name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).allSatisfy {
            !"..".utf8.starts(with: $0)
        }
    }

    func contains(_ key: String) -> Bool { key.utf8.starts(with: self.prefix.utf8) }

    func refusal(_ reason: String) -> ConnectorError {
        ConnectorError(.user, retry: .never, "cannot write to '\(self.summary)': \(reason)")
    }

    /// Lists the objects, given the runs that may not have finished.
    ///
    /// With `acceptsSample`, only the first page is listed unless a job has marked the output as complete.
    func contents(unfinished runs: [String], acceptsSample: Bool = false) throws(ConnectorError) -> Contents {
        let (manifest, unchanged) = try self.store.manifest(of: self.prefix)
        var contents = Contents(manifest: manifest, unchanged: unchanged)
        let (listed, replaced, runs) = (Set(manifest?.files ?? []), Set(manifest?.replaced ?? []), Set(runs))
        let page =
            acceptsSample && unchanged == .absent
            ? try self.store.list(prefix: self.prefix, isRecursive: true, after: nil).wait()
            : try self.store.listAll(prefix: self.prefix)
        // Consoles represent a folder as an object whose key ends with a slash.
        for key in page.objects.map(\.key) where self.contains(key) && key.utf8.last != UInt8(ascii: "/") {
            let name = BucketName.relative(key, to: self.prefix)
            let isUnfinished = runs.contains(BucketName.run(of: name) ?? "") && BucketName.isOfBatch(name)
            if !listed.contains(name), isUnfinished || replaced.contains(name) {
                contents.garbage.append(name)
            } else if name != BucketOwner.name {
                contents.names.append(name)
            }
        }
        return contents
    }

    /// Throws if the path also names an object, which readers would take for the output.
    func checkIsNoObject() throws(ConnectorError) {
        guard self.url.key != self.prefix, let object = try? self.store.head(self.url.key).wait(), object.byteCount > 0
        else { return }
        throw self.refusal("it is a file; specify a directory that is empty or does not exist")
    }

    /// Returns the objects that new output replaces, except `_SUCCESS`, or throws if they must be kept.
    func replaced(among names: [String], options: PathSinkOptions, isStream: Bool) throws(ConnectorError) -> [String] {
        try self.checkIsInNoTable(self.prefix)
        guard options.replacesOutput else {
            let outermost = Set(names.map { String($0.prefix { $0 != "/" }) }).sorted()
            try OutputDirectory(path: self.summary).checkIsEmpty(outermost, isOurs: false, isStream: isStream)
            return []
        }
        let names = names.filter { !$0.hasPrefix(".") && $0 != OutputDirectory.successName }
        for name in names where !name.hasPrefix(BucketMerge.folder) {
            let (folder, file) = BucketName.split(name)
            let folders = folder.split(separator: "/")
            let isPartition =
                (options.isPartitioned || !options.folderKeys.isEmpty)
                && folders.allSatisfy(OutputDirectory.isPartitionFolder)
            let isDated = isStream && DatedDirectories.isName(String(folder.dropLast()))
            guard folder.isEmpty ? OutputDirectory.isOutput(file) : BucketName.isPart(file) && (isPartition || isDated)
            else { throw self.foreign(name) }
        }
        return names
    }

    func checkIsInNoTable(_ key: String, isFile: Bool = false) throws(ConnectorError) {
        try TableLayout.checkIsNoPartition(key, isFile: isFile, summary: self.summary) {
            (try? self.store.list(prefix: $0, isRecursive: false, after: nil).wait())?.objects.isEmpty == false
        }
    }

    func foreign(_ name: String) -> ConnectorError {
        let reason = "it contains '\(name)', which is not job output of the same layout; choose another directory"
        return ConnectorError(.user, retry: .never, "cannot overwrite '\(self.summary)': \(reason)")
    }

    /// Removes objects by their relative keys; a sink removes nothing from its folder in any other way.
    func remove(_ names: [String]) throws(ConnectorError) {
        if let name = names.first(where: { !Self.isPlain($0) }) { throw self.foreign(name) }
        try self.store.perform(names) { $0.remove(self.prefix + $1) }
    }

    /// Publishes uploads, including any that an earlier call has published.
    ///
    /// If they are known to have been published, their objects may since have been merged, removed or copied.
    func complete(_ uploads: [ObjectUpload], werePublished: Bool = false, advice: String) throws(ConnectorError) {
        try self.store.perform(uploads) { store, upload in
            store.complete(upload, if: .absent).then { outcome throws(ConnectorError) in
                guard case .failure(let error) = outcome else { return Pending<Void> {} }
                if werePublished, [.missing, .conflict].contains(error.objectFailure) { return Pending<Void> {} }
                guard error.objectFailure == .missing else { throw error }
                let message =
                    "cannot commit '\(store.name(of: upload.key))': its upload no longer exists; a lifecycle rule of "
                    + "the bucket (AbortIncompleteMultipartUpload) or another run may have aborted it; \(advice)"
                throw ConnectorError(.external, retry: .never, message)
            }
        }
    }

    /// Aborts the open uploads of the given runs and of superseded streams, unless the store does not permit that.
    func abortUploads(of runs: [String]) throws(ConnectorError) {
        guard !runs.isEmpty else { return }
        do {
            let uploads = try self.store.uploads(prefix: self.prefix).wait()
            let isGiven = { (upload: ObjectUpload) in runs.contains(BucketName.run(of: upload.key) ?? "") }
            let orphans = try self.orphans(among: uploads.filter { !isGiven($0) })
            try self.store.perform(uploads.filter(isGiven) + orphans) { $0.abort($1) }
        } catch {
            guard error.objectFailure == .denied || error.objectFailure == .unsupported else { throw error }
            ConnectorCaller.current?.warn?("incomplete uploads may remain in '\(self.summary)': \(error.message)")
        }
    }

    /// Returns the uploads that frozen streams have started after their successors cleaned up.
    ///
    /// A run enters the owner object before its first upload, so that object must be read after the listing.
    private func orphans(among uploads: [ObjectUpload]) throws(ConnectorError) -> [ObjectUpload] {
        // A subfolder may belong to another sink.
        let candidates = uploads.filter { upload in
            [self.prefix, self.prefix + BucketMerge.folder].contains(String(BucketName.split(upload.key).folder))
                && BucketName.run(of: upload.key)?.hasSuffix(BucketName.streamEnding) == true
        }
        guard !candidates.isEmpty else { return [] }
        let runs = try self.store.owner(of: self.prefix).owner.runs
        // A full list may have lost a run whose uploads a checkpoint names.
        guard runs.count < BucketOwner.runLimit else { return [] }
        return candidates.filter { !runs.contains(BucketName.run(of: $0.key) ?? "") }
    }
}

/// One run's ownership of a ``BucketFolder``, which ends when another run takes the folder over.
///
/// A bucket cannot show whether a process is alive, so the newest run always wins.
struct BucketFence {
    /// The number of attempts to replace an object that other runs are also replacing, after which the run fails.
    static let attemptLimit = 8

    let folder: BucketFolder
    let run: String
    private(set) var owner = BucketOwner()
    private var unchanged = WriteCondition.absent

    init(_ folder: BucketFolder, run: String) { (self.folder, self.run) = (folder, run) }

    var isHeld: Bool { self.unchanged != .absent }
    var earlierRuns: [String] { self.owner.runs.filter { $0 != self.run } }

    /// Takes the folder over, unless `check` throws, in which case the current owner is not disturbed.
    mutating func take(_ check: (inout BucketOwner) throws(ConnectorError) -> Void) throws(ConnectorError) {
        for _ in 0..<Self.attemptLimit {
            var (owner, unchanged) = try self.folder.store.owner(of: self.folder.prefix)
            try check(&owner)
            owner.runs = owner.runs.suffix(BucketOwner.runLimit - 1) + [self.run]
            guard try self.write(owner, if: unchanged) else { continue }
            return try self.checkConditions(isNew: unchanged == .absent)
        }
        throw self.folder.refusal("another run keeps writing there; stop it, or choose another directory")
    }

    /// Changes the owner object, and throws if another run has taken the folder over.
    mutating func confirm(_ change: (inout BucketOwner) -> Void = { _ in }) throws(ConnectorError) {
        var owner = self.owner
        change(&owner)
        guard try self.write(owner, if: self.unchanged) else { throw self.lost }
    }

    var lost: ConnectorError {
        self.folder.refusal(
            "another run or sink has taken it over, or '\(BucketOwner.name)' was removed; let only one job write there "
                + "at a time"
        )
    }

    private mutating func write(_ owner: BucketOwner, if condition: WriteCondition) throws(ConnectorError) -> Bool {
        var owner = owner
        owner.version += 1
        guard let written = try self.put(BucketOwner.name, owner.bytes, if: condition) else { return false }
        (self.owner, self.unchanged) = (owner, written)
        return true
    }

    /// Writes an object, and returns the condition that matches it, or nil if the given condition does not hold.
    func put(_ name: String, _ bytes: [UInt8], if condition: WriteCondition) throws(ConnectorError) -> WriteCondition? {
        guard bytes.count <= CommitList.bytesLimit else {
            throw self.folder.refusal("it would have too many files for '\(name)'; choose another directory")
        }
        do {
            return .matching(tag: try self.folder.store.put(self.folder.prefix + name, bytes, if: condition).wait().tag)
        } catch {
            if error.objectFailure == .conflict || error.objectFailure == .missing { return nil }
            throw error.objectFailure == .unsupported ? self.unconditional : error
        }
    }

    /// Sends two writes that the store must refuse.
    private mutating func checkConditions(isNew: Bool) throws(ConnectorError) {
        guard case .matching(let tag) = self.unchanged else { return }
        let other = String(tag.map { !$0.isHexDigit ? $0 : $0 == "0" ? "1" : "0" })
        for condition in [.absent, WriteCondition.matching(tag: other)] where try self.write(self.owner, if: condition)
        {
            self.unchanged = .absent
            if isNew { try? self.folder.remove([BucketOwner.name]) }
            throw self.unconditional
        }
    }

    private var unconditional: ConnectorError {
        self.folder.refusal(
            "the store ignores or rejects conditional writes (If-None-Match and If-Match), without which two runs "
                + "could lose or duplicate rows; use a store that supports them, or write a single file"
        )
    }
}
