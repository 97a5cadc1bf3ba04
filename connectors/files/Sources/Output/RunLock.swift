private import Glibc

/// An exclusive lock on a staging directory, held for the lifetime of this value.
///
/// On a shared file system, locks on files that are open for writing are visible to other machines, but locks on
/// directories are not. The directory is locked as well, because earlier releases check only that lock.
///
/// Source: flock(2), "NFS details".
struct RunLock: ~Copyable {
    /// The name of the lock file in the directory.
    static let fileName = "lock"

    private let directory: OpenFile

    /// The lock file, or nil if the directory was created by an earlier release.
    private let file: OpenFile?

    private init(directory: consuming OpenFile, file: consuming OpenFile?) {
        self.directory = directory
        self.file = file
    }

    /// The timeout for acquiring a lock that is held from another machine.
    ///
    /// This case is detected because the file is locked but the directory is not. If that machine has failed, its lock
    /// lasts until the server's lease expires, which takes 90 seconds on Linux with NFS 4.
    private static let otherMachineMilliseconds = 100_000

    /// Locks the staging directory of a run.
    ///
    /// - Parameters:
    ///   - path: The path of the directory.
    ///   - creates: Whether to create the lock file if it does not exist.
    ///   - milliseconds: The time to wait for another machine to release the lock.
    /// - Returns: The lock, or nil if another run holds it.
    /// - Throws: An error if the directory cannot be locked or no longer exists.
    static func take(
        _ path: String,
        creates: Bool,
        waiting milliseconds: Int = Self.otherMachineMilliseconds
    ) throws(SystemFailure) -> RunLock? {
        let directory = try OpenFile(directory: path)
        guard try directory.lock() else { return nil }
        guard let file = try self.open("\(path)/\(self.fileName)", creates: creates) else {
            return RunLock(directory: directory, file: nil)
        }
        guard try self.lock(file, milliseconds) else { return nil }
        // The file may have been removed while this process waited for the lock.
        guard try file.hasName() || !creates else { throw SystemFailure(code: ENOENT) }
        return RunLock(directory: directory, file: file)
    }

    private static func open(_ path: String, creates: Bool) throws(SystemFailure) -> OpenFile? {
        do throws(SystemFailure) {
            return try OpenFile(locking: path, creates: creates)
        } catch {
            guard error.isAbsence, !creates else { throw error }
            return nil
        }
    }

    /// Locks the file.
    ///
    /// If the file system does not support file locks, this succeeds and only the directory lock applies.
    private static func lock(_ file: borrowing OpenFile, _ milliseconds: Int) throws(SystemFailure) -> Bool {
        do throws(SystemFailure) {
            return try file.lock(waiting: milliseconds)
        } catch {
            guard [ENOLCK, EOPNOTSUPP, ENOSYS].contains(error.code) else { throw error }
            return true
        }
    }
}
