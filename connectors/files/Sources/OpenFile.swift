internal import ConnectorKit
private import Glibc
internal import PathCalls
internal import Platform

/// An open file with exactly one owner.
///
/// It is closed when the owner is destroyed.
struct OpenFile: ~Copyable {
    let path: String
    let descriptor: Int32

    /// The bytes that were read from a pipe to detect its format, or nil for a regular file, which can be reread.
    private let head: [UInt8]?

    /// The object that is read instead of a descriptor.
    private var remote: (any RandomAccessFile)?

    init(_ remote: any RandomAccessFile, name: String) {
        self.path = name
        self.descriptor = -1
        self.head = nil
        self.remote = remote
    }

    init(reading path: String) throws(SystemFailure) {
        try self.init(path, O_RDONLY, 0)
    }

    /// Creates a file that must not exist yet.
    init(creating path: String) throws(SystemFailure) {
        try self.init(path, O_WRONLY | O_CREAT | O_EXCL, 0o666)
    }

    /// Creates a file that must not exist yet, for reading and writing by this user only.
    init(creatingPrivate path: String) throws(SystemFailure) {
        try self.init(path, O_RDWR | O_CREAT | O_EXCL, 0o600)
    }

    /// Opens a file for locking.
    ///
    /// It is opened for writing, because other machines would not see the lock otherwise.
    init(locking path: String, creates: Bool) throws(SystemFailure) {
        try self.init(path, O_WRONLY | (creates ? O_CREAT : 0), 0o666)
    }

    /// Opens a directory in order to lock or sync it.
    init(directory path: String) throws(SystemFailure) {
        try self.init(path, O_RDONLY | O_DIRECTORY, 0)
    }

    /// Duplicates the descriptor of an open file, which may have been unlinked.
    init(duplicating file: borrowing OpenFile, path: String) throws(SystemFailure) {
        self.path = path
        self.head = nil
        self.descriptor = fcntl(file.descriptor, F_DUPFD_CLOEXEC, 0)
        if self.descriptor < 0 { throw SystemFailure.last }
    }

    private init(_ path: String, _ flags: Int32, _ mode: mode_t) throws(SystemFailure) {
        self.path = path
        self.head = nil
        let isGuarded = GuardedPaths.include(path)
        // The open is non-blocking, because opening a named pipe would otherwise wait for a writer.
        self.descriptor = isGuarded ? -1 : PathCalls.open(path, flags | O_CLOEXEC | O_NONBLOCK, mode)
        if self.descriptor < 0 { throw isGuarded ? SystemFailure(code: EACCES) : SystemFailure.last }
    }

