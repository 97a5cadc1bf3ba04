package import Environment
private import Glibc
internal import PathCalls

/// A local disk that creates files and directories readable only by the current user.
///
/// An existing directory keeps its permissions unless ``claim(_:)`` changes them.
package struct PrivateDisk: Disk {
    /// The result of restricting a directory to the current user.
    package enum Claim: Hashable, Sendable {
        case wasPrivate
        case becamePrivate
        /// Other users have access to the directory, and their permissions cannot be revoked.
        case isShared(reason: String)
    }

    private let disk = LocalDisk()

    package init() {}

    package func createDirectory(_ path: String) throws(EnvironmentError) {
        guard (try? self.disk.list(path)) == nil else { return }
        if let slash = path.lastIndex(of: "/"), slash > path.startIndex {
            try self.createDirectory(String(path[..<slash]))
        }
        try self.disk.createDirectory(path)
        try Self.restrict(path, to: S_IRWXU)
    }

    package func createFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        let file = try self.disk.createFile(path)
        try Self.restrict(path, to: S_IRUSR | S_IWUSR)
        return file
    }

    package func createUnnamedFile(in directory: String) throws(EnvironmentError) -> any DiskFile {
        try self.disk.createUnnamedFile(in: directory)
    }

    package func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile { try self.disk.openFile(path) }

    package func rename(_ path: String, to newPath: String) throws(EnvironmentError) {
        try self.disk.rename(path, to: newPath)
    }

    package func link(_ path: String, to newPath: String) throws(EnvironmentError) {
        try self.disk.link(path, to: newPath)
    }

    package func remove(_ path: String) throws(EnvironmentError) { try self.disk.remove(path) }

    package func removeTree(_ path: String) { self.disk.removeTree(path) }

    package func list(_ directory: String) throws(EnvironmentError) -> [String] { try self.disk.list(directory) }

    package func synchronizeDirectory(_ path: String) throws(EnvironmentError) {
        try self.disk.synchronizeDirectory(path)
    }

    private static func restrict(_ path: String, to mode: mode_t) throws(EnvironmentError) {
        // A file system that does not support permissions cannot restrict access.
        guard PathCalls.change(path, to: mode) == 0 || [EPERM, ENOTSUP, ENOSYS].contains(errno) else {
            throw .last("restrict the permissions of '\(path)'")
        }
    }

    // MARK: Claiming

    /// Creates a directory if necessary, and revokes other users' permissions on it and on its contents.
    package static func claim(_ path: String) throws(EnvironmentError) -> Claim {
        try Self().createDirectory(path)
        guard Self.isShared(path) else { return .wasPrivate }
        guard PathCalls.change(path, to: S_IRWXU) == 0 else {
            return .isShared(reason: "\(EnvironmentError.last("change its permissions"))")
        }
        guard !Self.isShared(path) else { return .isShared(reason: "its file system does not support permissions") }
        Self.restrictTree(path)
        return .becamePrivate
    }

    private static func isShared(_ path: String) -> Bool {
        var status = stat()
        return PathCalls.status(path, &status) == 0 && status.st_mode & (S_IRWXG | S_IRWXO) != 0
    }

    /// Recursively revokes other users' permissions on the contents of a directory.
    ///
    /// Errors are ignored, because other users cannot enter the directory itself.
    private static func restrictTree(_ path: String) {
        for name in (try? LocalDisk().list(path)) ?? [] {
            let entry = "\(path)/\(name)"
            var status = stat()
            // The target of a symbolic link may belong to another owner.
            guard PathCalls.status(entry, &status, followsLinks: false) == 0, status.st_mode & S_IFMT != S_IFLNK else {
                continue
            }
            _ = PathCalls.change(entry, to: status.st_mode & S_IRWXU)
            if status.st_mode & S_IFMT == S_IFDIR { self.restrictTree(entry) }
        }
    }
}
