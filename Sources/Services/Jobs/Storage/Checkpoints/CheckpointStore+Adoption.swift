internal import Environment
internal import Pieces

extension CheckpointManifest {
    /// A hash that distinguishes this checkpoint from any other with the same number.
    package var digest: UInt64 { Self.hash(self.text.utf8) }
}

/// Replication of checkpoints between machines.
extension DiskCheckpointStore {
    private static let outboxPrefix = "outbox-"

    /// Returns whether a file is one of the small metadata files that are shared by all checkpoints.
    private static func isRecord(_ name: String) -> Bool {
        name == "lineage" || (name.hasPrefix("delivered-") && !name.hasSuffix(".new"))
    }

    /// Returns whether this store has the checkpoint with exactly this number and digest.
    package func holds(_ number: Int64, digest: UInt64) -> Bool {
        (try? self.offers(number, digest: digest)) == true
    }

    /// Returns whether this store holds a checkpoint, and throws if its disk or its node cannot be reached.
    package func offers(_ number: Int64, digest: UInt64) throws(CheckpointError) -> Bool {
        do { return try self.manifest(number, onlyBlobs: false).digest == digest } catch {
            if case .disk(let cause) = error, cause.reason != .notFound { throw error }
            return false
        }
    }

    /// Returns the paths of the small files that every copy of a checkpoint reads, and that do not change.
    package static func metadataPaths(of number: Int64, in directory: String) -> [String] {
        [self.manifestName, self.fingerprintsName, self.countsName].map { "\(directory)/\(self.prefix)\(number)/\($0)" }
            + ["\(directory)/lineage"]
    }

    /// Returns whether all blobs of a checkpoint exist, without reading them.
    package func hasBlobs(of number: Int64) -> Bool {
        guard let manifest = try? self.manifest(number, onlyBlobs: true) else { return false }
        let files = try? self.disk.list(self.blobDirectory(number, isSavepoint: manifest.isSavepoint))
        return Set(manifest.commonBlobs.map(\.file)).isSubset(of: files ?? [])
    }

    /// Removes all complete and incomplete checkpoints, except those that `kept` lists by number and digest.
    package func removeAll(but kept: [Int64: UInt64]) throws(CheckpointError) {
        for number in try self.attempts() {
            if let digest = kept[number], self.holds(number, digest: digest) { continue }
            self.remove(number)
            // The removal must succeed, because a run that resumes on this node uses the newest checkpoint that it
            // finds.
            guard (try? self.storedManifest(number)) == nil else {
                throw .state(
                    "cannot remove the obsolete checkpoint \(number) from '\(self.directory)'"
                )
            }
        }
    }

    /// Copies a checkpoint from `source`, with everything that a run needs to resume from it.
    ///
    /// That includes shared blobs, output that may not have been delivered yet, and the delivery records. Blobs that
    /// are already present are not read again. If reading or writing fails, the method throws and the checkpoint does
    /// not exist in this store.
    ///
    /// If `shares` gives the places of each worker's files, these are copied too, so that the copy is self-contained.
    package func adopt(
        _ number: Int64,
        from source: DiskCheckpointStore,
        gathering shares: ShareSources? = nil
    ) throws(CheckpointError) {
        var manifest = try source.storedManifest(number)
        try self.adoptBlobs(manifest, from: source)
        if let shares { try self.gather(&manifest, of: source, from: shares) }
        do {
            for name in try source.disk.list(source.directory) {
                if Self.isRecord(name) {
                    // The lineage rarely changes, and a copy needs a sync.
                    if name == "lineage", let own = try? self.line(name), own == (try? source.line(name)) { continue }
                    try self.take("\(source.directory)/\(name)", as: "\(self.directory)/\(name)", from: source.disk)
                } else if name.hasPrefix(Self.outboxPrefix) {
                    try self.adoptOutbox(name, manifest, from: source)
                }
            }
            // An empty file keeps the damage visible, whereas a missing one would mean that there were no counts.
            if manifest.counts == nil, source.hasDamagedCounts(of: number),
                self.table(Self.countsName, of: number) == nil
            {
                _ = try self.disk.createFile(replacing: "\(self.path(number))/\(Self.countsName)")
            }
            try self.writeManifest(manifest)
        } catch {
            throw .disk(error)
        }
        self.removeDeliveredOutput()
    }

