internal import Environment

extension DiskCheckpointStore {
    /// Copies a checkpoint as a self-contained savepoint, and verifies the copy by reading all of it.
    ///
    /// A stream may write and delete checkpoints in this store concurrently.
    ///
    /// - Returns: The savepoint's manifest.
    /// - Throws: An error if the target already has a checkpoint with that number, if the checkpoint is corrupt or was
    ///   deleted in the meantime, or if a disk operation fails. The partial copy is then removed, and existing files
    ///   are kept.
    package func export(
        _ number: Int64,
        to target: DiskCheckpointStore
    ) throws(CheckpointError) -> CheckpointManifest {
        let original = try self.manifest(number)
        guard original.blobs.allSatisfy({ $0.share == nil }) else { throw Self.sharedState }
        var copy = original
        copy.isSavepoint = true
        let directory = target.path(number)
        guard try !target.list().numbers.contains(number) else {
            throw .state("cannot create a savepoint: '\(directory)' already exists; specify another directory")
        }
        do throws(CheckpointError) {
            try self.copyFiles(of: original, to: target, directory)
            do {
                try target.writeManifest(copy)
            } catch {
                throw .disk(error)
            }
            try target.verify(copy)
        } catch {
            target.remove(number)
            throw error
        }
        return copy
    }

    private static let openFileLimit: Int = 512

    private func copyFiles(
        of original: CheckpointManifest,
        to target: DiskCheckpointStore,
        _ directory: String
    ) throws(CheckpointError) {
        do {
            let source = self.blobDirectory(original.number, isSavepoint: original.isSavepoint)
            let blobs = original.blobs.sorted { $0.checkpoint > $1.checkpoint }
            // The next checkpoints may remove the newest blobs within a second, but an open file stays readable.
            var files: [String: any DiskFile] = [:]
            for blob in blobs.prefix(Self.openFileLimit) {
                files[blob.file] = try self.disk.openFile("\(source)/\(blob.file)")
            }
            try target.disk.createDirectory(directory)
            for name in Set(blobs.map(\.file)).sorted() {
                let file = if let open = files[name] { open } else { try self.disk.openFile("\(source)/\(name)") }
                try? target.disk.remove("\(directory)/\(name)")
                try self.copy(file, to: "\(directory)/\(name)", of: target.disk)
            }
        } catch {
            throw .disk(error)
        }
    }
}
