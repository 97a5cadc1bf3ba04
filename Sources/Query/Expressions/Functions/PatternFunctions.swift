internal import Columns
internal import RegularExpressions

/// The functions that match text with `LIKE`, `SIMILAR TO` and regular expressions.
enum PatternFunctions {
    static let all: [ScalarFunction] = Self.basic + MatchFunctions.all + SetFunctions.all

    private static let basic: [ScalarFunction] = [
        ScalarFunction(
            "like",
            [.text, .text, .text],
            .boolean,
            [.optionalLast, .options([1, 2])],
            .batch(Self.like)
        ),
        ScalarFunction("similar_to", [.text, .text, .text], .boolean, Self.traits(flags: 2), .boolean(Self.isSimilar)),
        ScalarFunction("~", [.text, .text], .boolean, [.options([1]), .fallible], .boolean(Self.matches)),
        ScalarFunction(
            "regexp_matches",
            [.text, .text, .text],
            .boolean,
            Self.traits(flags: 2),
            .boolean(Self.matches)
        ),
        ScalarFunction("regexp_count", [.text, .text], .integer, [.options([1]), .fallible], .int64(Self.count)),
        ScalarFunction("regexp_extract", [.text, .text, .bigint], .text, Self.traits(flags: 3), .slice(Self.extract)),
        ScalarFunction(
            "regexp_extract_all",
            [.text, .text, .bigint],
            .json,
            Self.traits(flags: 3),
            .text(Self.extractAll)
        ),
        ScalarFunction(
            "regexp_split_to_array",
            [.text, .text, .text],
            .json,
            Self.traits(flags: 2),
            .text(Self.split)
        ),
        ScalarFunction("substring", [.text, .text], .text, [.options([1]), .fallible], .slice(Self.substring)),
        ScalarFunction(
            "regexp_replace",
            [.text, .text, .text, .text],
            .text,
            Self.traits(flags: 3),
            .text(Self.replace)
        ),
    ]

    private static func traits(flags: Int) -> [ScalarFunction.Trait] {
        [.optionalLast, .options([1, flags]), .fallible]
    }

    private static func like(_ call: FunctionCall) -> Column {
        let first = call.row(0)
        guard call.hasConstantOptions, (1..<first.count).allSatisfy({ !first.isNull($0) }),
            let pattern = first.prepared(self.likePattern), !pattern.isInterruptible
        else { return call.run(.boolean(self.isLike)) }
        return pattern.matches(call.arguments[0])
    }

    private static func isLike(_ row: Row) -> Bool? {
        if row.count == 2, let isMatch = LikePattern.matches(row.text(0), uncompiled: row.text(1)) { return isMatch }
        guard let pattern = row.prepared(self.likePattern) else { return nil }
        let isMatch = pattern.matches(row.text(0))
        return pattern.isInterruptible && Interruption.isRequested ? row.reject("the query was cancelled") : isMatch
    }

    private static func escape(_ row: Row) -> Bytes? {
        let escape = row.count == 3 ? row.text(2) : Bytes("\\")
        return escape.characterCount <= 1 ? escape : row.reject("the escape string must be empty or a single character")
    }

    private static func likePattern(_ row: Row) -> LikePattern? {
        guard let escape = self.escape(row) else { return nil }
        return LikePattern(row.text(1), escape: escape)
            ?? row.reject("the pattern cannot end with the escape character")
    }

    private static func isSimilar(_ row: Row) -> Bool? {
        row.prepared { row in
            self.escape(row).flatMap { Regex(self.translate(row.text(1), escape: $0), flags: Bytes(""), row) }
        }?.find(row, from: 0)
    }

    /// Translates a `SIMILAR TO` pattern to a regular expression.
    private static func translate(_ pattern: Bytes, escape: Bytes) -> [UInt8] {
        var result = Array("\\A(?:".utf8)
        var (offset, isInClass) = (0, false)
        while offset < pattern.count {
            if escape.count > 0, pattern.suffix(from: offset).starts(with: escape),
                offset + escape.count < pattern.count
            {
                result += [UInt8(ascii: "\\"), pattern[offset + escape.count]]
                offset += escape.count + 1
                continue
            }
            let byte = pattern[offset]
            offset += 1
            switch (Unicode.Scalar(byte), isInClass) {
            case ("%", false): result += ".*".utf8
            case ("_", false): result += ".".utf8
            case (".", false), ("^", false), ("$", false), ("\\", _): result += [UInt8(ascii: "\\"), byte]
            default: result.append(byte)
            }
            isInClass = byte == UInt8(ascii: "[") || (isInClass && byte != UInt8(ascii: "]"))
        }
        return result + ")\\z".utf8
    }

