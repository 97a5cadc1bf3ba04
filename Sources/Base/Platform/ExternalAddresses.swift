internal import Locks
internal import SimulationSwitch

/// The external systems that this process uses, whose routes the nodes compare when a stream is in trouble.
///
/// Isolation: any thread.
package final class ExternalAddresses: Sendable {
    private static let process = ProcessLocal { ExternalAddresses() }
    private static var current: ExternalAddresses { Tenant.current?.addresses ?? self.process.value }
    private static let limit = 16
    private let known = Mutex<[String]>([])

    /// The addresses, in the form `host:port`.
    package static var all: [String] { self.current.known.withLock { $0 } }

    /// Records an address, unless it means a different system on each machine.
    package static func note(_ address: String) {
        let isLocal = ["127.", "localhost:", "::1:", "[::1]", "0.0.0.0:", "/", "@", ":"].contains(
            where: address.hasPrefix
        )
        guard !isLocal, !address.contains(where: \.isWhitespace) else { return }
        self.current.known.withLock { if $0.count < self.limit, !$0.contains(address) { $0.append(address) } }
    }
}
