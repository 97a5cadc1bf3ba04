internal import Columns
internal import SQLBinder

/// The URLs and the user of a table, without passwords.
///
/// The user is included because it can select the database, the schema and the visible rows.
struct TableAddress: Equatable {
    private var parts: [String: [[UInt8]]] = [:]

    init(of table: TableReference) {
        for (name, option) in table.options {
            guard let text = option.text else { continue }
            if name == "user" || name == "username" {
                self.parts[name] = [Array(text.utf8)]
            } else if name.hasSuffix("url") || name.hasSuffix("uri") {
                let bytes = Array(text.utf8)
                let all: [[UInt8]] = Self.components(ofURL: bytes) ?? Self.settings(in: bytes)
                self.parts[name] = all.filter { !Self.isPassword($0) }
            }
        }
    }

    var isEmpty: Bool { self.parts.isEmpty }

    private static func isPassword(_ setting: [UInt8]) -> Bool {
        setting.starts(with: "password=".utf8) || setting.starts(with: "sslpassword=".utf8)
    }

    /// Returns the scheme, the user, the location and each parameter, or nil if the text is not a URL.
    private static func components(ofURL bytes: [UInt8]) -> [[UInt8]]? {
        guard let mark = bytes.firstRange(of: "://".utf8), !bytes[..<mark.lowerBound].contains(UInt8(ascii: "="))
        else { return nil }
        var rest: ArraySlice<UInt8> = bytes[mark.upperBound...]
        var user: ArraySlice<UInt8> = []
        let authority: ArraySlice<UInt8> = rest.prefix { $0 != UInt8(ascii: "/") }
        if let at = authority.firstIndex(of: UInt8(ascii: "@")) {
            user = rest[..<at].prefix { $0 != UInt8(ascii: ":") }
            rest = rest[(at + 1)...]
        }
        let location: ArraySlice<UInt8> = rest.prefix { $0 != UInt8(ascii: "?") }
        let query: ArraySlice<UInt8> = rest.dropFirst(location.count + 1)
        var found: [[UInt8]] = [Array(bytes[..<mark.lowerBound]), Array(user), Array(location)]
        for parameter in query.split(separator: UInt8(ascii: "&")) { found.append(Array(parameter)) }
        return found
    }

    /// Returns each `keyword=value` of a connection string, following the quoting rules of libpq.
    private static func settings(in bytes: [UInt8]) -> [[UInt8]] {
        let (space, quote, equals) = (UInt8(ascii: " "), UInt8(ascii: "'"), UInt8(ascii: "="))
        var rest: ArraySlice<UInt8> = bytes[...]
        var found: [[UInt8]] = []
        while !rest.isEmpty {
            var setting: [UInt8] = []
            while setting.last != equals, let byte = rest.popFirst() {
                if byte > space { setting.append(byte) }
            }
            rest = rest.drop { $0 <= space }
            let isQuoted = rest.first == quote
            if isQuoted { rest.removeFirst() }
            while let byte = rest.popFirst(), isQuoted ? byte != quote : byte > space {
                setting.append(byte == UInt8(ascii: "\\") ? (rest.popFirst() ?? byte) : byte)
            }
            if !setting.isEmpty { found.append(setting) }
        }
        return found
    }
}