    static func regex(_ row: Row, flags: Int = .max) -> Regex? {
        row.prepared { Regex($0.text(1).array, flags: flags < $0.count ? $0.text(flags) : Bytes(""), $0) }
    }

    private static func matches(_ row: Row) -> Bool? { self.regex(row, flags: 2)?.find(row, from: 0) }

    private static func count(_ row: Row) -> Int64? {
        var count: Int64 = 0
        return self.regex(row)?.forEachMatch(row, isRepeated: true) { _ in count += 1 } == true ? count : nil
    }

    private static func captureGroup(_ row: Row, of regex: Regex) -> Int? {
        let group = row.count == 3 ? row.int(2) : 0
        return group >= 0 && group <= regex.groupCount ? group : row.reject("the pattern has no capture group \(group)")
    }

    private static func extract(_ row: Row) -> Bytes? {
        guard let regex = self.regex(row), let group = self.captureGroup(row, of: regex) else { return nil }
        return regex.find(row, from: 0).map { _ in row.text(0)[regex.group(group) ?? 0..<0] }
    }

    private static func extractAll(_ row: Row, _ output: inout TextWriter) -> Bool? {
        guard let regex = self.regex(row), let group = self.captureGroup(row, of: regex) else { return nil }
        output.append("[")
        defer { output.append("]") }
        return regex.forEachMatch(row, isRepeated: true) { _ in
            if output.count > 1 { output.append(",") }
            guard let range = regex.group(group) else { return output.append("null") }
            output.append(jsonString: row.text(0)[range])
        }
    }

    private static func split(_ row: Row, _ output: inout TextWriter) -> Bool? {
        guard let regex = self.regex(row, flags: 2) else { return nil }
        let text = row.text(0)
        var start = 0
        output.append("[")
        let isComplete = regex.forEachMatch(row, isRepeated: true) { match in
            // An empty match is no separator if it follows another match or is at either end of the text.
            guard match.upperBound > start, match.lowerBound < text.count else { return }
            output.append(jsonString: text[start..<max(start, match.lowerBound)])
            output.append(",")
            start = match.upperBound
        }
        output.append(jsonString: text.suffix(from: start))
        output.append("]")
        return isComplete
    }

    private static func substring(_ row: Row) -> Bytes? {
        guard let regex = self.regex(row), regex.find(row, from: 0) == true else { return nil }
        return regex.group(min(regex.groupCount, 1)).map { row.text(0)[$0] }
    }

    private static func replace(_ row: Row, _ output: inout TextWriter) -> Bool? {
        guard let regex = self.regex(row, flags: 3) else { return nil }
        return self.replace(match: regex.isGlobal ? 0 : 1, of: regex, from: 0, row, &output)
    }

    /// Replaces the match with the given number, or every match if the number is 0.
    static func replace(
        match number: Int,
        of regex: Regex,
        from offset: Int,
        _ row: Row,
        _ output: inout TextWriter
    ) -> Bool {
        let text = row.text(0)
        var (copied, count) = (0, 0)
        let isComplete = regex.forEachMatch(row, from: offset, isRepeated: number != 1) { match in
            count += 1
            guard number == 0 || number == count else { return }
            output.append(text[copied..<max(copied, match.lowerBound)])
            copied = max(copied, match.upperBound)
            var cursor = TextCursor(row.text(2))
            while !cursor.isAtEnd {
                if !cursor.take("\\") {
                    output.append(byte: cursor.next)
                    cursor.offset += 1
                } else if let group = cursor.take("&") ? 0 : cursor.takeNumber(limit: 1) {
                    output.append(text[regex.group(Int(group)) ?? 0..<0])
                } else {
                    _ = cursor.take("\\")
                    output.append("\\")
                }
            }
        }
        output.append(text.suffix(from: copied))
        return isComplete
    }
}

/// A compiled regular expression and its match state.
///
/// It is matched against a function's first argument.
final class Regex {
    let isGlobal: Bool
    private let expression: RegularExpression
    private var matcher = RegularExpressionMatcher()

