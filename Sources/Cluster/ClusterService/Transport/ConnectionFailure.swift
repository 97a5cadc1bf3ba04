private import Glibc
import NIOCore
import NIOPosix

/// Human-readable descriptions of failures to connect or listen.
///
/// The underlying libraries describe these failures by the name of the function that failed.
package enum ConnectionFailure {
    /// Returns the cause of a failure as a phrase for an error message, such as "connection refused".
    package static func reason(_ error: any Error) -> String {
        switch error {
        case let error as NIOConnectionError:
            // If several addresses were tried, report the first error.
            guard let first = error.connectionErrors.first else { return "the host name cannot be resolved" }
            return self.reason(first.error)
        case let error as IOError: return self.text(of: error.errnoCode)
        case let error as ChannelError: return self.text(of: error)
        default: return "\(error)"
        }
    }

    private static func text(of error: ChannelError) -> String {
        switch error {
        case .connectTimeout: "the connection timed out"
        case .eof, .ioOnClosedChannel: "the connection was closed without a response"
        default: "\(error)"
        }
    }

    private static func text(of code: CInt) -> String {
        switch code {
        case ECONNREFUSED: "connection refused"
        case EADDRINUSE: "the address is already in use"
        case EADDRNOTAVAIL: "the address does not belong to this machine"
        case EACCES: "permission denied"
        default: unsafe strerror(code).map { unsafe String(cString: $0) } ?? "error \(code)"
        }
    }
}
