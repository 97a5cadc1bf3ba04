package import Columns

/// A failure of a request to a Python process, as opposed to the exception of one row.
package struct PythonFailure: Error, Hashable, Sendable {
    package enum Kind: String, Sendable {
        /// The interpreter or a package is not installed, or the node does not allow Python.
        case missing
        /// The user's code or its definition is wrong.
        case invalid
        case raised
        /// A file does not exist.
        case absent
        /// The process has ended or hung, or another system is unavailable.
        case transient
        case cancelled
    }

    package let kind: Kind
    package var message: String
    package var help: String

    /// Whether the process has crashed, hung or sent malformed data, as opposed to reporting the failure itself.
    package private(set) var isProcessLost: Bool = false

    package init(_ kind: Kind, _ message: String, help: String = "") {
        (self.kind, self.message, self.help) = (kind, message, help)
    }

    package static func lost(_ message: String, help: String = "") -> PythonFailure {
        var failure = PythonFailure(.transient, message, help: help)
        failure.isProcessLost = true
        return failure
    }

    package static func malformed(_ problem: String) -> PythonFailure {
        .lost("its Python process sent malformed data: \(problem)")
    }

    /// Returns the error of a query, which no policy for rows can skip.
    package func queryError(in subject: String) -> QueryError {
        guard self.kind != .cancelled else { return .cancelled }
        let cause: QueryError.Cause =
            self.isProcessLost ? .childLost : self.kind == .transient ? .transient : .permanent
        return QueryError("python", "\(subject) failed: \(self.message)", help: self.help, cause: cause)
    }
}