    /// Compiles a pattern, in which `.` also matches a line break unless a flag disables this.
    init?(_ pattern: [UInt8], flags: Bytes, _ row: Row) {
        var (isGlobal, ignoresCase, lines, spacing) = (false, false, "s", "")
        for flag in flags.array {
            switch Unicode.Scalar(flag) {
            case "g": isGlobal = true
            case "i", "c": ignoresCase = flag == UInt8(ascii: "i")
            case "s": lines = "s"
            case "n", "m": lines = "m"
            case "p": lines = "-s"
            case "w": lines = "sm"
            case "x": spacing = "x"
            default:
                _ = row.reject("the valid flags are c, g, i, m, n, p, s, w and x") as Bool?
                return nil
            }
        }
        var isEscaped = false
        for byte in pattern {
            guard !isEscaped || byte != UInt8(ascii: "C") else {
                _ = row.reject("\\C is not supported, because it can match part of a character") as Bool?
                return nil
            }
            isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
        }
        do {
            let options = "(?\(spacing)\(ignoresCase ? "i" : "")\(lines))"
            // PCRE2 accepts this option only at the very start.
            let prefix = pattern.starts(with: "(*UCP)".utf8) ? Array("(*UCP)".utf8) : []
            let rest = Self.expandingBoundaries(Array(pattern.dropFirst(prefix.count)))
            self.expression = try RegularExpression(pattern: prefix + Array(options.utf8) + rest)
        } catch {
            _ = row.reject("the pattern is invalid: \(error.message)") as Bool?
            return nil
        }
        self.isGlobal = isGlobal
    }

    /// The equivalents of PostgreSQL's word boundaries, by the letter after the backslash.
    private static let boundaries: [Unicode.Scalar: String] = {
        let letter = #"[\p{L}\p{N}_]"#
        let (start, end) = ("(?<!\(letter))(?=\(letter))", "(?<=\(letter))(?!\(letter))")
        return ["m": start, "M": end, "y": "(?:\(start)|\(end))", "Y": "(?!\(start)|\(end))"]
    }()

    private static func expandingBoundaries(_ pattern: [UInt8]) -> [UInt8] {
        var (result, isEscaped, isQuoted, isInClass) = ([UInt8](), false, false, false)
        for byte in pattern {
            let character = Unicode.Scalar(byte)
            result.append(byte)
            if isQuoted {
                isQuoted = !(isEscaped && character == "E")
            } else if isEscaped, !isInClass, let boundary = self.boundaries[character] {
                result.replaceSubrange((result.count - 2)..., with: boundary.utf8)
            } else if isEscaped {
                isQuoted = character == "Q"
            } else if character == "[" || character == "]" {
                isInClass = character == "["
            }
            isEscaped = character == "\\" && (isQuoted || !isEscaped)
        }
        return result
    }

    var hasUnreportedGroups: Bool { self.expression.groupCount > self.groupCount }

    var groupCount: Int { min(self.expression.groupCount, RegularExpressionMatcher.reportedGroupLimit) }

    func group(_ index: Int) -> Range<Int>? { self.matcher.group(index) }

    /// Returns whether there is a match, or nil after an error.
    func find(_ row: Row, from offset: Int) -> Bool? {
        let text = row.text(0)
        let subject = unsafe UnsafeBufferPointer(
            start: text.base.assumingMemoryBound(to: UInt8.self),
            count: text.count
        )
        let outcome = unsafe self.matcher.findNext(self.expression, in: subject, from: offset)
        guard outcome != .tooMuchWork else {
            return row.fail("the pattern needs too much backtracking; remove nested repetitions from it")
        }
        return outcome == .matched
    }

    /// Calls `body` with the first match or with every match, and returns false if an error occurs.
    func forEachMatch(_ row: Row, from start: Int = 0, isRepeated: Bool, _ body: (Range<Int>) -> Void) -> Bool {
        var offset = start
        while offset <= row.text(0).count {
            guard let isFound = self.find(row, from: offset) else { return false }
            guard isFound, let match = self.group(0) else { break }
            body(match)
            guard isRepeated else { break }
            offset =
                match.isEmpty || match.upperBound <= offset
                ? row.text(0).after(max(offset, match.upperBound)) : match.upperBound
        }
        return true
    }
}
