package import ConnectorKit
package import Environment
internal import Glibc
internal import PathCalls
internal import Platform

/// The local files as a store, whose keys are paths.
///
/// It refuses the paths that a node guards, and its listings do not follow links to directories.
package struct LocalStore: ImmediateStore {
    /// The maximum number of entries that a listing visits, beyond which it fails.
    private static let entryLimit = 5_000_000

    package init() {}

    package func name(of key: String) -> String { key }
    package func request<Value>(_ body: () throws(ConnectorError) -> Value) -> Pending<Value> {
        Pending(catching: body)
    }

    /// Returns the start of a path up to its last slash, which may be empty.
    private static func folder(of path: String) -> String {
        path.utf8.lastIndex(of: UInt8(ascii: "/")).map { String(decoding: path.utf8[...$0], as: UTF8.self) } ?? ""
    }

    private static func access<Value>(_ path: String, _ body: () throws -> Value) throws(ConnectorError) -> Value {
        guard !GuardedPaths.include(path) else {
            throw ObjectFailure.denied.error("cannot access '\(path)': it is private to the node")
        }
        do { return try body() } catch {
            throw error as? ConnectorError ?? ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    private static func failure(_ action: String) -> ConnectorError {
        ConnectorError(.external, retry: .never, "cannot \(action): \(unsafe String(cString: strerror(errno)))")
    }

    package func keys(prefix: String) throws(ConnectorError) -> [String] {
        var (folders, keys, count) = ([Self.folder(of: prefix)], [String](), 0)
        while let folder = folders.popLast() {
            if PathCalls.access(folder + ".", F_OK) != 0, errno == ENOENT || errno == ENOTDIR { continue }
            let names = try Self.access(folder + ".") { try LocalDisk().list(folder + ".") }
            count += names.count
            guard count <= Self.entryLimit else {
                throw ConnectorError(
                    .user,
                    retry: .never,
                    "cannot list '\(prefix)': it has more than \(Self.entryLimit) files"
                )
            }
            for path in names.map({ folder + $0 }) where path.utf8.starts(with: prefix.utf8) {
                var status = stat()
                guard PathCalls.status(path, &status, followsLinks: false) == 0 else { continue }
                if status.st_mode & S_IFMT == S_IFDIR { folders.append(path + "/") } else { keys.append(path) }
            }
        }
        return keys
    }

    package func version(of key: String) throws(ConnectorError) -> ObjectVersion? {
        try Self.access(key) {
            var status = stat()
            guard PathCalls.status(key, &status) == 0 else {
                guard errno == ENOENT || errno == ENOTDIR else { throw Self.failure("read '\(key)'") }
                return nil
            }
            guard status.st_mode & S_IFMT == S_IFREG else { return nil }
            let time = status.st_mtim
            return ObjectVersion(
                key: key,
                byteCount: Int64(status.st_size),
                tag: "\(status.st_size)-\(time.tv_sec)-\(time.tv_nsec)",
                modifiedMillisecondsSince1970: Int64(time.tv_sec) &* 1_000
            )
        }
    }

    package func bytes(of key: String, in range: Range<Int64>) throws(ConnectorError) -> ObjectBytes {
        try Self.access(key) { try ObjectBytes(range, of: LocalDisk().openFile(key)) }
    }

    package func replace(
        _ key: String,
        marker: String?,
        if condition: WriteCondition,
        next: () throws(ConnectorError) -> [UInt8]?
    ) throws(ConnectorError) -> ObjectVersion? {
        let (disk, folder) = (LocalDisk(), Self.folder(of: key).isEmpty ? "./" : Self.folder(of: key))
        // The guard cannot resolve `..` after a folder that does not exist yet.
        guard !folder.split(separator: "/").drop(while: { $0 == ".." }).contains("..") || !GuardedPaths.areEnforced
        else {
            throw ObjectFailure.denied.error("cannot write '\(key)': on a node, the path cannot contain '..'")
        }
        return try Self.access(key) {
            try disk.createDirectory(folder)
            let draft = Self.draftPrefix(of: key) + "." + ObjectUpload.randomText()
            let file = try disk.createFile(draft)
            defer { _ = PathCalls.unlink(draft) }
            while let chunk = try next() { try unsafe chunk.withUnsafeBytes { try unsafe file.append($0) } }
            // The kernel's own timestamps are too coarse to distinguish two versions of the same size.
            var now = timespec()
            unsafe clock_gettime(CLOCK_REALTIME, &now)
            _ = unsafe PathCalls.pass(draft, failure: -1) { unsafe utimensat(AT_FDCWD, $0, [now, now], 0) }
            try file.synchronize()
            let lock = PathCalls.open(folder, O_RDONLY | O_CLOEXEC)
            defer { close(lock) }
            guard condition == .always || flock(lock, LOCK_EX) == 0 else { throw Self.failure("lock '\(folder)'") }
            guard condition.holds(for: try self.version(of: key)), var version = try self.version(of: draft) else {
                return nil
            }
            try disk.rename(draft, to: key)
            try disk.synchronizeDirectory(folder)
            version.key = key
            return version
        }
    }

    /// Returns the start of the paths under which files whose keys start with `prefix` are written.
    private static func draftPrefix(of prefix: String) -> String {
        let folder = Self.folder(of: prefix)
        return folder + Self.hiddenMark
            + String(decoding: prefix.utf8.dropFirst(folder.utf8.count).prefix(100), as: UTF8.self)
    }

    /// Lists the open uploads, and as uploads without an ID the drafts of files whose names start as the prefix does.
    package func uploads(prefix: String) -> Pending<[ObjectUpload]> {
        self.request { () throws(ConnectorError) in
            let (folder, start) = (Self.folder(of: prefix), Self.draftPrefix(of: prefix))
            let drafts = folder == prefix ? [] : try self.keys(prefix: start)
            let skipped = (folder + Self.hiddenMark).count
            return try self.openUploads(prefix: prefix)
                + drafts.map { ObjectUpload(key: folder + $0.dropFirst(skipped), id: "") }
        }
    }

    package func abort(_ upload: ObjectUpload) -> Pending<Void> {
        self.request { () throws(ConnectorError) in
            guard upload.id.isEmpty else { return try self.discard(upload) }
            let folder = Self.folder(of: upload.key)
            try self.delete(folder + Self.hiddenMark + upload.key.dropFirst(folder.count))
        }
    }

    package func delete(_ key: String) throws(ConnectorError) {
        try Self.access(key) {
            if PathCalls.unlink(key) != 0, errno != ENOENT { throw Self.failure("remove '\(key)'") }
        }
    }
}

extension ObjectBytes {
    /// Reads a range of a local file.
    package convenience init(_ range: Range<Int64>, of file: any DiskFile) throws(ConnectorError) {
        self.init(count: range.count)
        let count: Int
        do { count = try unsafe file.read(at: range.lowerBound, into: self.buffer) } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
        guard count == range.count else {
            throw ObjectFailure.changed.error("cannot read '\(file.path)': \(ObjectVersion.changeReason)")
        }
    }
}
