package import Environment
private import Glibc
internal import PathCalls

/// Scratch directories on the disks of this machine.
///
/// Each directory has a sibling lock file, which the owning process keeps locked. If another process can acquire the
/// lock, the owner has exited, so the acquiring process removes the directory and the file. A lock file may be removed
/// this way before its creator has locked it, so the creator checks that the file still exists once it has the lock.
///
/// The directory is also locked, and the file has the sticky bit, so that temporary-file cleaners skip both
/// (tmpfiles.d(5), "Age"; XDG Base Directory Specification, "XDG_RUNTIME_DIR").
package struct LocalScratchSpace: ScratchSpace {
    private static let prefix = ".weir-state-"
    private static let suffix = ".lock"

    /// The maximum number of random names to try.
    private static let attemptLimit = 16
    private let entropy = SystemEntropy()

    /// The default location of scratch directories.
    ///
    /// It must be on a disk, because the directories are created when memory is full.
    package static var standardDirectory: String { ProcessEnvironment.value("TMPDIR") ?? "/var/tmp" }

    package init() {}

    package func makeDirectory(in directory: String) throws(EnvironmentError) -> any ScratchDirectory {
        try LocalDisk().createDirectory(directory)
        for _ in 0..<Self.attemptLimit {
            let path = "\(directory)/\(Self.prefix)\(String(self.entropy.next(), radix: 36))"
            if OperatingSystem.simulated != nil {
                try LocalDisk().createDirectory(path)
                return LocalScratchDirectory(path: path, lockPath: path + Self.suffix, lock: -1)
            }
            let lock = PathCalls.open(path + Self.suffix, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o1600)
            guard lock >= 0 || errno == EEXIST else { throw .last("create '\(path)\(Self.suffix)'") }
            guard lock >= 0 else { continue }
            guard flock(lock, LOCK_EX | LOCK_NB) == 0, Self.hasName(lock) else {
                close(lock)
                continue
            }
            guard PathCalls.makeDirectory(path, 0o700) == 0 else {
                let error = EnvironmentError.last("create the directory '\(path)'")
                _ = PathCalls.unlink(path + Self.suffix)
                close(lock)
                throw error
            }
            return LocalScratchDirectory(path: path, lockPath: path + Self.suffix, lock: lock)
        }
        throw .system("create a directory in '\(directory)'", code: EEXIST)
    }

    private static func hasName(_ descriptor: Int32) -> Bool {
        var status = stat()
        return unsafe fstat(descriptor, &status) == 0 && status.st_nlink > 0
    }

    /// Removes the scratch directories of processes that ended without cleaning up.
    ///
    /// Errors are ignored.
    package func removeLeftovers(in directory: String) {
        guard let names = try? LocalDisk().list(directory) else { return }
        for name in names where name.hasPrefix(Self.prefix) && name.hasSuffix(Self.suffix) {
            let lockPath = "\(directory)/\(name)"
            let lock = PathCalls.open(lockPath, O_RDWR | O_CLOEXEC | O_NOFOLLOW)
            guard lock >= 0 else { continue }
            guard flock(lock, LOCK_EX | LOCK_NB) == 0, Self.hasName(lock) else {
                close(lock)
                continue
            }
            // The deinitialiser removes the directory and the lock file, and releases the lock.
            let path = String(lockPath.dropLast(Self.suffix.count))
            _ = LocalScratchDirectory(path: path, lockPath: lockPath, lock: lock)
        }
    }
}

/// A scratch directory that is deleted with its contents when this object is released.
final class LocalScratchDirectory: ScratchDirectory {
    let path: String
    private let lockPath: String
    private let lock: Int32
    private let cleaningLock: LockedDirectory

    init(path: String, lockPath: String, lock: Int32) {
        self.path = path
        self.lockPath = lockPath
        self.lock = lock
        self.cleaningLock = LockedDirectory(path)
    }

    deinit {
        LocalDisk().removeTree(self.path)
        // Remove the lock file last, so that another process can finish an interrupted cleanup.
        _ = PathCalls.unlink(self.lockPath)
        close(self.lock)
    }
}
