import FluentSyntax

extension BuiltinCall {
    /// Evaluates `round` with a digit count, using the decimal text of the number.
    func roundedToDigits() throws(EvaluationError) -> ReferenceValue {
        let number = try self.number(self[0])
        let digits = Int(min(max(try self.integer(1), -1_000), 1_000))
        switch number {
        case .float(let float):
            guard float.isFinite else { return self[0] }
            guard let result = Double(Self.rounded(float.description, digits)), result.isFinite else {
                throw self.invalid("the result is too large for a float")
            }
            return .float(result + 0)
        case .integer(let integer):
            guard let result = Int64(Self.rounded(String(integer), min(digits, 0))) else { throw self.overflow() }
            return .integer(result)
        case .longInteger(let text):
            let result = Self.rounded(text, min(digits, 0))
            return Int64(result).map { .integer($0) } ?? .longInteger(result)
        }
    }

    /// Rounds decimal text.
    ///
    /// The result has an exponent only if `digits` is positive.
    private static func rounded(_ text: String, _ digits: Int) -> String {
        let parts = text.drop { $0 == "-" }.split(separator: "e")
        let exponent = parts.count == 2 ? Int(parts[1]) ?? 0 : 0
        let keptCount = parts[0].prefix { $0 != "." }.count + exponent + digits
        guard keptCount >= 0 else { return "0" }
        let all = parts[0].compactMap(\.wholeNumberValue) + Array(repeating: 0, count: keptCount + 1)
        var kept = [0] + all[..<keptCount]
        var carry = all[keptCount] >= 5 ? 1 : 0
        for index in kept.indices.reversed() {
            (carry, kept[index]) = (kept[index] + carry).quotientAndRemainder(dividingBy: 10)
        }
        let significant = kept.drop { $0 == 0 }.map { String($0) }.joined()
        guard !significant.isEmpty else { return "0" }
        let scale = digits > 0 ? "e-\(digits)" : String(repeating: "0", count: -digits)
        return (text.hasPrefix("-") ? "-" : "") + significant + scale
    }
}
