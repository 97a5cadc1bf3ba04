/// Functions that make untrusted text safe for a terminal by escaping control characters, as in `\u{1b}`.
enum PlainText {
    /// Escapes all control characters, including newlines, so that a name cannot inject an extra line into a list.
    static func line(_ text: String) -> String { self.cleaned(text) { _ in false } }

    /// Escapes control characters except newlines and tabs.
    static func lines(_ text: String) -> String { self.cleaned(text) { $0 == "\n" || $0 == "\t" } }

    private static func cleaned(_ text: String, where isKept: (Unicode.Scalar) -> Bool) -> String {
        guard text.unicodeScalars.contains(where: { self.isControl($0) && !isKept($0) }) else { return text }
        var result = ""
        for scalar in text.unicodeScalars {
            if self.isControl(scalar), !isKept(scalar) {
                result += "\\u{\(String(scalar.value, radix: 16))}"
            } else {
                result.unicodeScalars.append(scalar)
            }
        }
        return result
    }

    /// Returns whether a scalar is a control character or changes the direction of text.
    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0..<0x20, 0x7F..<0xA0, 0x2028, 0x2029, 0x202A...0x202E, 0x2066...0x2069: true
        default: false
        }
    }
}
