internal import ConnectorKit
private import Glibc

/// An error from a failed system call.
struct SystemFailure: Error {
    let code: Int32

    /// The error of an object store, which replaces the description of the code.
    var remote: ConnectorError?

    /// The error from the most recent system call on this thread.
    static var last: SystemFailure { SystemFailure(code: errno) }

    /// Whether the error means that the file does not exist, including the case in which another machine has removed
    /// it.
    var isAbsence: Bool { self.code == ENOENT || self.code == ESTALE }

    /// A human-readable description, such as "No space left on device (ENOSPC)".
    var reason: String {
        let name = Self.names[self.code] ?? "errno \(self.code)"
        guard let text = unsafe strerror(self.code) else { return name }
        return unsafe "\(String(cString: text)) (\(name))"
    }

    /// The error domain, which indicates whether the problem must be fixed by the job's author or by the system
    /// operator.
    var domain: ConnectorError.Domain {
        [EIO, ENOSPC, EDQUOT, EROFS, EMFILE, ENFILE, ENOMEM, ESTALE].contains(self.code) ? .external : .user
    }

    /// Returns an error that states what was attempted, why it failed and what to do.
    func error(_ attempt: String, file: String = #fileID, line: Int = #line) -> ConnectorError {
        if let remote = self.remote { return remote }
        let message = "cannot \(attempt): \(self.reason); \(self.advice)"
        return ConnectorError(self.domain, retry: .never, message, cause: self, file: file, line: line)
    }

    private var advice: String {
        switch self.code {
        case ENOSPC: "free some space on that disk or choose another one"
        case EDQUOT: "free some space within the quota or choose another directory"
        case EFBIG: "raise the file size limit (ulimit -f) or use more partitions"
        case EACCES, EPERM: "check the permissions of the path and its parent directories"
        case ENOENT: "check the path; it may have been removed"
        case EMFILE, ENFILE: "raise the limit on open files (ulimit -n)"
        case EROFS: "choose a directory on a writable disk"
        case EIO: "check the disk"
        case EISDIR, ENOTDIR: "check the path"
        default: "check the path and the disk"
        }
    }

    private static let names: [Int32: String] = [
        EACCES: "EACCES", EBUSY: "EBUSY", EDQUOT: "EDQUOT", EEXIST: "EEXIST", EFBIG: "EFBIG", EINVAL: "EINVAL",
        EIO: "EIO", EISDIR: "EISDIR", ELOOP: "ELOOP", EMFILE: "EMFILE", ENAMETOOLONG: "ENAMETOOLONG",
        ENFILE: "ENFILE", ENOENT: "ENOENT", ENOMEM: "ENOMEM", ENOSPC: "ENOSPC", ENOTDIR: "ENOTDIR",
        ENOTEMPTY: "ENOTEMPTY", EPERM: "EPERM", EROFS: "EROFS", ESTALE: "ESTALE", ETXTBSY: "ETXTBSY", EXDEV: "EXDEV",
    ]
}
