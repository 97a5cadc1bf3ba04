internal import Columns
internal import Expressions

extension Binder {
    /// The number of bytes of a pattern that are examined, because all pairs of alternatives are compared.
    private static let examinedPatternBytes = 4_096

    /// Refuses a pattern that has an alternative that hides a longer one, which PostgreSQL would prefer.
    func checkAlternatives(of pattern: Expression, at range: Range<Int>?) {
        guard case .bytes(let bytes) = pattern.literalValue,
            let (short, long) = Self.hiddenAlternative(in: Array(bytes.prefix(Self.examinedPatternBytes)))
        else { return }
        let message = "the first alternative that matches is used, so '\(short)' hides '\(long)', unlike in PostgreSQL"
        self.doubt(QueryError("pattern-order", message, help: "write the longer alternative first", at: range))
    }

    private static func hiddenAlternative(in pattern: [UInt8]) -> (short: String, long: String)? {
        // The start of the current alternative in each open group, and the ranges of the earlier ones.
        var groups: [(start: Int, earlier: [Range<Int>])] = [(0, [])]
        var (index, isInClass) = (0, false)
        while index <= pattern.count, let group = groups.last {
            defer { index += 1 }
            switch index < pattern.count ? Unicode.Scalar(pattern[index]) : ")" {
            case "\\": index += 1
            case "[": isInClass = true
            case "]": isInClass = false
            case _ where isInClass: break
            case "(": groups.append((index + (pattern[index...].starts(with: "(?:".utf8) ? 3 : 1), []))
            case "|": groups[groups.count - 1] = (index + 1, group.earlier + [min(group.start, index)..<index])
            case ")":
                let texts = (groups.removeLast().earlier + [min(group.start, index)..<index]).map { pattern[$0] }
                guard !self.isDelimiter(pattern.dropFirst(index + 1)) else { continue }
                for (position, long) in texts.enumerated() {
                    guard
                        let short = texts[..<position].first(where: { $0.count < long.count && long.starts(with: $0) })
                    else { continue }
                    return (String(decoding: short, as: UTF8.self), String(decoding: long, as: UTF8.self))
                }
            default: break
            }
        }
        return nil
    }

    /// Returns whether the rest of a pattern demands text or a boundary, which then selects the alternative.
    private static func isDelimiter(_ rest: ArraySlice<UInt8>) -> Bool {
        let rest = rest.drop { $0 == UInt8(ascii: ")") }
        guard let first = rest.first, !"?*+{.|([".utf8.contains(first) else { return false }
        return rest.dropFirst(first == UInt8(ascii: "\\") ? 2 : 1).first.map { !"?*{".utf8.contains($0) } ?? true
    }
}