    private func gather(
        _ manifest: inout CheckpointManifest,
        of source: DiskCheckpointStore,
        from shares: ShareSources
    ) throws(CheckpointError) {
        for output in manifest.deliveries {
            guard let name = DividedFileName(output.token),
                try source.deliveredCheckpoint(of: output.sink) ?? 0 < manifest.number
            else { continue }
            let directory = "\(self.directory)/\(Self.outboxPrefix)\(output.sink)"
            do { try self.disk.createDirectory(directory) } catch { throw .disk(error) }
            let file = ShareFile(name: output.token, byteCount: name.byteCount)
            try file.copy(from: shares(name.worker), to: "\(directory)/\(output.token)", on: self.disk)
        }
        let directory = self.blobDirectory(manifest.number, isSavepoint: manifest.isSavepoint)
        var known = Set((try? self.disk.list(directory)) ?? [])
        // The newest files come first, because they are the likeliest to be removed by the next checkpoint.
        for (index, blob) in manifest.blobs.enumerated().sorted(by: { $0.1.checkpoint > $1.1.checkpoint }) {
            guard let share = blob.share else { continue }
            let name = String(blob.file.split(separator: "-").last ?? "")
            if known.insert(name).inserted {
                let file = ShareFile(name: blob.file, byteCount: blob.byteCount)
                try file.copy(from: shares(share), to: "\(directory)/\(name)", on: self.disk)
            }
            manifest.blobs[index] = CheckpointManifest.Blob(
                owner: blob.owner,
                checkpoint: blob.checkpoint,
                file: name,
                byteCount: blob.byteCount,
                storedByteCount: blob.storedByteCount
            )
        }
    }

    /// Removes pending output that no checkpoint in this store refers to.
    ///
    /// Replicas need this, because delivery removes output only on the node that runs the stream.
    private func removeDeliveredOutput() {
        guard let names = try? self.disk.list(self.directory).filter({ $0.hasPrefix(Self.outboxPrefix) }),
            !names.isEmpty,
            let numbers = try? self.list().numbers
        else { return }
        let manifests = numbers.compactMap { try? self.manifest($0, onlyBlobs: true) }
        // An unreadable manifest might refer to any output.
        guard manifests.count == numbers.count else { return }
        let tokens = Set(manifests.flatMap(\.deliveries).map(\.token))
        for name in names {
            let directory = "\(self.directory)/\(name)"
            for file in (try? self.disk.list(directory)) ?? [] where !tokens.contains(file) {
                try? self.disk.remove("\(directory)/\(file)")  // retried by the next copy
            }
        }
    }

    private func adoptBlobs(
        _ manifest: CheckpointManifest,
        from source: DiskCheckpointStore
    ) throws(CheckpointError) {
        let directory = self.blobDirectory(manifest.number, isSavepoint: manifest.isSavepoint)
        let origin = source.blobDirectory(manifest.number, isSavepoint: manifest.isSavepoint)
        do {
            try self.disk.createDirectory(self.path(manifest.number))
            try self.disk.createDirectory(directory)
            var known = Set(try self.disk.list(directory))
            for blob in manifest.commonBlobs.sorted(by: { $0.file < $1.file }) where known.insert(blob.file).inserted {
                let (path, target) = ("\(origin)/\(blob.file)", "\(directory)/\(blob.file)")
                if let origin = blob.link?.origin, self.link(origin, into: directory) { continue }
                let draft = try self.draft(of: path, for: target, from: source.disk)
                // A damaged copy must not spread, because another node may have an intact one.
                do throws(CheckpointError) {
                    try StateBlobReader(draft, byteCount: blob.byteCount, on: self.disk).check()
                } catch {
                    guard case .damaged(_, let reason) = error else { throw error }
                    throw CheckpointError.damaged(path, reason)
                }
                try self.disk.rename(draft, to: target)
            }
            if !manifest.commonBlobs.isEmpty { try self.disk.synchronizeDirectory(directory) }
        } catch {
            throw error as? CheckpointError ?? (error as? EnvironmentError).map { .disk($0) } ?? .state("\(error)")
        }
    }

    /// Copies the undelivered output of a sink.
    ///
    /// Output that was delivered in the meantime is missing at the source and is no longer needed.
    private func adoptOutbox(
        _ name: String,
        _ manifest: CheckpointManifest,
        from source: DiskCheckpointStore
    ) throws(EnvironmentError) {
        let tokens = Set(manifest.deliveries.map(\.token))
        let (origin, directory) = ("\(source.directory)/\(name)", "\(self.directory)/\(name)")
        try self.disk.createDirectory(directory)
        let files = try source.disk.list(origin).filter(tokens.contains)
        for file in files {
            do throws(EnvironmentError) {
                try self.take("\(origin)/\(file)", as: "\(directory)/\(file)", from: source.disk)
            } catch {
                guard error.reason == .notFound else { throw error }
            }
        }
        if !files.isEmpty { try self.disk.synchronizeDirectory(directory) }
    }

    /// Copies a file atomically.
    private func take(_ path: String, as target: String, from disk: any Disk) throws(EnvironmentError) {
        try self.disk.rename(self.draft(of: path, for: target, from: disk), to: target)
    }

    /// Copies a file to a temporary name beside its target, and returns that name.
    private func draft(of path: String, for target: String, from disk: any Disk) throws(EnvironmentError) -> String {
        let draft = "\(target).new"
        do throws(EnvironmentError) {
            try self.disk.remove(draft)
        } catch {
            guard error.reason == .notFound else { throw error }
        }
        try DiskCheckpointStore(disk: disk, directory: "").copy(path, to: draft, of: self.disk)
        return draft
    }
}
