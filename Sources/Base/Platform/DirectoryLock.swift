package import Environment
private import Glibc
internal import PathCalls

/// An exclusive lock on a directory, held until this object is released or the process exits or is killed.
///
/// Source: flock(2), on a file in the directory.
package final class DirectoryLock: Sendable {
    private let descriptor: Int32
    private let simulated: (any Sendable)?

    /// A lock that protects the directory from temporary-file cleaners, in case it is in a temporary location.
    private let cleaningLock: LockedDirectory

    /// Creates the directory if necessary, and locks it.
    ///
    /// Returns nil if the directory is still locked after two seconds, whether by another process or by this one.
    package init?(_ directory: String) throws(EnvironmentError) {
        try LocalDisk().createDirectory(directory)
        let path = "\(directory)/lock"
        self.cleaningLock = LockedDirectory(directory)
        if let system = OperatingSystem.simulated {
            var lock = system.lock(path)
            for _ in 1..<Self.attempts where lock == nil {
                Wakeup().wait(milliseconds: Int64(Self.pauseMicroseconds / 1_000))
                lock = system.lock(path)
            }
            guard let lock else { return nil }
            self.simulated = lock
            self.descriptor = -1
            return
        }
        self.simulated = nil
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

    /// The number of attempts to acquire the lock.
    ///
    /// They take two seconds in total, because a previous holder that uses a lot of memory may be slow to exit.
    private static let attempts = 100
    private static let pauseMicroseconds: UInt32 = 20_000

    deinit {
        if self.descriptor >= 0 { close(self.descriptor) }
    }
}
