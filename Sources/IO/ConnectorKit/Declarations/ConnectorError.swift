package import CoreTypes

/// A failure that a connector reports to the engine.
///
/// The engine acts only on ``domain`` and ``retry``. ``message`` is for users and states what was attempted, what
/// happened, and what to do about it.
public struct ConnectorError: Error, Sendable, CustomStringConvertible {
    /// The party that is responsible for fixing the failure.
    public enum Domain: String, Sendable {
        /// A failure that the job's author must fix, such as an invalid setting, a missing file or a record that cannot
        /// be parsed.
        case user
        /// A failure that the operator of the external system must fix, such as a full disk or an unavailable broker.
        case external
        /// A failure that needs no action, because the consumer has closed the output and wants no more data.
        case reader
        /// A bug in Weir, which its developers must fix.
        case `internal`
    }

    /// The retry policy that the engine applies to the failure.
    public enum Retry: Hashable, Sendable {
        /// Fail the job, because the same call would fail again.
        case never
        /// Retry after at least the given delay.
        case after(Duration)
    }

    public let domain: Domain
    public let retry: Retry
    public let message: String
    public let cause: (any Error)?

    package private(set) var fault = JobFault.other

    /// The source location at which the error was thrown, as `Module/File.swift:line`.
    public let location: String

    public init(
        _ domain: Domain,
        retry: Retry,
        _ message: String,
        cause: (any Error)? = nil,
        file: String = #fileID,
        line: Int = #line
    ) {
        self.domain = domain
        self.retry = retry
        self.message = message
        self.cause = cause
        self.location = "\(file):\(line)"
    }

    package func with(_ fault: JobFault) -> ConnectorError {
        var error = self
        error.fault = fault
        return error
    }

    public var description: String { self.message }
}
