import CoreTypes

/// A JSON document whose objects keep the order of their members.
package indirect enum JSONValue: Hashable, Sendable {
    case null
    case boolean(Bool)
    case integer(Int64)
    case number(Double)
    case string(String)
    case array([JSONValue])
    case object([Member])
    /// JSON text that is already encoded and is written verbatim.
    case encoded(String)

    package struct Member: Hashable, Sendable {
        package let name: String
        package let value: JSONValue

        package init(_ name: String, _ value: JSONValue) {
            self.name = name
            self.value = value
        }
    }

    package static func count(_ value: some BinaryInteger) -> JSONValue { .integer(Int64(clamping: value)) }

    /// Creates an object with the given members, in order.
    ///
    /// A member whose value is nil is omitted.
    package init(_ members: KeyValuePairs<String, JSONValue?>) {
        self = .object(members.compactMap { name, value in value.map { Member(name, $0) } })
    }

    /// Returns a duration as a number of seconds, rounded to the millisecond.
    package static func seconds(_ duration: Duration) -> JSONValue {
        .number((duration / .milliseconds(1)).rounded() / 1_000)
    }

    /// Returns a string, or null if `text` is nil.
    package static func text(_ text: String?) -> JSONValue { text.map { .string($0) } ?? .null }

    /// The document as JSON text on one line.
    package var text: String { self.written(indentation: nil) }

    /// The document as JSON text indented by two spaces per level, with terminal control characters escaped.
    package var indentedText: String { self.written(indentation: 0) }

    private func written(indentation: Int?) -> String {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(128)
        self.write(to: &bytes, indentation: indentation)
        return String(decoding: bytes, as: UTF8.self)
    }

    private func write(to bytes: inout [UInt8], indentation: Int?) {
        let inner = indentation.map { $0 + 2 }
        switch self {
        case .null: bytes += "null".utf8
        case .boolean(let value): bytes += (value ? "true" : "false").utf8
        case .integer(let value): bytes += String(value).utf8
        // JSON has no infinity and no NaN.
        case .number(let value): bytes += (value.isFinite ? String(value) : "null").utf8
        case .encoded(let value): bytes += value.utf8
        case .string(let value): Self.quote(value, to: &bytes, escapesC1: indentation != nil)
        case .array(let elements):
            bytes.append(UInt8(ascii: "["))
            for (index, element) in elements.enumerated() {
                if index > 0 { bytes.append(UInt8(ascii: ",")) }
                Self.breakLine(in: &bytes, indentation: inner)
                element.write(to: &bytes, indentation: inner)
            }
            if !elements.isEmpty { Self.breakLine(in: &bytes, indentation: indentation) }
            bytes.append(UInt8(ascii: "]"))
        case .object(let members):
            bytes.append(UInt8(ascii: "{"))
            for (index, member) in members.enumerated() {
                if index > 0 { bytes.append(UInt8(ascii: ",")) }
                Self.breakLine(in: &bytes, indentation: inner)
                Self.quote(member.name, to: &bytes, escapesC1: indentation != nil)
                bytes += (indentation == nil ? ":" : ": ").utf8
                member.value.write(to: &bytes, indentation: inner)
            }
            if !members.isEmpty { Self.breakLine(in: &bytes, indentation: indentation) }
            bytes.append(UInt8(ascii: "}"))
        }
    }

    private static func breakLine(in bytes: inout [UInt8], indentation: Int?) {
        guard let indentation else { return }
        bytes.append(UInt8(ascii: "\n"))
        bytes += repeatElement(UInt8(ascii: " "), count: indentation)
    }

    /// Appends a quoted string.
    ///
    /// If `escapesC1` is true, also escapes the control characters above ASCII, which a terminal may interpret.
    private static func quote(_ text: String, to bytes: inout [UInt8], escapesC1: Bool) {
        bytes.append(UInt8(ascii: "\""))
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": bytes += "\\\"".utf8
            case "\\": bytes += "\\\\".utf8
            case "\n": bytes += "\\n".utf8
            case "\r": bytes += "\\r".utf8
            case "\t": bytes += "\\t".utf8
            case " "..."~": bytes.append(UInt8(scalar.value))
            case _ where scalar.isASCII || escapesC1 && scalar.value < 0xA0:
                bytes += ("\\u" + UInt64(scalar.value).hexadecimal(digitCount: 4)).utf8
            default: bytes += scalar.utf8
            }
        }
        bytes.append(UInt8(ascii: "\""))
    }
}
