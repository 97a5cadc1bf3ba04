package import Environment
private import Glibc
internal import PathCalls

/// Small files that are written atomically and that only the current user can read.
package enum WholeFile {
    /// Replaces a file atomically and durably.
    ///
    /// Only one writer at a time may use a `draftSuffix`; see ``DirectoryLock``. A crash may leave a temporary file
    /// behind, which the next call with that suffix removes.
    ///
    /// If this throws, the previous file is unchanged, unless the failure was in syncing the directory.
    package static func write(_ bytes: [UInt8], to path: String, draftSuffix: String = ".new") throws(EnvironmentError)
    {
        let temporary = path + draftSuffix
        do { try LocalDisk().remove(temporary) } catch { guard error.reason == .notFound else { throw error } }
        let file = try self.create(temporary)
        try file.write(bytes, at: 0)
        try file.synchronize()
        try LocalDisk().rename(temporary, to: path)
        let directory = path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
        try LocalDisk().synchronizeDirectory(directory.isEmpty ? "/" : directory)
    }

    /// Reads a file of at most `byteLimit` bytes, or returns nil if it does not exist.
    package static func read(_ path: String, byteLimit: Int) throws(EnvironmentError) -> [UInt8]? {
        let file: any DiskFile
        do {
            file = try LocalDisk().openFile(path)
        } catch {
            guard error.reason == .notFound else { throw error }
            return nil
        }
        let size = try file.size
        guard size <= byteLimit else {
            let detail = "the file has \(size) bytes, but the limit is \(byteLimit)"
            throw EnvironmentError("read '\(path)'", reason: .other(code: EFBIG), detail: detail)
        }
        var bytes = [UInt8](repeating: 0, count: Int(size))
        var problem: EnvironmentError?
        let count = unsafe bytes.withUnsafeMutableBytes { buffer in
            do throws(EnvironmentError) {
                return unsafe try file.read(at: 0, into: buffer)
            } catch {
                problem = error
                return 0
            }
        }
        if let problem { throw problem }
        return Array(bytes.prefix(count))
    }

    private static func create(_ path: String) throws(EnvironmentError) -> any DiskFile {
        if let system = OperatingSystem.simulated { return try system.disk.createFile(path) }
        let flags = O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC
        let descriptor = PathCalls.open(path, flags, 0o600)
        guard descriptor >= 0 else { throw .last("create '\(path)'") }
        FileOwner.give(descriptor, toOwnerOfDirectoryOf: path)
        return LocalFile(path: path, descriptor: descriptor)
    }
}

/// File ownership helpers that prevent a command run as root from creating files that a service cannot access.
enum FileOwner {
    /// Changes a file's owner to the owner of its directory.
    ///
    /// Does nothing unless the process runs as root.
    static func give(_ descriptor: Int32, toOwnerOfDirectoryOf path: String) {
        guard geteuid() == 0 else { return }
        let directory = path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
        var status = stat()
        guard PathCalls.status(directory, &status) == 0 else { return }
        // If this fails, the file still belongs to root.
        _ = fchown(descriptor, status.st_uid, status.st_gid)
    }
}
