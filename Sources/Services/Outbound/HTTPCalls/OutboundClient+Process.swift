internal import Glibc
package import HTTPCore

/// The process-wide HTTP clients and their host allow-list.
///
/// A node stores the list in an environment variable, which its worker processes inherit.
extension OutboundClient {
    private static let variable = "WEIR_ALLOWED_HOSTS"

    /// The HTTP client for programs that run in this process.
    ///
    /// The host allow-list applies in a node and its worker processes. Other processes may call any host.
    package static var shared: OutboundClient { self.allowList == nil ? self.unrestricted : self.restricted }

    /// The HTTP client for submitted programs.
    ///
    /// It always enforces the host allow-list, even if this process joined the cluster through `cluster:join`.
    package static let restricted = OutboundClient(Configuration(policy: OutboundClient.allowList ?? .closed))

    private static let unrestricted = OutboundClient(Configuration(policy: .unrestricted))

    /// The allow-list from the environment.
    ///
    /// A malformed list allows no hosts.
    package static let allowList = OutboundClient.processPolicy

    /// The current value of ``allowList``, which may be read before the process is restricted.
    package static var processPolicy: HostPolicy? {
        guard let text = unsafe getenv(OutboundClient.variable) else { return nil }
        return (try? HostPolicy(unsafe String(cString: text))) ?? .closed
    }

    /// Restricts outbound calls from this process and its child processes to the given comma-separated list of hosts.
    ///
    /// Call this function before any client is used and before other threads start, because they may read the
    /// environment.
    package static func restrictProcess(to list: String) {
        let code = unsafe setenv(self.variable, list, 1)
        precondition(code == 0 && self.allowList != nil, "the allow-list must be set before any client is used")
    }
}
