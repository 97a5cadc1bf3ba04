private import Glibc
internal import PathCalls

/// An open file with exactly one owner, closed when that goes away.
struct OpenFile: ~Copyable {
    let path: String
    let descriptor: Int32

    /// What was read of a pipe to see what is in it; nil for files, which can be read again.
    private let head: [UInt8]?

    init(reading path: String) throws(SystemFailure) {
        try self.init(path, O_RDONLY, 0)
    }

    /// Creates a file that must not exist yet.
    init(creating path: String) throws(SystemFailure) {
        try self.init(path, O_WRONLY | O_CREAT | O_EXCL, 0o666)
    }

    /// Opens a file to lock it: for writing, or other machines wouldn't see that.
    init(locking path: String, creates: Bool) throws(SystemFailure) {
        try self.init(path, O_WRONLY | (creates ? O_CREAT : 0), 0o666)
    }

    /// Opens a directory, to lock or to sync it.
    init(directory path: String) throws(SystemFailure) {
        try self.init(path, O_RDONLY | O_DIRECTORY, 0)
    }

    /// Opens a file again that may no longer have a name.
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
        // Non-blocking, because opening a named pipe would wait for whoever writes to it.
        self.descriptor = isGuarded ? -1 : PathCalls.open(path, flags | O_CLOEXEC | O_NONBLOCK, mode)
        if self.descriptor < 0 { throw isGuarded ? SystemFailure(code: EACCES) : SystemFailure.last }
    }

    /// Takes a pipe over, whose bytes are read once, from the first to the last, and waits for the first ones.
    init(pipe descriptor: Int32, name: String, headLength: Int) throws(SystemFailure) {
        self.path = name
        self.descriptor = descriptor
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: headLength, alignment: 64)
        defer { unsafe memory.deallocate() }
        var filled = 0
        while filled < headLength {
            let room = unsafe UnsafeMutableRawBufferPointer(rebasing: memory[filled...])
            let count = try unsafe Self.read(descriptor, into: room)
            if count == 0 { break }
            filled += count
        }
        self.head = unsafe Array(memory[0..<filled])
    }

    deinit {
        if self.descriptor >= 0 { close(self.descriptor) }
    }

    /// Whether it wasn't removed since it was opened.
    func hasName() throws(SystemFailure) -> Bool {
        var status = stat()
        guard unsafe fstat(self.descriptor, &status) == 0 else { throw SystemFailure.last }
        return status.st_nlink > 0
    }

    func status() throws(SystemFailure) -> FileStatus {
        var status = stat()
        guard unsafe fstat(self.descriptor, &status) == 0 else { throw SystemFailure.last }
        return FileStatus(status)
    }

    /// Reads at most `buffer.count` bytes from `offset`; 0 means the end of the file.
    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(SystemFailure) -> Int {
        if let head = self.head {
            guard offset < head.count else { return try unsafe Self.read(self.descriptor, into: buffer) }
            let known = head[Int(offset)...].prefix(buffer.count)
            unsafe buffer.copyBytes(from: known)
            return known.count
        }
        while true {
            let count = unsafe pread(self.descriptor, buffer.baseAddress, buffer.count, off_t(offset))
            if count >= 0 { return count }
            guard errno == EINTR else { throw SystemFailure.last }
        }
    }

    /// Waits until there is something; 0 means the end.
    private static func read(
        _ pipe: Int32,
        into buffer: UnsafeMutableRawBufferPointer
    ) throws(SystemFailure) -> Int {
        while true {
            let count = unsafe Glibc.read(pipe, buffer.baseAddress, buffer.count)
            if count >= 0 { return count }
            // Whoever gave us the pipe may use it without waiting.
            guard errno == EINTR || errno == EAGAIN else { throw SystemFailure.last }
            var request = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
            _ = unsafe poll(&request, 1, -1)
        }
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(SystemFailure) {
        var written = 0
        while written < bytes.count {
            let count = unsafe Glibc.write(
                self.descriptor,
                bytes.baseAddress?.advanced(by: written),
                bytes.count - written
            )
            if count > 0 {
                written += count
            } else if errno != EINTR {
                throw SystemFailure.last
            }
        }
    }

    /// Tells the kernel that the range is read from front to back.
    func adviseSequential(from start: Int64, count: Int64) {
        posix_fadvise(self.descriptor, off_t(start), off_t(count), POSIX_FADV_SEQUENTIAL)
    }

    func synchronize() throws(SystemFailure) {
        guard fsync(self.descriptor) == 0 else { throw SystemFailure.last }
    }

    /// Locks the file against other processes for as long as it is open.
    ///
    /// `milliseconds`: By default for longer than a process takes to be gone that was killed.
    ///
    /// - Returns: False where somebody else has it locked all that time.
    func lock(waiting milliseconds: Int = 1_000) throws(SystemFailure) -> Bool {
        for _ in 0...(milliseconds / Self.lockPauseMilliseconds) {
            if flock(self.descriptor, LOCK_EX | LOCK_NB) == 0 { return true }
            guard errno == EWOULDBLOCK else { throw SystemFailure.last }
            // Nobody rings when a lock is free.
            _ = poll(nil, 0, Int32(Self.lockPauseMilliseconds))
        }
        return false
    }

    private static let lockPauseMilliseconds = 20
}

/// Which file it is, whatever path leads to it.
struct FileIdentity: Hashable, Sendable {
    let device: UInt64

    /// Of the inode.
    let number: UInt64

    /// Without links and dots, of a file that has several names of its own.
    var path: String?
}

/// What the file system knows about a path.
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

    /// Nil where the file system gives its files no numbers.
    let identity: FileIdentity?

    /// Whether other names are as much its own as this one: hard links.
    let hasHardLinks: Bool

    /// When the content was last changed, in nanoseconds since 1970.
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

    /// `followsLinks`: Whether a symbolic link stands for what it points to.
    init(of path: String, followsLinks: Bool = true) throws(SystemFailure) {
        var status = stat()
        let result = PathCalls.status(path, &status, followsLinks: followsLinks)
        guard result == 0 else { throw SystemFailure.last }
        self.init(status)
    }

    /// The status of what `path` stands for, or nil where there is nothing.
    static func ifExists(_ path: String, followsLinks: Bool = true) throws(SystemFailure) -> FileStatus? {
        do {
            return try FileStatus(of: path, followsLinks: followsLinks)
        } catch {
            guard error.code == ENOENT || error.code == ENOTDIR else { throw error }
            return nil
        }
    }

    /// Whether this process may read the path.
    static func checkReadable(_ path: String) throws(SystemFailure) {
        guard PathCalls.access(path, R_OK) == 0 else { throw SystemFailure.last }
    }
}
