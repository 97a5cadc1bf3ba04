internal import Encodings
package import Engine
internal import FluentSyntax

/// The one spelling of a request path that middleware and handlers see.
///
/// Paths that select the same route with the same parameters, or name the same static file, have the same normal form.
/// Middleware that compares paths therefore agrees with the router. The form is still a valid URL path.
package enum NormalPath {
    private static let slash = UInt8(ascii: "/")

    /// Returns the normal form of a percent-encoded path that has matched `route`, or no route.
    package static func of(_ path: Substring, route: ServiceDefinition.Route?) -> Substring {
        let segments = route?.pattern.segments ?? []
        let wildcard = segments.last == .wildcard ? segments.count : nil
        var normal = path
        if !normal.withUTF8({ unsafe $0.allSatisfy { $0 == self.slash || self.isPlain($0) } }) {
            // A wildcard receives `%2F` as an ordinary slash, whereas a parameter keeps it inside its segment.
            let parts = path.utf8.split(separator: self.slash, omittingEmptySubsequences: false).enumerated().map {
                let bytes = PercentEncoding.decoded($1, plusIsSpace: false) ?? Array($1)
                return self.encode(bytes, keepsSlashes: $0 >= wildcard ?? .max)
            }
            normal = parts.joined(separator: "/")[...]
        }
        guard let route else { return normal }
        let hasSlash = normal.utf8.last == self.slash
        guard let wildcard else {
            guard hasSlash != (route.pattern.text.utf8.last == self.slash) else { return normal }
            return hasSlash ? normal.dropLast() : normal + "/"
        }
        if case .directory = route.target {
            // The file system ignores empty segments.
            normal = (normal.split(separator: "/").map { "/\($0)" }.joined() + (hasSlash ? "/" : ""))[...]
        }
        return normal.utf8.count(where: { $0 == self.slash }) < wildcard ? normal + "/" : normal
    }

    /// Percent-encodes the bytes that cannot appear in a path as themselves.
    package static func encode(_ bytes: [UInt8], keepsSlashes: Bool) -> String {
        var text = ""
        for byte in bytes {
            if self.isPlain(byte) || (keepsSlashes && byte == self.slash) {
                text.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                text += (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
            }
        }
        return text
    }

    private static func isPlain(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "\"", "#", "%", "/", "<", ">", "?", "\\", "`", "{", "}": false
        default: byte > 0x20 && byte < 0x7F
        }
    }
}
