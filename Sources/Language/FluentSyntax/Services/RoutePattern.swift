/// The path of a route, such as `/users/:id` or `/files/*`.
package struct RoutePattern: Hashable, Sendable {
    package enum Segment: Hashable, Sendable {
        case literal([UInt8])
        case parameter(String)
        /// The rest of the path, which may be empty.
        case wildcard
    }

    package struct Problem: Error {
        package let message: String
    }

    package let text: String
    package let segments: [Segment]

    package static let segmentLimit = 64

    package init(_ text: String) throws(Problem) {
        guard text.hasPrefix("/") else { throw Problem(message: "the path \(text) must start with /") }
        guard !text.contains("?") else {
            throw Problem(message: "the path \(text) contains a query; read it with (query req :name)")
        }
        let parts = text.split(separator: "/")
        guard parts.count <= Self.segmentLimit else {
            throw Problem(message: "the path has more than \(Self.segmentLimit) segments")
        }
        var segments: [Segment] = []
        for (index, part) in parts.enumerated() {
            let segment: Segment =
                part == "*"
                ? .wildcard : part.hasPrefix(":") ? .parameter(String(part.dropFirst())) : .literal(Array(part.utf8))
            guard !part.contains("*") || (part == "*" && index == parts.count - 1) else {
                throw Problem(message: "in the path \(text), * must be the whole last segment")
            }
            guard !part.hasPrefix("{") || !part.hasSuffix("}") else {
                throw Problem(message: "in the path \(text), write :\(part.dropFirst().dropLast()) instead of \(part)")
            }
            if case .parameter(let name) = segment, name.isEmpty || segments.contains(segment) {
                throw Problem(message: "in the path \(text), each parameter needs a unique name, as in /:id")
            }
            segments.append(segment)
        }
        self.text = text
        self.segments = segments
    }

    /// The segments with their parameter names removed.
    ///
    /// Two patterns with the same shape match the same paths.
    package var shape: [Segment] {
        self.segments.map { if case .parameter = $0 { .parameter("") } else { $0 } }
    }
}
