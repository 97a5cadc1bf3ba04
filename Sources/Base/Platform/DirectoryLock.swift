package import Environment
private import Glibc
internal import PathCalls

/// An exclusive lock on a directory, held until this object is released or the process ends, even if it is killed.
///
/// Source: flock(2), on a file in the directory.
package final class DirectoryLock: Sendable {
    private let descriptor: Int32

    /// A lock that keeps temporary-file cleaners away, because the directory may be in a temporary location.
    private let cleaningLock: LockedDirectory

    /// Creates the directory if necessary, and locks it.
    ///
    /// Returns nil if another process, or another lock in this process, holds the lock for longer than a killed process
    /// takes to exit.
    package init?(_ directory: String) throws(EnvironmentError) {
        try LocalDisk().createDirectory(directory)
        let path = "\(directory)/lock"
        self.cleaningLock = LockedDirectory(directory)
        self.descriptor = PathCalls.open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard self.descriptor >= 0 else { throw .last("open '\(path)'") }
        FileOwner.give(self.descriptor, toOwnerOfDirectoryOf: path)
        for _ in 0..<Self.attempts {
            if flock(self.descriptor, LOCK_EX | LOCK_NB) == 0 { return }
            guard errno == EWOULDBLOCK else { throw .last("lock '\(path)'") }
            usleep(Self.pauseMicroseconds)
        }
        return nil
    }

    /// The number of attempts, which take two seconds in total because a process with a lot of memory is slow to exit.
    private static let attempts = 100
    private static let pauseMicroseconds: UInt32 = 20_000

    deinit {
        if self.descriptor >= 0 { close(self.descriptor) }
    }
}
