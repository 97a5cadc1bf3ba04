internal import FluentSyntax

extension ConnectorCall {
    /// The call as displayed in plans, with the headers of an `http-sink` and the path and query of its URL masked.
    ///
    /// The path of a webhook is often its only credential.
    var withoutHTTPSecrets: ConnectorCall {
        guard self.traits.contains(.secretURL) else { return self }
        let mask = Array(Secret.mask.utf8)
        let arguments = self.arguments.map { argument -> Constant in
            guard case .string(let url) = argument else { return .string(mask) }
            // The first two slashes belong to the scheme.
            let separators = url.indices.lazy.filter { "/?#".utf8.contains(url[$0]) }
            guard let end = separators.dropFirst(2).first, end + 1 < url.count else { return argument }
            return .string(Array(url[...end]) + mask)
        }
        let options = self.options.map {
            $0.name == "headers" ? ConnectorOption(name: $0.name, value: .string(mask)) : $0
        }
        return ConnectorCall(name: self.name, arguments: arguments, options: options, range: self.range)
    }
}
