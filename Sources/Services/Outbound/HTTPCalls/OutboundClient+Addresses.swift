package import HTTPCore

/// The allow-list for connectors whose libraries open their own connections.
extension OutboundClient {
    /// Resolves a host, blocking the caller, and returns the addresses that the allow-list permits.
    ///
    /// The caller must connect to these addresses, because a second lookup could return others.
    package static func allowedAddresses(
        of origin: Origin,
        by policy: HostPolicy
    ) throws(OutboundError.Reason) -> [IPAddress] {
        guard policy.allows(origin) else { throw .hostNotAllowed }
        let addresses: [IPAddress]
        switch origin.host {
        case .address(let address): addresses = [address]
        case .name(let name): addresses = try SystemResolver.lookUp(name).get()
        }
        let allowed = addresses.filter { policy.allows($0, for: origin) }
        if allowed.isEmpty, let first = addresses.first { throw .addressNotAllowed(first) }
        return allowed
    }
}
