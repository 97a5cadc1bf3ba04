internal import Columns

/// A `strftime` pattern, used to convert dates and timestamps to ISO 8601 format.
struct TimeFormat: Sendable {
    private struct Parts {
        var (year, month, day, hour, minute, second, microsecond) = (1970, 1, 1, 0, 0, 0, 0)
        var isAfternoon: Bool?
        var zone = 0..<0
    }

    private static let specifiers = "YymdHIMSfpbBz%"
    private static let months: [[UInt8]] = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
        "december",
    ].map { Array($0.utf8) }

    /// The maximum length of the ISO form in bytes.
    private static let outputBytesLimit = 40

    private let pattern: [UInt8]

    init(_ text: String, option: String) throws(QueryError) {
        self.pattern = Array(text.utf8)
        var index = 0
        while let sign = self.pattern[index...].firstIndex(of: UInt8(ascii: "%")) {
            guard sign + 1 < self.pattern.count, Self.specifiers.utf8.contains(self.pattern[sign + 1]) else {
                let help = "the specifiers are " + Self.specifiers.map { "%\($0)" }.joined(separator: " ")
                throw QueryError("option-value", "\(option) '\(text)' has an unknown specifier", help: help)
            }
            index = sign + 2
        }
        guard index == 0 else { return }
        throw QueryError(
            "option-value",
            "\(option) '\(text)' has no specifier",
            help: "write a format such as '%d/%m/%Y'"
        )
    }

    /// Returns the ISO form of a cell, or nil if the cell does not match the pattern.
    func rewritten(_ text: Bytes, hasTime: Bool, in arena: inout TextArena) -> TextView? {
        guard var parts = self.parts(of: text) else { return nil }
        if let isAfternoon = parts.isAfternoon {
            guard (1...12).contains(parts.hour) else { return nil }
            parts.hour = parts.hour % 12 + (isAfternoon ? 12 : 0)
        }
        let output = arena.reserve(Self.outputBytesLimit)
        var count = 0
        func put(_ value: Int, width: Int, then separator: Unicode.Scalar) {
            var rest = value
            for place in (0..<width).reversed() {
                output[count + place] = UInt8(0x30 + rest % 10)
                rest /= 10
            }
            output[count + width] = UInt8(ascii: separator)
            count += width + 1
        }
        put(parts.year, width: 4, then: "-")
        put(parts.month, width: 2, then: "-")
        put(parts.day, width: 2, then: " ")
        guard hasTime else { return arena.commit(count - 1) }
        put(parts.hour, width: 2, then: ":")
        put(parts.minute, width: 2, then: ":")
        put(parts.second, width: 2, then: ".")
        put(parts.microsecond, width: 6, then: " ")
        for (place, index) in parts.zone.enumerated() { output[count - 1 + place] = text[index] }
        return arena.commit(count - 1 + parts.zone.count)
    }

    private func parts(of text: Bytes) -> Parts? {
        var parts = Parts()
        var (index, step) = (0, 0)
        while step < self.pattern.count {
            let isSpecifier = self.pattern[step] == UInt8(ascii: "%")
            if isSpecifier { step += 1 }
            if isSpecifier, self.pattern[step] != UInt8(ascii: "%") {
                guard Self.read(Unicode.Scalar(self.pattern[step]), text, &index, &parts) else { return nil }
            } else {
                guard index < text.count, text[index] == self.pattern[step] else { return nil }
                index += 1
            }
            step += 1
        }
        return index == text.count ? parts : nil
    }

    private static func read(_ kind: Unicode.Scalar, _ text: Bytes, _ index: inout Int, _ parts: inout Parts) -> Bool {
        let start = index
        var value = 0
        let width = kind == "Y" ? 4 : kind == "f" ? 6 : kind == "p" || kind == "b" || kind == "B" || kind == "z" ? 0 : 2
        while index - start < width, text.isDigit(at: index) {
            value = value * 10 + Int(text[index] - 0x30)
            index += 1
        }
        switch kind {
        case "Y":
            parts.year = value
            return index - start == 4
        case "y": parts.year = value + (value < 69 ? 2_000 : 1_900)
        case "m": parts.month = value
        case "d": parts.day = value
        case "H", "I": parts.hour = value
        case "M": parts.minute = value
        case "S": parts.second = value
        case "f": parts.microsecond = (index - start..<6).reduce(value) { value, _ in value * 10 }
        case "p":
            guard index + 2 <= text.count, text[index + 1] | 0x20 == UInt8(ascii: "m") else { return false }
            parts.isAfternoon = text[index] | 0x20 == UInt8(ascii: "p")
            index += 2
            return parts.isAfternoon == true || text[start] | 0x20 == UInt8(ascii: "a")
        case "z":
            while index < min(text.count, start + 6), "+-:Z0123456789".utf8.contains(text[index]) { index += 1 }
            parts.zone = start..<index
        default:
            while index < text.count, (text[index] | 0x20) &- UInt8(ascii: "a") < 26 { index += 1 }
            let length = index - start
            let month = self.months.firstIndex { name in
                (length == 3 || length == name.count) && (0..<length).allSatisfy { text[start + $0] | 0x20 == name[$0] }
            }
            guard let month else { return false }
            parts.month = month + 1
        }
        return index > start
    }
}
