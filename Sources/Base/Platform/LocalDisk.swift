internal import CPlatform
package import Environment
private import Glibc
internal import PathCalls

/// The file systems of this machine.
package struct LocalDisk: Disk {
    private let entropy = SystemEntropy()

    private var simulated: (any Disk)? { OperatingSystem.simulated?.disk }

    package init() {}

    package func createDirectory(_ path: String) throws(EnvironmentError) {
        if let simulated { return try simulated.createDirectory(path) }
        if PathCalls.makeDirectory(path, 0o777) == 0 { return try self.synchronizeName(of: path) }
        let failure = errno
        if failure == ENOENT, let slash = path.lastIndex(of: "/"), slash > path.startIndex {
            try self.createDirectory(String(path[..<slash]))
            if PathCalls.makeDirectory(path, 0o777) == 0 { return try self.synchronizeName(of: path) }
            guard errno == EEXIST else { throw .last("create the directory '\(path)'") }
            return
        }
        // The path already exists, which is fine if it is a directory.
        guard failure == EEXIST, PathCalls.access(path + "/.", F_OK) == 0 else {
            throw .system("create the directory '\(path)'", code: failure)
        }
    }

    /// Syncs a new directory's entry in its parent, so that files stored in the new directory survive a crash.
    private func synchronizeName(of path: String) throws(EnvironmentError) {
        let slash = path.lastIndex(of: "/")
        let parent = slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
        let descriptor = PathCalls.open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        // A user may have write permission on a directory without read permission.
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        // Some file systems, such as those of container volumes, do not support syncing a directory.
        guard fsync(descriptor) == 0 || errno == EINVAL || errno == EOPNOTSUPP else {
            throw .last("sync the directory entry of '\(path)' to disk")
        }
    }

    package func createFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        if let simulated { return try simulated.createFile(path) }
        return try self.newFile(path)
    }

    private func newFile(_ path: String, mode: mode_t = 0o666) throws(EnvironmentError) -> LocalFile {
        let descriptor = PathCalls.open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, mode)
        guard descriptor >= 0 else { throw .last("create '\(path)'") }
        return LocalFile(path: path, descriptor: descriptor)
    }

    package func createUnnamedFile(in directory: String) throws(EnvironmentError) -> any DiskFile {
        if let simulated { return try simulated.createUnnamedFile(in: directory) }
        return try self.unnamedFile(in: directory)
    }

    func unnamedFile(in directory: String) throws(EnvironmentError) -> LocalFile {
        let descriptor = unsafe PathCalls.pass(directory, failure: -1) { unsafe weir_open_unnamed($0) }
        if descriptor >= 0 { return LocalFile(path: directory, descriptor: descriptor) }
        // Old kernels return EISDIR and file systems without support return EOPNOTSUPP. In either case, create a named
        // file and unlink it immediately.
        guard errno == EOPNOTSUPP || errno == EISDIR || errno == EINVAL else {
            throw .last("create a temporary file in '\(directory)'")
        }
        let path = "\(directory)/.weir-spill-\(String(self.entropy.next(), radix: 36))"
        let file = try self.newFile(path, mode: 0o600)
        try self.remove(path)
        return file
    }

    package func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        if let simulated { return try simulated.openFile(path) }
        let descriptor = PathCalls.open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .last("open '\(path)'") }
        return LocalFile(path: path, descriptor: descriptor)
    }

    package func rename(_ path: String, to newPath: String) throws(EnvironmentError) {
        if let simulated { return try simulated.rename(path, to: newPath) }
        guard PathCalls.rename(path, to: newPath) == 0 else { throw .last("rename '\(path)' to '\(newPath)'") }
    }

    package func link(_ path: String, to newPath: String) throws(EnvironmentError) {
        if let simulated { return try simulated.link(path, to: newPath) }
        guard PathCalls.link(path, to: newPath) == 0 else { throw .last("link '\(path)' to '\(newPath)'") }
    }

    package func remove(_ path: String) throws(EnvironmentError) {
        if let simulated { return try simulated.remove(path) }
        guard PathCalls.remove(path) == 0 else { throw .last("remove '\(path)'") }
    }

    package func list(_ directory: String) throws(EnvironmentError) -> [String] {
        if let simulated { return try simulated.list(directory) }
        guard let stream = unsafe PathCalls.openDirectory(directory) else { throw .last("list '\(directory)'") }
        defer { unsafe closedir(stream) }
        var names: [String] = []
        errno = 0
        while let entry = unsafe readdir(stream) {
            let name = unsafe withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                unsafe String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != "." && name != ".." { names.append(name) }
            errno = 0
        }
        guard errno == 0 else { throw .last("list '\(directory)'") }
        return names.sorted()
    }

    /// Returns whether a file or directory exists, following symbolic links.
    package func exists(_ path: String) -> Bool {
        guard let simulated else { return PathCalls.access(path, F_OK) == 0 }
        return (try? simulated.list(path)) != nil || (try? simulated.openFile(path)) != nil
    }

    /// Removes a directory and its contents, ignoring errors.
    ///
    /// Symbolic links are removed but not followed.
    package func removeTree(_ path: String) {
        if (try? self.remove(path)) != nil { return }
        var status = stat()
        // Listing a symbolic link that could not be removed would list its target.
        guard
            self.simulated != nil
                || PathCalls.status(path, &status, followsLinks: false) == 0 && status.st_mode & S_IFMT == S_IFDIR,
            let names = try? self.list(path)
        else { return }
        for name in names { self.removeTree("\(path)/\(name)") }
        try? self.remove(path)
    }

    package func synchronizeDirectory(_ path: String) throws(EnvironmentError) {
        if let simulated { return try simulated.synchronizeDirectory(path) }
        let descriptor = PathCalls.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .last("open '\(path)'") }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw .last("sync '\(path)' to disk") }
    }
}

