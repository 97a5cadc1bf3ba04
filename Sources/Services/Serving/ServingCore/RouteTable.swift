internal import Encodings
package import Engine
internal import FluentSyntax

/// A table that matches HTTP requests to routes.
///
/// The most specific route wins, segment by segment: a literal takes precedence over a parameter, and a parameter over
/// `*`.
package struct RouteTable: Sendable {
    package enum Match: Sendable {
        /// The matching route's index in the service definition, and its decoded parameters.
        ///
        /// The wildcard parameter is named `*`.
        case route(Int, parameters: [(name: String, value: [UInt8])])
        /// The path matches a route, but only for the given methods.
        case otherMethods([String])
        case notFound
        /// The path has an invalid percent-encoding.
        case malformed
    }

    private let routes: [(index: Int, method: String, segments: [RoutePattern.Segment])]

    package init(_ routes: [ServiceDefinition.Route]) {
        self.routes = routes.enumerated().map { ($0, $1.method, $1.pattern.segments) }.sorted {
            $0.segments.map(\.rank).lexicographicallyPrecedes($1.segments.map(\.rank))
        }
    }

    /// Returns the route for a request.
    ///
    /// `path` must still be percent-encoded: it is split before decoding, so that `%2F` stays inside its segment.
    package func match(_ method: String, path: Substring) -> Match {
        var path = path
        return path.withUTF8 { unsafe self.match(method, $0) }
    }

    private func match(_ method: String, _ path: UnsafeBufferPointer<UInt8>) -> Match {
        guard unsafe !path.contains(UInt8(ascii: "%")) || PercentEncoding.decoded(path, plusIsSpace: false) != nil
        else {
            return .malformed
        }
        var allowed: [String] = []
        for route in self.routes {
            guard let parameters = unsafe Self.parameters(of: route.segments, in: path) else { continue }
            if route.method == method || (method == "HEAD" && route.method == "GET") {
                return .route(route.index, parameters: parameters)
            }
            allowed += route.method == "GET" ? ["GET", "HEAD"] : [route.method]
        }
        return allowed.isEmpty ? .notFound : .otherMethods(Set(allowed + ["OPTIONS"]).sorted())
    }

    /// Returns the parameters of a path, or nil if the pattern does not match.
    ///
    /// One trailing slash is ignored.
    private static func parameters(
        of segments: [RoutePattern.Segment],
        in path: UnsafeBufferPointer<UInt8>
    ) -> [(name: String, value: [UInt8])]? {
        let slash = UInt8(ascii: "/")
        var parameters: [(name: String, value: [UInt8])] = []
        guard unsafe path.first == slash else { return nil }
        var start = 1
        for segment in segments {
            let rest = unsafe UnsafeBufferPointer(rebasing: path[min(start, path.count)...])
            let part = unsafe UnsafeBufferPointer(rebasing: rest[..<(rest.firstIndex(of: slash) ?? rest.count)])
            switch segment {
            case .wildcard: return parameters + [("*", unsafe Self.decode(rest))]
            case .parameter(let name):
                guard !part.isEmpty else { return nil }
                parameters.append((name, unsafe Self.decode(part)))
            case .literal(let text):
                guard unsafe part.elementsEqual(text) || (part.contains(UInt8(ascii: "%")) && Self.decode(part) == text)
                else {
                    return nil
                }
            }
            start += part.count + 1
        }
        return start >= path.count ? parameters : nil
    }

    private static func decode(_ text: UnsafeBufferPointer<UInt8>) -> [UInt8] {
        unsafe PercentEncoding.decoded(text, plusIsSpace: false) ?? Array(text)
    }
}

extension RoutePattern.Segment {
    fileprivate var rank: Int {
        switch self {
        case .literal: 0
        case .parameter: 1
        case .wildcard: 2
        }
    }
}
