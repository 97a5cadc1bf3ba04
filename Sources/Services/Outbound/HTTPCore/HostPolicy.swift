/// An allow-list of the hosts that programs may call.
///
/// A call must pass two checks. First, the host in its URL must match an entry, before any name is resolved. Second,
/// the entry must permit the resolved address, so that the owner of a domain cannot direct calls to the node itself.
package struct HostPolicy: Hashable, Sendable {
    private enum Pattern: Hashable {
        case name(String)
        /// A domain suffix.
        ///
        /// The entry `*.example.com` is stored as `.example.com`.
        case suffix(String)
        /// The entry `*`, which matches every name and every global address.
        case any
        case network(IPNetwork)
    }

    private struct Entry: Hashable {
        let pattern: Pattern
        let port: UInt16?
    }

    /// The entries of the allow-list, or nil if every host is allowed.
    private let entries: [Entry]?

    /// Whether link-local and other special addresses are refused even if an entry lists them.
    package var refusesSpecialAddresses = false

    package static let unrestricted = HostPolicy(entries: nil)
    package static let closed = HostPolicy(entries: [])

    private init(entries: [Entry]?) { self.entries = entries }

    /// Parses a comma-separated list of entries.
    package init(_ list: String) throws(InvalidRequest) {
        var entries: [Entry] = []
        for text in list.split(whereSeparator: { $0 == "," || $0.isWhitespace }) {
            guard let entry = Self.entry(text) else {
                throw InvalidRequest(
                    "'\(text)' is not a host; use a name, *.domain, an address or a network, without a scheme or a "
                        + "path, for example api.example.com:443, *.example.com or 10.0.0.0/8"
                )
            }
            entries.append(entry)
        }
        self.entries = entries
    }

    private static func entry(_ text: Substring) -> Entry? {
        if let network = IPNetwork(text) { return Entry(pattern: .network(network), port: nil) }
        guard let (host, port) = Origin.split(ArraySlice(text.utf8)) else { return nil }
        if host.elementsEqual("*".utf8) { return Entry(pattern: .any, port: port) }
        let isWildcard = host.starts(with: "*.".utf8)
        guard let parsed = Origin.Host(isWildcard ? host.dropFirst(2) : host) else { return nil }
        guard case .address = parsed else {
            return Entry(pattern: isWildcard ? .suffix("." + parsed.identity) : .name(parsed.identity), port: port)
        }
        return isWildcard ? nil : IPNetwork(parsed.identity[...]).map { Entry(pattern: .network($0), port: port) }
    }

    private func patterns(for origin: Origin) -> [Pattern]? {
        self.entries?.filter { $0.port == nil || $0.port == origin.port }.map(\.pattern)
    }

    /// Returns whether an entry matches the host and port of a URL.
    package func allows(_ origin: Origin) -> Bool {
        guard let patterns = self.patterns(for: origin) else { return true }
        return patterns.contains { Self.matches($0, origin.host) }
    }

    /// Returns whether a call to `origin` may connect to `address`.
    package func allows(_ address: IPAddress, for origin: Origin) -> Bool {
        guard let patterns = self.patterns(for: origin) else { return true }
        guard self.allows(origin) else { return false }
        let scope = address.scope
        guard scope != .special || !self.refusesSpecialAddresses else { return false }
        return patterns.contains { pattern in
            switch pattern {
            case .network(let network): network.contains(address)
            case .any: scope == .global
            case .name("localhost"): scope == .loopback && Self.matches(pattern, origin.host)
            case .name, .suffix: (scope == .global || scope == .privateNetwork) && Self.matches(pattern, origin.host)
            }
        }
    }

    private static func matches(_ pattern: Pattern, _ host: Origin.Host) -> Bool {
        switch (pattern, host) {
        case (.name(let name), .name): host.identity == name
        case (.suffix(let suffix), .name): host.identity.hasSuffix(suffix)
        case (.any, .name): true
        case (.any, .address(let address)): address.scope == .global
        case (.network(let network), .address(let address)): network.contains(address)
        case (.name, .address), (.suffix, .address), (.network, .name): false
        }
    }
}
