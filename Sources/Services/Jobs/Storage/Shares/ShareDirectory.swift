package import Environment

/// A function that returns the directories that may have the files of a worker's share, in the order in which to try them.
package typealias ShareSources = @Sendable (_ share: Int) -> [ShareDirectory]

/// The files that the workers of one stream have written on a node, and the copies of other nodes' files.
///
/// | name                | contents                                                                  |
/// | ------------------- | ------------------------------------------------------------------------- |
/// | `N-TAG-SHA256.blob` | pieces of state, written for checkpoint N by the process with that tag    |
/// | `N-SUBTASK.TAG.….out` | pending output (``DividedFileName``)                                    |
/// | `N-DIGEST.list`     | a ``CheckpointManifest`` with the files of one share of checkpoint N      |
///
/// No name is ever given to different contents, and no checkpoint reuses a file that its predecessor has dropped. A
/// frozen worker or a delayed command therefore cannot harm a later checkpoint, and the directory needs no lock.
///
/// Source: docs/decisions/0178-workers-write-their-own-state-and-output.md
package struct ShareDirectory: Sendable {
    package let disk: any Disk
    package let path: String

    /// A name that distinguishes the directory from those with the same path on other nodes.
    let name: String

    private static let listSuffix = ".list"

    /// Creates the directory of shares inside a stream's directory.
    package init(on disk: any Disk, in stream: String, node: String = "") {
        self.init(on: disk, path: "\(stream)/shares", node: node)
    }

    package init(on disk: any Disk, path: String, node: String = "") {
        (self.disk, self.path, self.name) = (disk, path, "\(node):\(path)")
    }

    private static func listName(_ checkpoint: Int64, digest: UInt64) -> String {
        "\(checkpoint)-\(String(digest, radix: 16))\(Self.listSuffix)"
    }

    private static func checkpoint(of name: String) -> Int64? { Int64(name.prefix { $0 != "-" }) }

    private static func files(in list: CheckpointManifest) -> [ShareFile] {
        list.blobs.map { ShareFile(name: $0.file, byteCount: $0.byteCount) }
            + list.deliveries.compactMap { output in
                DividedFileName(output.token).map { ShareFile(name: output.token, byteCount: $0.byteCount) }
            }
    }

    /// Makes a share durable, and returns whether all of its files are on this node.
    ///
    /// `tag` identifies the process, because two workers without state write the same list at the same time.
    package func commit(_ list: CheckpointManifest, tag: String = "") throws(CheckpointError) -> Bool {
        do {
            try self.write(list, tag: tag)
            try self.disk.synchronizeDirectory(self.path)
            return Set(Self.files(in: list).map(\.name)).isSubset(of: try self.disk.list(self.path))
        } catch {
            throw .disk(error)
        }
    }

    private func write(_ list: CheckpointManifest, tag: String = "") throws(EnvironmentError) {
        let target = "\(self.path)/\(Self.listName(list.number, digest: list.digest))"
        try self.disk.createDirectory(self.path)
        let file = try self.disk.createFile(replacing: "\(target)\(tag).new")
        try file.append(Array(list.text.utf8))
        try file.synchronize()
        try self.disk.rename("\(target)\(tag).new", to: target)
    }

    private func list(named name: String) throws(CheckpointError) -> CheckpointManifest {
        let path = "\(self.path)/\(name)"
        let bytes: [UInt8]
        do {
            let file = try self.disk.openFile(path)
            bytes = try file.read(at: 0, count: min(Int(file.size), CheckpointManifest.byteLimit))
        } catch {
            throw .disk(error)
        }
        do { return try CheckpointManifest(parsing: bytes) } catch { throw .damaged(path, "\(error)") }
    }

    /// Copies those files of a share that this directory lacks, each from the first source that has an intact copy.
    package func adopt(_ checkpoint: Int64, digest: UInt64, from sources: [ShareDirectory]) throws(CheckpointError) {
        let name = Self.listName(checkpoint, digest: digest)
        var known = Set((try? self.disk.list(self.path)) ?? [])
        let list = try ((known.contains(name) ? [self] : []) + sources).first(name) { source throws(CheckpointError) in
            try source.list(named: name)
        }
        // The list comes first, so that the files of an unfinished copy are kept for the next one.
        do { if !known.contains(name) { try self.write(list) } } catch { throw .disk(error) }
        for file in Self.files(in: list) where known.insert(file.name).inserted {
            try file.copy(from: sources, to: "\(self.path)/\(file.name)", on: self.disk)
        }
        do { try self.disk.synchronizeDirectory(self.path) } catch { throw .disk(error) }
    }

    /// Removes the files up to a committed checkpoint, except those of its given shares and those that later ones reuse.
    ///
    /// - Returns: Whether the directory is now empty.
    package func prune(through checkpoint: Int64, keeping digests: [UInt64]) -> Bool {
        let names: [String]
        do { names = try self.disk.list(self.path) } catch { return error.reason == .notFound }
        let isNewer = { (name: String) in Self.checkpoint(of: name) ?? .max > checkpoint }
        var kept = Set(digests.map { Self.listName(checkpoint, digest: $0) })
        for name in names where name.hasSuffix(Self.listSuffix) && (isNewer(name) || kept.contains(name)) {
            // An unreadable list might refer to any file. It is removed unread once its checkpoint is obsolete.
            guard let list = try? self.list(named: name) else { return false }
            kept.formUnion(Self.files(in: list).map(\.name))
        }
        let obsolete = names.filter { !isNewer($0) && !kept.contains($0) }
        let removedCount = obsolete.count { (try? self.disk.remove("\(self.path)/\($0)")) != nil }
        // An empty directory is not visited again, so a loss of power must not bring its files back.
        return removedCount == names.count && (try? self.disk.synchronizeDirectory(self.path)) != nil
    }
}

extension [ShareDirectory] {
    /// Returns the first result of `body` that is not an error, or else the most informative error.
    package func first<Value>(
        _ name: String,
        _ body: (ShareDirectory) throws(CheckpointError) -> Value
    ) throws(CheckpointError) -> Value {
        var problem: CheckpointError?
        for source in self {
            do { return try body(source) } catch {
                if case .disk(let cause) = error, cause.reason == .notFound { continue }
                problem = problem ?? error
            }
        }
        throw problem ?? .damaged(name, "no node has an intact copy of it")
    }
}

/// A file of a share, which has the format of a blob.
struct ShareFile {
    let name: String
    let byteCount: Int64

    /// Copies the file atomically, and verifies the copy so that damage does not spread.
    func copy(from sources: [ShareDirectory], to target: String, on disk: any Disk) throws(CheckpointError) {
        let draft = "\(target).new"
        try sources.first(self.name) { source throws(CheckpointError) in
            let (origin, store) = ("\(source.path)/\(self.name)", DiskCheckpointStore(disk: source.disk, directory: ""))
            do throws(CheckpointError) {
                try? disk.remove(draft)
                do throws(EnvironmentError) { try store.copy(origin, to: draft, of: disk) } catch { throw .disk(error) }
                try StateBlobReader(draft, byteCount: self.byteCount, on: disk).check()
                do throws(EnvironmentError) { try disk.rename(draft, to: target) } catch { throw .disk(error) }
            } catch {
                try? disk.remove(draft)
                guard case .damaged(_, let reason) = error else { throw error }
                throw .damaged(origin, reason)
            }
        }
    }
}
