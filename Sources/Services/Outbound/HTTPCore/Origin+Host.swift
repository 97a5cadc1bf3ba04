extension Origin {
    /// Creates the origin of a server that does not use HTTP, or returns nil if `host` is neither a name nor an address.
    package init?(host: String, port: UInt16) {
        guard let host = Host(ArraySlice((host.contains(":") ? "[\(host)]" : host).utf8)) else { return nil }
        self.init(isSecure: false, host: host, port: port)
    }
}
