extension Unicode.Scalar {
    /// Whether the scalar is a control character that a terminal may interpret: C0, DEL or C1.
    package var isControl: Bool { self.value < 0x20 || (0x7F...0x9F).contains(self.value) }

    /// Whether the scalar is a control character, separates lines, or changes the direction of text.
    package var isUnsafeInTerminal: Bool {
        self.isControl || (0x2028...0x202E).contains(self.value) || (0x2066...0x2069).contains(self.value)
    }

    /// The width in terminal columns: zero for combining and format characters, two for wide scripts, and otherwise
    /// one.
    ///
    /// Source: the wide blocks of Unicode Standard Annex 11. Scalars that only some fonts draw wide count as one
    /// column.
    package var columnCount: Int {
        if self.value < 0x300 { return 1 }
        switch self.properties.generalCategory {
        case .nonspacingMark, .enclosingMark, .format: return 0
        default: return Self.wideBlocks.contains { $0.contains(self.value) } ? 2 : 1
        }
    }

    private static let wideBlocks: [ClosedRange<UInt32>] = [
        0x1100...0x115F, 0x2E80...0x303E, 0x3041...0xA4CF, 0xA960...0xA97F, 0xAC00...0xD7A3, 0xF900...0xFAFF,
        0xFE30...0xFE6F, 0xFF01...0xFF60, 0xFFE0...0xFFE6, 0x1F300...0x1F64F, 0x1F680...0x1F6FF, 0x1F900...0x1FAFF,
        0x20000...0x3FFFD,
    ]
}

extension String {
    /// Returns the text with the characters that a terminal would act on escaped, as in `\u{1b}`.
    ///
    /// Unless `keepingLines` is true, that includes newlines and tabs, so that the text cannot forge another line.
    package func escapingControls(keepingLines: Bool = false) -> String {
        self.escapingScalars(letter: "u") { $0.isUnsafeInTerminal && !(keepingLines && ($0 == "\n" || $0 == "\t")) }
    }

    /// Returns the text with C0 and C1 characters escaped as in source code, in which `letter` replaces the `u`.
    package func escapingControls(letter: String) -> String { self.escapingScalars(letter: letter) { $0.isControl } }

    private func escapingScalars(letter: String, where isEscaped: (Unicode.Scalar) -> Bool) -> String {
        guard self.unicodeScalars.contains(where: isEscaped) else { return self }
        var result = ""
        for scalar in self.unicodeScalars {
            if isEscaped(scalar) {
                result += "\\\(letter){\(String(scalar.value, radix: 16))}"
            } else {
                result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
