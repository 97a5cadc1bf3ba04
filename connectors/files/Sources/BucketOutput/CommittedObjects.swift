internal import ConnectorKit
internal import ObjectStorage

/// The filter that hides the part files of unfinished commits, and those that a commit has replaced, from readers.
struct CommittedObjects {
    private let store: any ObjectStore
    private var manifests: [String: (run: String, files: Set<String>, replaced: Set<String>)?] = [:]
    private var unfinishedRuns: [String: [String]] = [:]

    /// Returns the committed objects of a listing, without any request unless it has batch output of Weir.
    ///
    /// `list` is called again if a commit may have overlapped the listing. `folder` is the prefix of a folder that is
    /// being read completely, in which case missing files are reported.
    static func select(
        in store: any ObjectStore,
        wholeFolder folder: String? = nil,
        noting note: (String) -> Void,
        from list: () throws(ConnectorError) -> [ObjectVersion]
    ) throws(ConnectorError) -> [ObjectVersion] {
        var (filter, objects) = (CommittedObjects(store: store), try list())
        var hidden = try filter.hidden(among: objects)
        if !filter.missing(from: objects).isEmpty {
            objects = try list()
            hidden = try filter.hidden(among: objects)
        }
        if let folder, let name = filter.missing(from: objects)[folder] {
            note(
                "'\(store.name(of: folder))' lacks '\(name)', which its _SUCCESS lists, so the input is incomplete; "
                    + "run the job that wrote it again"
            )
        }
        if let key = hidden.min() {
            let others = hidden.count > 1 ? " and \(hidden.count - 1) more" : ""
            note(
                "skipped the part file '\(store.name(of: key))'\(others), which no _SUCCESS lists: a job is committing "
                    + "there or was interrupted, or the file was copied from other output"
            )
        }
        return objects.filter { !hidden.contains($0.key) }
    }

    /// Returns, by output, a file of its newest commit that a listing lacks.
    private func missing(from objects: [ObjectVersion]) -> [String: String] {
        let keys = Set(self.manifests.isEmpty ? [] : objects.map(\.key))
        var missing: [String: String] = [:]
        for case (let root, let manifest?) in self.manifests {
            missing[root] = manifest.files.first { !keys.contains(root + $0) && BucketName.run(of: $0) == manifest.run }
        }
        return missing
    }

    private mutating func hidden(among objects: [ObjectVersion]) throws(ConnectorError) -> Set<String> {
        var (hidden, others) = (Set<String>(), [String]())
        for key in objects.map(\.key) where BucketName.isPart(key) {
            if !BucketName.isOfBatch(key) { others.append(key) } else if try self.isHidden(key) { hidden.insert(key) }
        }
        for key in others where !self.manifests.isEmpty {
            let listed = Self.roots(of: key).compactMap { self.isListed(key, in: $0) }
            // The files of other programs are data, unless a commit has replaced them.
            let isManaged =
                BucketName.run(of: key) != nil
                || Self.roots(of: key).contains {
                    self.manifests[$0]??.replaced.contains(BucketName.relative(key, to: $0)) == true
                }
            if isManaged, !listed.isEmpty, !listed.contains(true) { hidden.insert(key) }
        }
        return hidden
    }

    private mutating func isHidden(_ key: String) throws(ConnectorError) -> Bool {
        var isUnlisted = false
        for root in Self.roots(of: key) {
            try self.load(root)
            let isListed = self.isListed(key, in: root)
            if isListed == true { return false }
            if self.unfinishedRuns[root]?.contains(BucketName.run(of: key) ?? "") == true { return true }
            if isListed == false { isUnlisted = true }
        }
        return isUnlisted
    }

    private func isListed(_ key: String, in root: String) -> Bool? {
        self.manifests[root]??.files.contains(BucketName.relative(key, to: root))
    }

    private mutating func load(_ root: String) throws(ConnectorError) {
        guard self.unfinishedRuns[root] == nil else { return }
        do {
            // The owner is read first, because a run removes its name there after it has written the manifest.
            self.unfinishedRuns[root] = try self.store.owner(of: root).owner.runs
            self.manifests[root] = .some(
                try self.store.manifest(of: root).manifest.map { ($0.run, Set($0.files), Set($0.replaced)) }
            )
        } catch {
            // The reader's permissions may cover only one partition.
            guard error.objectFailure == .denied else { throw error }
            self.unfinishedRuns[root] = []
        }
    }

    /// Returns the prefixes of the outputs to which a part file may belong, outermost first.
    private static func roots(of key: String) -> [String] {
        sequence(first: BucketName.split(key).folder) { folder in
            let (outer, name) = BucketName.split(String(decoding: folder.utf8.dropLast(), as: UTF8.self))
            return OutputDirectory.isPartitionFolder(name) || DatedDirectories.isName(name) ? outer : nil
        }.prefix(FolderFrame.depthLimit + 1).reversed()
    }

    private init(store: any ObjectStore) { self.store = store }
}

extension ObjectStore {
    /// Returns the owner of an output, and the condition under which it has not changed.
    func owner(of prefix: String) throws(ConnectorError) -> (owner: BucketOwner, unchanged: WriteCondition) {
        let key = prefix + BucketOwner.name
        guard let stored = try self.get(key, bytesLimit: CommitList.bytesLimit).wait() else {
            return (BucketOwner(), .absent)
        }
        guard let owner = BucketOwner(stored.bytes) else { throw self.damaged(key) }
        return (owner, .matching(tag: stored.version.tag))
    }

    /// Returns the manifest of an output if it has one, and the condition under which `_SUCCESS` has not changed.
    func manifest(of prefix: String) throws(ConnectorError) -> (manifest: BucketManifest?, unchanged: WriteCondition) {
        let key = prefix + OutputDirectory.successName
        guard let stored = try self.get(key, bytesLimit: CommitList.bytesLimit).wait() else { return (nil, .absent) }
        guard BucketManifest.isManifest(stored.bytes) else { return (nil, .matching(tag: stored.version.tag)) }
        guard let manifest = BucketManifest(stored.bytes) else { throw self.damaged(key) }
        return (manifest, .matching(tag: stored.version.tag))
    }

    func damaged(_ key: String) -> ConnectorError {
        let advice = "restore it, or check the part files and remove it while no job is writing there"
        return ConnectorError(.external, retry: .never, "cannot read '\(self.name(of: key))': it is damaged; \(advice)")
    }
}
