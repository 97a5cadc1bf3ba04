internal import ConnectorKit
internal import HTTPCalls
internal import HTTPCore

extension ConnectorContext {
    /// Creates a context that applies the allow-list of hosts in a node, in its workers and to submitted programs.
    init(defaults: [String: String], isForSubmittedProgram: Bool) {
        self.init(defaults: defaults)
        self.writeRefusal = TrialRun.writeRefusal
        guard let policy = OutboundClient.processPolicy ?? (isForSubmittedProgram ? .closed : nil) else { return }
        self.isRestricted = true
        self.allowedAddresses = { host, port throws(ConnectorError) in
            guard let origin = Origin(host: host, port: port) else {
                throw ConnectorError(.user, retry: .never, "a node can connect only to a host name or an IP address")
            }
            do throws(OutboundError.Reason) {
                return try OutboundClient.allowedAddresses(of: origin, by: policy).map(\.description)
            } catch {
                var name = host
                if case .addressNotAllowed(let address) = error { name = address.description }
                if case .unresolved(let reason) = error {
                    throw ConnectorError(.external, retry: .after(.seconds(1)), "cannot resolve \(host): \(reason)")
                }
                let message = "the host is not allowed on this node; add \(name) to --allow-hosts of weir node"
                throw ConnectorError(.user, retry: .never, message)
            }
        }
    }
}
