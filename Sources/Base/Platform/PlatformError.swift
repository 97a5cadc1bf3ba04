internal import CPlatform
package import Environment
private import Glibc

extension EnvironmentError {
    /// Returns the error from the last system call on this thread.
    package static func last(_ attempt: String) -> EnvironmentError {
        .system(attempt, code: errno)
    }

    /// Returns the error for an operating system error number.
    package static func system(_ attempt: String, code: Int32) -> EnvironmentError {
        let reason: Reason =
            switch code {
            case ENOSPC, EDQUOT: .noSpace
            case ENOENT: .notFound
            case EEXIST: .alreadyExists
            case EACCES, EPERM, EROFS: .notPermitted
            default: .other(code: code)
            }
        return EnvironmentError(attempt, reason: reason, detail: Self.text(code))
    }

    private static func text(_ code: Int32) -> String {
        let name = unsafe weir_errno_name(code).map { unsafe String(cString: $0) } ?? "errno \(code)"
        guard let text = unsafe strerror(code) else { return name }
        return unsafe "\(String(cString: text)) (\(name))"
    }
}
