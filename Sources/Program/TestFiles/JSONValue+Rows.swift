internal import RecordCodecs
package import WireFormat

extension JSONValue {
    /// A private-use character that starts a string in which a number has been hidden from the parser.
    private static let numberMark: Unicode.Scalar = "\u{10FFFD}"

    /// Parses an object or an array whose numbers keep all their digits, or returns nil for any other row.
    package init?(row: [UInt8]) {
        guard let first = row.first(where: { $0 > 0x20 }), "{[".utf8.contains(first) else { return nil }
        var (marked, index, isInString) = ([UInt8](), 0, false)
        while index < row.count {
            let byte = row[index]
            var end = min(index + (isInString && byte == UInt8(ascii: "\\") ? 2 : 1), row.count)
            if byte == UInt8(ascii: "\"") { isInString.toggle() }
            if !isInString, "-0123456789".utf8.contains(byte) {
                end = row[index...].firstIndex { !"+-.0123456789eE".utf8.contains($0) } ?? row.count
                guard Double(String(decoding: row[index..<end], as: UTF8.self)) != nil else { return nil }
                marked += Array("\"\(Self.numberMark)".utf8) + row[index..<end] + [UInt8(ascii: "\"")]
            } else {
                marked += row[index..<end]
            }
            index = end
        }
        guard let value = try? JSONValue(parsing: marked) else { return nil }
        self = value.mapped { value in
            guard case .string(let text) = value, text.unicodeScalars.first == Self.numberMark else { return value }
            return .encoded(String(text.unicodeScalars.dropFirst()))
        }
    }

    /// Applies a function to every value, starting with the innermost ones.
    private func mapped(_ change: (JSONValue) -> JSONValue) -> JSONValue {
        switch self {
        case .array(let elements): change(.array(elements.map { $0.mapped(change) }))
        case .object(let members): change(.object(members.map { Member($0.name, $0.value.mapped(change)) }))
        default: change(self)
        }
    }

    /// The text that equal values share, whatever the order of their members and the form of their numbers.
    package var canonicalText: [UInt8] {
        let value = self.mapped { value in
            switch value {
            case .object(let members): .object(members.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) })
            case .encoded(let number): .encoded(Self.canonical(number))
            default: value
            }
        }
        return Array(value.text.utf8)
    }

    /// Returns the significant digits of a number with their exponent.
    private static func canonical(_ number: String) -> String {
        let parts = number.lowercased().split(separator: "e")
        guard let mantissa = parts.first, let exponent = parts.count > 1 ? Int32(parts[1]) : 0 else { return number }
        let digits = mantissa.filter(\.isNumber).drop { $0 == "0" }
        let zeroCount = digits.reversed().prefix { $0 == "0" }.count
        let scale = Int(exponent) + zeroCount - mantissa.drop { $0 != "." }.dropFirst().count
        return digits.isEmpty ? "0" : "\(mantissa.hasPrefix("-") ? "-" : "")\(digits.dropLast(zeroCount))e\(scale)"
    }
}
