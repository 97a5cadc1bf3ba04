/// A writer of JSON without whitespace.
struct JSONWriting {
    /// Whether NaN and the infinities become strings, and invalid bytes are kept, as in the output of a job.
    let isOutput: Bool

    static func text(of value: ReferenceValue) -> Text? { JSONWriting(isOutput: false).text(of: value) }

    /// Returns the JSON text, or nil if the value is or contains something that JSON cannot represent.
    func text(of value: ReferenceValue) -> Text? {
        switch value {
        case .nil: Text("null")
        case .boolean, .integer, .longInteger: value.printed
        case .float(let float) where float.isFinite: value.printed
        case .float where !self.isOutput: Text("null")
        case .float(let float): Text(float.isNaN ? "\"NaN\"" : float < 0 ? "\"-Infinity\"" : "\"Infinity\"")
        case .string(let text), .symbol(let text), .keyword(let text): self.quoted(text)
        case .list(let elements), .set(let elements): self.enclosed("[", elements.map { self.text(of: $0) }, "]")
        case .map(let entries): self.enclosed("{", entries.map(self.member), "}")
        case .function, .builtin, .regex: nil
        }
    }

    private func member(_ entry: ReferenceEntry) -> Text? {
        guard let value = self.text(of: entry.value) else { return nil }
        return Text(joining: [self.quoted(entry.key.text ?? entry.key.printed), Text(":"), value])
    }

    private func enclosed(_ opening: String, _ parts: [Text?], _ closing: String) -> Text? {
        let written = parts.compactMap(\.self)
        guard written.count == parts.count else { return nil }
        return Text(joining: [Text(opening), written.joined(separator: Text(",")), Text(closing)])
    }

    private func quoted(_ text: Text) -> Text {
        Text(joining: [Text("\"")] + text.units.map(self.escaped) + [Text("\"")])
    }

    private func escaped(_ unit: Text) -> Text {
        guard let scalar = unit.scalar else { return self.isOutput ? unit : Text("\u{FFFD}") }
        switch scalar {
        case "\"": return Text("\\\"")
        case "\\": return Text("\\\\")
        case "\n": return Text("\\n")
        case "\r": return Text("\\r")
        case "\t": return Text("\\t")
        case "\u{8}": return Text("\\b")
        case "\u{C}": return Text("\\f")
        case "\0"..<" ":
            let digits = String(scalar.value, radix: 16)
            return Text("\\u" + String(repeating: "0", count: 4 - digits.count) + digits)
        default: return unit
        }
    }
}

extension ReferenceValue {
    /// The value as `to-json` writes it, or nil if JSON cannot represent it.
    package var json: Text? { JSONWriting.text(of: self) }

    /// The value as a job writes it.
    package var outputJSON: Text? { JSONWriting(isOutput: true).text(of: self) }
}
