/// An error from an operation on the environment, such as the file system.
///
/// The description names the operation, its object, the cause and the remedy.
package struct EnvironmentError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The error causes that callers can handle separately.
    ///
    /// The error's other properties are only for display.
    package enum Reason: Hashable, Sendable {
        /// The disk is full or the disk quota is exceeded.
        case noSpace
        case notFound
        case alreadyExists
        case notPermitted
        /// Any other cause, with the operating system's error number.
        case other(code: Int32)
    }

    package let reason: Reason

    /// The attempted operation as a verb phrase, such as "create /x/y".
    package let attempt: String

    /// The operating system's description of the error, such as "No space left on device (ENOSPC)".
    package let detail: String

    package init(_ attempt: String, reason: Reason, detail: String) {
        self.reason = reason
        self.attempt = attempt
        self.detail = detail
    }

    package var description: String {
        "cannot \(self.attempt): \(self.detail); \(self.advice)"
    }

    private var advice: String {
        switch self.reason {
        case .noSpace: "free some space there or choose another disk"
        case .notFound: "check the path"
        case .alreadyExists: "remove it or choose another name"
        case .notPermitted: "check the permissions of the path and of the directories above it"
        case .other: "check the path and the system log"
        }
    }
}
