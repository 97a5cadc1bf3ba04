internal import BackupCore
internal import Compression
internal import ConnectorKit
internal import Environment
package import ObjectStorage
internal import Platform

/// A failure to write, find or read a savepoint or a backup.
package struct BackupError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// The objects below a prefix, with blocking transfers whose memory does not depend on the size of an object.
package struct BackupFolder: Sendable {
    package private(set) var url: ObjectURL
    private let store: any ObjectStore
    private let isCancelled: @Sendable () -> Bool

    /// The maximum number of parts of one object in transit, after which a download waits for the oldest.
    private static let windowParts = 2

    package init(
        _ url: ObjectURL,
        in stores: any ObjectStores,
        isCancelled: @escaping @Sendable () -> Bool = { false }
    ) throws {
        guard !url.isWeb else { throw BackupError("cannot use '\(url)': specify a local path or an s3:// URL") }
        self.store = try stores.store(for: url)
        self.url = url
        self.isCancelled = isCancelled
        while self.url.key.hasSuffix("/") { self.url.key.removeLast() }
    }

    package subscript(name: String) -> BackupFolder {
        var child = self
        child.url.key = self.url.folderPrefix + name
        return child
    }

    /// The last component of the key.
    package var name: String { String(self.url.key.split(separator: "/").last ?? "") }

    /// The URL of this folder.
    package var address: String { self.url.text }

    private var caller: ConnectorCaller { ConnectorCaller(isCancelled: self.isCancelled) }

    private func checkIsWanted() throws {
        guard self.isCancelled() else { return }
        throw BackupError("cannot access '\(self.url)': \(self.store.problem ?? "the store has not responded")")
    }

    private func wait<Value>(_ start: @autoclosure () -> Pending<Value>) throws -> Value {
        try self.checkIsWanted()
        let pending = self.caller.run(start)
        defer { withExtendedLifetime(pending) {} }
        do { return try pending.wait(unless: self.isCancelled) } catch {
            try self.checkIsWanted()
            throw error
        }
    }

    package func relative(_ key: String) -> String {
        String(decoding: key.utf8.dropFirst(self.url.folderPrefix.utf8.count), as: UTF8.self)
    }

    private func list(isRecursive: Bool) throws -> ObjectPage {
        try self.caller.run {
            try self.store.listAll(prefix: self.url.folderPrefix, isRecursive: isRecursive)
        }
    }

    /// Returns the relative keys of all objects below this folder.
    package func keys() throws -> [String] { try self.list(isRecursive: true).objects.map { self.relative($0.key) } }

    package func folders() throws -> [BackupFolder] {
        try self.list(isRecursive: false).folders.map { self[String(self.relative($0).dropLast())] }
    }

    package func isEmpty() throws -> Bool {
        let page = try self.wait(self.store.list(prefix: self.url.folderPrefix, isRecursive: true, after: nil))
        return page.objects.isEmpty && page.next == nil
    }

    // MARK: The object at this key

    package func version() throws -> ObjectVersion? { try self.wait(self.store.head(self.url.key)) }

    package func read(bytesLimit: Int) throws -> [UInt8]? {
        try self.wait(self.store.get(self.url.key, bytesLimit: bytesLimit))?.bytes
    }

    package func write(_ bytes: [UInt8]) throws { _ = try self.wait(self.store.put(self.url.key, bytes, if: .always)) }

    /// Writes the chunks that `next` returns until one is empty; the object appears only if all of them are stored.
    ///
    /// Returns the object's CRC-32.
    @discardableResult package func write(chunks next: () throws -> [UInt8]) throws -> UInt32 {
        let writer = ObjectWriter(self.store, publishes: true)
        defer { writer.discard() }
        return try self.caller.run {
            var checksum: UInt32 = 0
            try writer.open(self.url.key)
            while case let chunk = try next(), !chunk.isEmpty {
                try self.checkIsWanted()
                try unsafe chunk.withUnsafeBytes { try unsafe writer.write($0) }
                checksum = unsafe chunk.withUnsafeBytes { unsafe CRC32.checksum($0, after: checksum) }
            }
            _ = try writer.finish()
            return checksum
        }
    }

    package func upload(file path: String) throws {
        let file = try LocalDisk().openFile(path)
        var (offset, size) = (Int64(0), try file.size)
        try self.write {
            var chunk = [UInt8](repeating: 0, count: Int(min(size, 1 << 20)))
            let count = try unsafe chunk.withUnsafeMutableBytes { try unsafe file.read(at: offset, into: $0) }
            guard count == chunk.count else { throw BackupError("cannot upload '\(path)': the file was truncated") }
            (offset, size) = (offset + Int64(count), size - Int64(count))
            return chunk
        }
    }

    /// Copies the object to a private file, which appears atomically.
    package func download(to path: String, checksum expected: UInt32? = nil) throws {
        guard let object = try self.version() else {
            throw BackupError("cannot read '\(self.url)': there is no such object")
        }
        let (disk, draft) = (PrivateDisk(), path + ".new")
        let directory = String(path[..<(path.lastIndex(of: "/") ?? path.startIndex)])
        try disk.createDirectory(directory)
        try? disk.remove(draft)
        let file = try disk.createFile(draft)
        var (window, offset, checksum) = ([Pending<ObjectBytes>](), Int64(0), UInt32(0))
        while offset < object.byteCount || !window.isEmpty {
            while offset < object.byteCount, window.count < Self.windowParts {
                let end = min(offset + Int64(ObjectUpload.partBytes), object.byteCount)
                window.append(self.caller.run { self.store.read(object, range: offset..<end) })
                offset = end
            }
            let bytes = try self.wait(window.removeFirst())
            defer { withExtendedLifetime(bytes) {} }
            try unsafe file.append(UnsafeRawBufferPointer(bytes.buffer))
            checksum = unsafe CRC32.checksum(UnsafeRawBufferPointer(bytes.buffer), after: checksum)
        }
        guard checksum == expected ?? checksum else { throw BackupError("cannot read '\(self.url)': it is damaged") }
        try file.synchronize()
        try disk.rename(draft, to: path)
        try disk.synchronizeDirectory(directory)
    }

    // MARK: Retention

    /// Removes the backups in this cluster's folder that are obsolete after an attempt.
    package func removeBackups(after attempt: Int, keeping count: Int) throws {
        let obsolete = BackupSeries(keys: try self.keys()).obsolete(after: attempt, keeping: count)
        for keys in [obsolete.manifests, obsolete.others] {
            try self.checkIsWanted()
            try self.caller.run { try self.store.perform(keys) { $0.remove(self[$1].url.key) } }
        }
        // Listing uploads needs a permission of its own, without which a lifecycle rule must remove them.
        for upload in (try? self.wait(self.store.uploads(prefix: self.url.folderPrefix))) ?? []
        where BackupSeries.number(in: self.relative(upload.key)) ?? .max <= attempt {
            try self.wait(self.store.abort(upload))
        }
    }
}

/// A private temporary directory for a transfer, which is removed when it is released.
package struct StagingDirectory: Sendable {
    private let directory: any ScratchDirectory

    package init(in parent: String? = nil) throws {
        let parent = parent ?? LocalScratchSpace.standardDirectory
        LocalScratchSpace().removeLeftovers(in: parent)
        self.directory = try LocalScratchSpace().makeDirectory(in: parent)
    }

    package func use<Value>(_ body: (_ path: String) throws -> Value) rethrows -> Value {
        defer { withExtendedLifetime(self.directory) {} }
        return try body(self.directory.path)
    }
}
