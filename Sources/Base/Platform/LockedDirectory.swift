private import Glibc
internal import PathCalls

/// A best-effort lock that protects a directory from temporary-file cleaners while this object exists.
///
/// Source: tmpfiles.d(5), "Age": a locked directory is skipped, with everything below it.
final class LockedDirectory: Sendable {
    private let descriptor: Int32

    init(_ path: String) {
        self.descriptor = PathCalls.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        if self.descriptor >= 0 { flock(self.descriptor, LOCK_EX | LOCK_NB) }
    }

    deinit {
        if self.descriptor >= 0 { close(self.descriptor) }
    }
}