/// An open file on a ``LocalDisk``.
package final class LocalFile: DiskFile {
    package let path: String
    let descriptor: Int32

    init(path: String, descriptor: Int32) {
        self.path = path
        self.descriptor = descriptor
    }

    deinit {
        close(self.descriptor)
    }

    package var size: Int64 {
        get throws(EnvironmentError) {
            var status = stat()
            guard unsafe fstat(self.descriptor, &status) == 0 else { throw .last("get the size of '\(self.path)'") }
            return Int64(status.st_size)
        }
    }

    package func append(_ bytes: UnsafeRawBufferPointer) throws(EnvironmentError) {
        try unsafe self.write(bytes, at: self.size)
    }

    package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws(EnvironmentError) {
        var written = 0
        while written < bytes.count {
            let count = unsafe pwrite(
                self.descriptor,
                bytes.baseAddress?.advanced(by: written),
                bytes.count - written,
                off_t(offset) + written
            )
            if count > 0 {
                written += count
            } else if errno != EINTR {
                throw .last("write \(bytes.count) bytes to '\(self.path)'")
            }
        }
    }

    package func discard(_ range: Range<Int64>) {
        // If the file system does not support holes, the space is freed when the file is deleted.
        weir_punch_hole(self.descriptor, range.lowerBound, range.upperBound - range.lowerBound)
    }

    package func read(
        at offset: Int64,
        into buffer: UnsafeMutableRawBufferPointer
    ) throws(EnvironmentError) -> Int {
        var filled = 0
        while filled < buffer.count {
            let count = unsafe pread(
                self.descriptor,
                buffer.baseAddress?.advanced(by: filled),
                buffer.count - filled,
                off_t(offset) + filled
            )
            if count == 0 { break }
            if count > 0 {
                filled += count
            } else if errno != EINTR {
                throw .last("read '\(self.path)' at byte \(offset + Int64(filled))")
            }
        }
        return filled
    }

    package func synchronize() throws(EnvironmentError) {
        // Sync the data and the length but not the modification time, which would cost a commit of the file system's
        // journal.
        guard fdatasync(self.descriptor) == 0 else { throw .last("sync '\(self.path)' to disk") }
    }
}

extension LocalDisk {
    /// Returns a text that changes whenever a file is written or replaced, or nil if the path is not that of a file.
    package static func changeMark(of path: String) -> String? {
        var status = stat()
        guard PathCalls.status(path, &status) == 0 else { return nil }
        return "\(status.st_ino) \(status.st_mtim.tv_sec) \(status.st_mtim.tv_nsec)"
    }

    /// Returns whether a process has a file open for writing, which the kernel reveals only to its owner and to root.
    ///
    /// Source: fcntl(2), "Leases".
    package static func isBeingWritten(_ path: String) -> Bool {
        let descriptor: Int32 = PathCalls.open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { return false }
        defer { DescriptorCalls.close(descriptor) }
        let (setSignal, setLease): (Int32, Int32) = (10, 1_024)
        // A writer that arrives during the lease causes a signal, and this one is ignored by default.
        return fcntl(descriptor, setSignal, SIGURG) == 0 && fcntl(descriptor, setLease, F_RDLCK) != 0 && errno == EAGAIN
    }
}
