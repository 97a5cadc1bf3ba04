internal import Environment
package import Pieces

extension CheckpointManifest.Blob {
    /// Creates the entry for a piece whose content is in the blob of another job.
    package init(owner: StateOwner, checkpoint: Int64, index: Int, origin: PieceOrigin) {
        self.init(
            owner: owner,
            checkpoint: checkpoint,
            file: origin.file,
            byteCount: origin.byteCount,
            storedByteCount: origin.storedByteCount
        )
        self.link = CheckpointManifest.Link(index: index, origin: origin)
    }

    /// The entry of such a blob, which is a row of a section so that earlier releases refuse it.
    var linkLine: String? {
        guard let link else { return nil }
        let texts: [String] = [self.owner.operatorID, self.file, link.origin.directory].map(CheckpointManifest.escaped)
        return "\(ManifestSection.links.heading) \(texts[0]) \(self.owner.subtask) \(self.checkpoint) \(link.index) "
            + "\(texts[1]) \(link.origin.index) \(self.byteCount) \(self.storedByteCount) \(texts[2])"
    }
}

extension CheckpointManifest {
    /// Adds the blob of a row that ``Blob/linkLine`` has written, or returns false if the row is invalid.
    mutating func takeLink(_ row: [String]) -> Bool {
        let numbers: [Int64] = row.map { Int64($0) ?? -1 }
        guard (0..<65_536).contains(numbers[1]), numbers[2] > 0, numbers[3] >= 0,
            let origin = PieceOrigin(
                directory: row[8],
                file: row[4],
                index: Int(numbers[5]),
                byteCount: numbers[6],
                storedByteCount: numbers[7]
            )
        else { return false }
        let owner = StateOwner(operatorID: row[0], subtask: Int(numbers[1]))
        self.blobs.append(Blob(owner: owner, checkpoint: numbers[2], index: Int(numbers[3]), origin: origin))
        return true
    }
}

extension DiskCheckpointStore {
    package func link(_ origin: PieceOrigin) -> Bool {
        let directory: String = self.blobDirectory(0, isSavepoint: false)
        return (try? self.disk.createDirectory(directory)) != nil && self.link(origin, into: directory)
    }

    /// Links the missing blobs of a checkpoint again, as far as their jobs still have them on this node.
    package func restoreLinks(of number: Int64) {
        guard let manifest = try? self.manifest(number, onlyBlobs: true), !manifest.isSavepoint else { return }
        let directory: String = self.blobDirectory(number, isSavepoint: false)
        for origin in manifest.blobs.compactMap(\.link?.origin) { _ = self.link(origin, into: directory) }
        try? self.disk.synchronizeDirectory(directory)
    }

    /// Gives the blob of another job on this node a further name, or returns false unless it is there and intact.
    func link(_ origin: PieceOrigin, into directory: String) -> Bool {
        let root: [Substring] = self.directory.split(separator: "/", omittingEmptySubsequences: false).dropLast(2)
        let other = DiskCheckpointStore(
            disk: self.disk,
            directory: (root + [origin.directory[...]]).joined(separator: "/")
        )
        let (source, target) = (
            "\(other.blobDirectory(0, isSavepoint: false))/\(origin.file)", "\(directory)/\(origin.file)"
        )
        func isIntact(_ path: String) -> Bool {
            (try? StateBlobReader(path, byteCount: origin.byteCount, on: self.disk).check()) != nil
        }
        return isIntact(target) || isIntact(source) && (try? self.disk.link(source, to: target)) != nil
    }
}
