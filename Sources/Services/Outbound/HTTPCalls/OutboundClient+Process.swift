internal import Glibc
internal import HTTPCore

/// The clients of this process and their allow-list.
///
/// A node stores its list in an environment variable, which its worker processes inherit.
extension OutboundClient {
    private static let variable = "WEIR_ALLOWED_HOSTS"

    /// The client for programs that this process runs.
    ///
    /// It is restricted on a node and in its workers, and unrestricted elsewhere.
    package static var shared: OutboundClient { self.allowList == nil ? self.unrestricted : self.restricted }

    /// The client for submitted programs, which is restricted even in a program that has called `cluster:join`.
    package static let restricted = OutboundClient(Configuration(policy: OutboundClient.allowList ?? .closed))

    private static let unrestricted = OutboundClient(Configuration(policy: .unrestricted))

    /// The allow-list from the environment.
    ///
    /// A malformed list allows no hosts.
    private static let allowList: HostPolicy? = {
        guard let text = unsafe getenv(OutboundClient.variable) else { return nil }
        return (try? HostPolicy(unsafe String(cString: text))) ?? .closed
    }()

    /// Restricts this process, and those that it starts, to a comma-separated list of hosts.
    ///
    /// Call it before the first use of a client and before other threads start, because they may read the environment.
    package static func restrictProcess(to list: String) {
        let code = unsafe setenv(self.variable, list, 1)
        precondition(code == 0 && self.allowList != nil, "the allow-list must be set before any client is used")
    }
}