    /// Takes ownership of a pipe and waits for its first bytes.
    ///
    /// A pipe can be read only once, sequentially.
    init(pipe descriptor: Int32, name: String, headLength: Int) throws(SystemFailure) {
        self.path = name
        self.descriptor = descriptor
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: headLength, alignment: 64)
        defer { unsafe memory.deallocate() }
        var filled = 0
        while filled < headLength {
            let space = unsafe UnsafeMutableRawBufferPointer(rebasing: memory[filled...])
            let count = try unsafe Self.read(descriptor, into: space)
            if count == 0 { break }
            filled += count
        }
        self.head = unsafe Array(memory[0..<filled])
    }

    deinit {
        if self.descriptor >= 0 { DescriptorCalls.close(self.descriptor) }
    }

    /// Returns whether the file still has a directory entry, that is, has not been unlinked.
    func hasName() throws(SystemFailure) -> Bool {
        var status = stat()
        guard DescriptorCalls.status(self.descriptor, &status) == 0 else { throw SystemFailure.last }
        return status.st_nlink > 0
    }

    func status() throws(SystemFailure) -> FileStatus {
        var status = stat()
        if let remote = self.remote {
            (status.st_mode, status.st_size) = (S_IFREG, off_t(remote.byteCount))
            return FileStatus(status)
        }
        guard DescriptorCalls.status(self.descriptor, &status) == 0 else { throw SystemFailure.last }
        return FileStatus(status)
    }

    /// Reads at most `buffer.count` bytes from `offset`.
    ///
    /// Returns the number of bytes read, or 0 at the end of the file.
    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(SystemFailure) -> Int {
        if let remote = self.remote {
            let count = min(buffer.count, Int(max(remote.byteCount - offset, 0)))
            do {
                unsafe try remote.read(at: offset, into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<count]))
            } catch {
                throw SystemFailure(code: EIO, remote: error)
            }
            return count
        }
        if let head = self.head {
            guard offset < head.count else { return try unsafe Self.read(self.descriptor, into: buffer) }
            let known = head[Int(offset)...].prefix(buffer.count)
            unsafe buffer.copyBytes(from: known)
            return known.count
        }
        while true {
            let count = unsafe DescriptorCalls.read(self.descriptor, at: offset, into: buffer)
            if count >= 0 { return count }
            guard errno == EINTR else { throw SystemFailure.last }
        }
    }

    /// Reads from a pipe, waiting until data is available.
    ///
    /// A result of 0 means the end of the input.
    private static func read(
        _ pipe: Int32,
        into buffer: UnsafeMutableRawBufferPointer
    ) throws(SystemFailure) -> Int {
        while true {
            let count = unsafe Glibc.read(pipe, buffer.baseAddress, buffer.count)
            if count >= 0 { return count }
            // The process that passed us the pipe may have made it non-blocking.
            guard errno == EINTR || errno == EAGAIN else { throw SystemFailure.last }
            var request = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
            _ = unsafe poll(&request, 1, -1)
        }
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(SystemFailure) {
        var written = 0
        while written < bytes.count {
            let rest = unsafe UnsafeRawBufferPointer(rebasing: bytes[written...])
            let count = unsafe DescriptorCalls.write(self.descriptor, rest)
            if count > 0 {
                written += count
            } else if errno != EINTR {
                throw SystemFailure.last
            }
        }
    }

    /// Advises the kernel that the range will be read sequentially.
    func adviseSequential(from start: Int64, count: Int64) {
        guard self.remote == nil else { return }
        posix_fadvise(self.descriptor, off_t(start), off_t(count), POSIX_FADV_SEQUENTIAL)
    }

    func synchronize() throws(SystemFailure) {
        guard DescriptorCalls.synchronize(self.descriptor) == 0 else { throw SystemFailure.last }
    }

    /// Locks the file against other processes for as long as it is open.
    ///
    /// Returns false if another process holds the lock for the whole timeout.
    ///
    /// The default timeout is longer than a killed process takes to exit.
    func lock(waiting milliseconds: Int = 1_000) throws(SystemFailure) -> Bool {
        for _ in 0...(milliseconds / Self.lockPauseMilliseconds) {
            if DescriptorCalls.lock(self.descriptor) == 0 { return true }
            guard errno == EWOULDBLOCK else { throw SystemFailure.last }
            // There is no notification when a lock is released, so poll.
            Wakeup().wait(milliseconds: Int64(Self.lockPauseMilliseconds))
        }
        return false
    }

    private static let lockPauseMilliseconds = 20
}

/// The identity of a file, independent of the path used to access it.
struct FileIdentity: Hashable, Sendable {
    let device: UInt64

    /// The inode number.
    let number: UInt64

    /// The canonical path, which is set only for a file that has hard links.
    var path: String?
}

/// The file system metadata of a path.
struct FileStatus: Hashable, Sendable {
    enum Kind: Hashable, Sendable {
        case file
        case directory
        case symbolicLink
        case pipe
        case other
    }

    let kind: Kind
    let size: Int64

    /// The identity of the file, or nil if the file system has no inode numbers.
    let identity: FileIdentity?

    /// Whether the file has more than one hard link.
    let hasHardLinks: Bool

    /// The modification time, in nanoseconds since 1970.
    let modifiedNanoseconds: Int64

    fileprivate init(_ status: stat) {
        self.kind =
            switch status.st_mode & S_IFMT {
            case S_IFREG: .file
            case S_IFDIR: .directory
            case S_IFLNK: .symbolicLink
            case S_IFIFO: .pipe
            default: .other
            }
        self.size = Int64(status.st_size)
        self.identity =
            status.st_ino == 0
            ? nil : FileIdentity(device: UInt64(status.st_dev), number: UInt64(status.st_ino))
        self.hasHardLinks = status.st_nlink > 1
        self.modifiedNanoseconds = Int64(status.st_mtim.tv_sec) * 1_000_000_000 + Int64(status.st_mtim.tv_nsec)
    }

    /// Reads the status of a path.
    ///
    /// If `followsLinks` is true, a symbolic link is resolved to its target.
    init(of path: String, followsLinks: Bool = true) throws(SystemFailure) {
        var status = stat()
        let result = PathCalls.status(path, &status, followsLinks: followsLinks)
        guard result == 0 else { throw SystemFailure.last }
        self.init(status)
    }

    /// Returns the status of `path`, or nil if it does not exist.
    static func ifExists(_ path: String, followsLinks: Bool = true) throws(SystemFailure) -> FileStatus? {
        do {
            return try FileStatus(of: path, followsLinks: followsLinks)
        } catch {
            guard error.code == ENOENT || error.code == ENOTDIR else { throw error }
            return nil
        }
    }

    /// Throws unless this process may read the path.
    static func checkReadable(_ path: String) throws(SystemFailure) {
        guard PathCalls.access(path, R_OK) == 0 else { throw SystemFailure.last }
    }
}
