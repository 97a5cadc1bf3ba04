/// The choice of a proxy by the variables `https_proxy`, `http_proxy` and `no_proxy`, in lower or upper case.
package struct ProxyRules: Sendable {
    private let secure: String?
    private let plain: String?
    private let exceptions: [Substring]

    package init(variable: (String) -> String?) {
        self.secure = variable("https_proxy") ?? variable("HTTPS_PROXY")
        self.plain = variable("http_proxy") ?? variable("HTTP_PROXY")
        let exceptions = variable("no_proxy") ?? variable("NO_PROXY") ?? "localhost,127.0.0.0/8,::1"
        self.exceptions = exceptions.lowercased().split { $0 == "," || $0.isWhitespace }
    }

    /// Returns the proxy for a server, or nil if it is contacted directly.
    package func proxy(for origin: Origin) throws(InvalidRequest) -> OutboundURL? {
        guard let text = origin.isSecure ? self.secure : self.plain,
            !self.exceptions.contains(where: { Self.matches($0, origin) })
        else { return nil }
        guard let url = try? OutboundURL(text.contains("://") ? text : "http://" + text), !url.origin.isSecure else {
            throw InvalidRequest(
                "the variable http\(origin.isSecure ? "s" : "")_proxy must have the form http://HOST:PORT"
            )
        }
        return url
    }

    private static func matches(_ exception: Substring, _ origin: Origin) -> Bool {
        if case .address(let address) = origin.host, let network = IPNetwork(exception) {
            return network.contains(address)
        }
        let suffix = "." + exception.drop { $0 == "*" || $0 == "." }
        return exception == "*"
            || [".\(origin.host)", ".\(origin.host):\(origin.port)"].contains { $0.hasSuffix(suffix) }
    }
}
