/// The scheme, host and port of a URL.
///
/// Error messages identify a server only by its origin, because a URL's path and query may contain secrets.
package struct Origin: Hashable, Sendable, CustomStringConvertible {
    package enum Host: Hashable, Sendable, CustomStringConvertible {
        /// A lowercase host name, which may have a trailing dot.
        case name(String)
        case address(IPAddress)

        /// The maximum length of a host name, including a trailing dot (RFC 1035).
        private static let nameBytesLimit = 254

        /// Parses a name, an IPv4 address, or an IPv6 address in brackets.
        init?(_ bytes: ArraySlice<UInt8>) {
            let text = String(decoding: bytes, as: UTF8.self)
            if bytes.first == UInt8(ascii: "["), bytes.last == UInt8(ascii: "]") {
                guard text.contains(":"), let address = IPAddress(text.dropFirst().dropLast()) else { return nil }
                self = .address(address)
            } else if !text.contains(":"), let address = IPAddress(text) {
                self = .address(address)
            } else if Self.isName(bytes) {
                self = .name(text.lowercased())
            } else {
                return nil
            }
        }

        private static func isName(_ bytes: ArraySlice<UInt8>) -> Bool {
            let name = bytes.last == UInt8(ascii: ".") ? bytes.dropLast() : bytes
            let labels = name.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
            guard bytes.count <= self.nameBytesLimit, let last = labels.last else { return false }
            // The C library would read `2130706433`, `127.1` and `0x7f.0x1` as addresses.
            let isNumber = last.allSatisfy(\.isDigit) || last.starts(with: "0x".utf8) || last.starts(with: "0X".utf8)
            return !isNumber && labels.allSatisfy { !$0.isEmpty && $0.allSatisfy { $0.isAlphanumeric(or: "-_") } }
        }

        /// The host name without a trailing dot, or the IP address without brackets.
        package var identity: String {
            switch self {
            case .name(let name): name.hasSuffix(".") ? String(name.dropLast()) : name
            case .address(let address): address.description
            }
        }

        package var description: String {
            if case .address(let address) = self, !address.isVersion4 { "[\(address)]" } else { self.identity }
        }
    }

    package let isSecure: Bool
    package let host: Host
    package let port: UInt16

    static func defaultPort(isSecure: Bool) -> UInt16 { isSecure ? 443 : 80 }

    /// The value of the `Host` header.
    package var authority: String {
        self.port == Self.defaultPort(isSecure: self.isSecure) ? "\(self.host)" : "\(self.host):\(self.port)"
    }

    package var description: String { "\(self.isSecure ? "https" : "http")://\(self.authority)" }

    /// Splits `host[:port]`, and returns nil if the port is not a number from 1 to 65535.
    static func split(_ text: ArraySlice<UInt8>) -> (host: ArraySlice<UInt8>, port: UInt16?)? {
        guard text.last != UInt8(ascii: "]"), let colon = text.lastIndex(of: UInt8(ascii: ":")) else {
            return (text, nil)
        }
        guard let port = UInt16(digits: text[(colon + 1)...]), port > 0 else { return nil }
        return (text[..<colon], port)
    }
}

extension UInt8 {
    var isDigit: Bool { self &- UInt8(ascii: "0") < 10 }

    var isControl: Bool { self < 0x20 || self == 0x7F }

    func isAlphanumeric(or others: String) -> Bool {
        self.isDigit || (self | 0x20) &- UInt8(ascii: "a") < 26 || others.utf8.contains(self)
    }
}
