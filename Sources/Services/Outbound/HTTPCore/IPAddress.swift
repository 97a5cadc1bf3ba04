/// An IPv4 or IPv6 address.
///
/// An IPv4 address is stored in its IPv4-mapped form, so `127.0.0.1` and `::ffff:127.0.0.1` are the same value.
package struct IPAddress: Hashable, Sendable, CustomStringConvertible {
    /// The routing scope of an address.
    package enum Scope: Sendable {
        case global
        /// RFC 1918, shared address space (RFC 6598) and unique local addresses.
        case privateNetwork
        case loopback
        /// Link-local, unspecified, multicast and reserved addresses, and cloud metadata services.
        case special
    }

    /// The upper half of the address.
    ///
    /// A stored `UInt128` would need 16-byte alignment, which Swift 6.3 does not provide in all heap objects.
    private let high: UInt64
    private let low: UInt64

    var bits: UInt128 { UInt128(self.high) << 64 | UInt128(self.low) }

    /// The maximum length of an IPv6 address in text form.
    private static let textBytesLimit = 45

    package init(version4 bits: UInt32) { (self.high, self.low) = (0, 0xFFFF << 32 | UInt64(bits)) }

    package init(version6 bits: UInt128) {
        self.high = UInt64(bits >> 64)
        self.low = UInt64(truncatingIfNeeded: bits)
    }

    /// Parses a dotted-decimal IPv4 address, or an IPv6 address without brackets or a zone ID.
    package init?(_ text: some StringProtocol) {
        guard text.utf8.count <= Self.textBytesLimit else { return nil }
        let bytes = ArraySlice(text.utf8)
        if let bits = Self.version4(bytes) {
            self.init(version4: bits)
        } else if let bits = Self.version6(bytes) {
            self.init(version6: bits)
        } else {
            return nil
        }
    }

    package var isVersion4: Bool { self.bits >> 32 == 0xFFFF }

    package var description: String {
        if self.isVersion4 { return (0..<4).map { String(self.bits >> (24 - 8 * $0) & 0xFF) }.joined(separator: ".") }
        let groups = (0..<8).map { String(self.bits >> (112 - 16 * $0) & 0xFFFF, radix: 16) }
        // RFC 5952: compress the longest run of zeros, or the first such run if there is a tie.
        var zeros = 0..<0
        for start in groups.indices {
            let count = groups[start...].prefix { $0 == "0" }.count
            if count > max(zeros.count, 1) { zeros = start..<start + count }
        }
        guard !zeros.isEmpty else { return groups.joined(separator: ":") }
        return groups[..<zeros.lowerBound].joined(separator: ":") + "::"
            + groups[zeros.upperBound...].joined(separator: ":")
    }

    package var scope: Scope {
        // NAT64 and 6to4 addresses are routed to their embedded IPv4 address.
        if self.bits >> 32 == 0x64_FF9B << 64 { return Self.embedded(self.bits) }
        if self.bits >> 112 == 0x2002 { return Self.embedded(self.bits >> 80) }
        return Self.scopes.first { $0.network.contains(self) }?.scope ?? .special
    }

    private static func embedded(_ bits: UInt128) -> Scope {
        let scope = IPAddress(version4: UInt32(truncatingIfNeeded: bits)).scope
        return scope == .loopback ? .special : scope
    }

    /// The scopes of well-known networks.
    ///
    /// The first network that contains an address determines its scope.
    private static let scopes: [(network: IPNetwork, scope: Scope)] = {
        let special = "0.0.0.0/8 169.254.0.0/16 192.0.0.0/24 224.0.0.0/3 100.100.100.200 168.63.129.16 fd00:ec2::/32"
        let table: [(String, Scope)] = [
            (special, .special),
            ("127.0.0.0/8 ::1", .loopback),
            ("10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 198.18.0.0/15 fc00::/7", .privateNetwork),
            ("0.0.0.0/0 2000::/3", .global),
        ]
        return table.flatMap { texts, scope in
            texts.split(separator: " ").map { text in
                guard let network = IPNetwork(text) else { preconditionFailure("\(text) must be a valid network") }
                return (network, scope)
            }
        }
    }()

    /// Parses an IPv4 address.
    ///
    /// Leading zeros are rejected, because the C library reads them as octal.
    private static func version4(_ text: ArraySlice<UInt8>) -> UInt32? {
        let parts = text.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard parts.count == 4 else { return nil }
        var bits: UInt32 = 0
        for part in parts {
            guard let number = UInt8(digits: part), part.count == 1 || part.first != UInt8(ascii: "0") else {
                return nil
            }
            bits = bits << 8 | UInt32(number)
        }
        return bits
    }

    private static func version6(_ text: ArraySlice<UInt8>) -> UInt128? {
        let gap = text.indices.dropLast().first { text[$0] == UInt8(ascii: ":") && text[$0 + 1] == UInt8(ascii: ":") }
        guard let head = gap.map({ self.groups(text[..<$0], endsAddress: false) }) ?? [],
            let tail = self.groups(gap.map { text[($0 + 2)...] } ?? text, endsAddress: true)
        else { return nil }
        let omittedCount = 8 - head.count - tail.count
        guard gap == nil ? omittedCount == 0 : omittedCount > 0 else { return nil }
        let groups = head + [UInt16](repeating: 0, count: omittedCount) + tail
        return groups.reduce(0) { $0 << 16 | UInt128($1) }
    }

    private static func groups(_ text: ArraySlice<UInt8>, endsAddress: Bool) -> [UInt16]? {
        guard !text.isEmpty else { return [] }
        var groups: [UInt16] = []
        for part in text.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false) {
            if endsAddress, part.endIndex == text.endIndex, let bits = self.version4(part) {
                groups += [UInt16(bits >> 16), UInt16(bits & 0xFFFF)]
            } else if part.count <= 4, let group = UInt16(digits: part, radix: 16) {
                groups.append(group)
            } else {
                return nil
            }
        }
        return groups
    }
}

/// A range of addresses with a common prefix.
struct IPNetwork: Hashable, Sendable {
    private let base: IPAddress
    private let hostBitCount: Int

    /// Parses `10.0.0.0/8`, `fd00::/8` or a single address.
    init?(_ text: Substring) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count <= 2, let address = IPAddress(parts[0]) else { return nil }
        let width: UInt8 = parts[0].contains(":") ? 128 : 32
        guard let length = parts.count == 2 ? UInt8(digits: parts[1].utf8) : width, length <= width else { return nil }
        self.hostBitCount = Int(width - length)
        self.base = address
    }

    func contains(_ address: IPAddress) -> Bool { (address.bits ^ self.base.bits) >> self.hostBitCount == 0 }
}

extension FixedWidthInteger {
    /// Parses a string of digits.
    ///
    /// A leading sign is rejected.
    init?(digits: some Collection<UInt8>, radix: Int = 10) {
        guard digits.first != UInt8(ascii: "+"), digits.first != UInt8(ascii: "-") else { return nil }
        self.init(String(decoding: digits, as: UTF8.self), radix: radix)
    }
}
