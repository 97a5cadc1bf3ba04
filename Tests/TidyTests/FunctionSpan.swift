/// The extent of a function with a body.
///
/// It is found from swift-format's layout, in which the closing brace has the same indentation as the declaration.
struct FunctionSpan: Equatable {
    let name: String
    let firstLine: Int
    let lineCount: Int

    /// Returns the functions and initialisers of a file, including nested ones.
    static func all(in file: SourceFile) -> [FunctionSpan] {
        let declaration =
            /\ *(?:(?:@\w+(?:\([^)]*\))?|[a-z]+(?:\(\w+\))?) +)*(?:func +(`[^`]+`|[^ (<]+)|(init)\b|(deinit)\b)/
        return file.lines.indices.compactMap { index in
            guard let name = self.declaredName(file.lines[index].code, declaration) else { return nil }
            guard let last = self.lastLine(of: index, in: file.lines) else { return nil }
            return FunctionSpan(name: name, firstLine: index + 1, lineCount: last - index + 1)
        }
    }

    private static func declaredName(
        _ code: String,
        _ declaration: Regex<(Substring, Substring?, Substring?, Substring?)>
    ) -> String? {
        guard code.has("func ") || code.has("init") else { return nil }
        guard let match = code.prefixMatch(of: declaration) else { return nil }
        return (match.1 ?? match.2 ?? match.3).map(String.init)
    }

    /// Returns the last line of a function, or nil for a protocol requirement, which has no body.
    private static func lastLine(of first: Int, in lines: [SourceLine]) -> Int? {
        guard let opening = self.openingLine(of: first, in: lines) else { return nil }
        let braces = lines[opening].code.reduce(0) { $0 + ($1 == "{" ? 1 : $1 == "}" ? -1 : 0) }
        if braces <= 0 { return opening }
        let indentation = lines[first].indentation
        return lines.indices[(opening + 1)...].first { index in
            lines[index].indentation == indentation && lines[index].code.drop { $0 == " " }.hasPrefix("}")
        }
    }

    /// Returns the line on which the signature ends and the body starts.
    private static func openingLine(of first: Int, in lines: [SourceLine]) -> Int? {
        var parentheses = 0
        for index in first..<lines.count {
            for character in lines[index].code {
                switch character {
                case "(": parentheses += 1
                case ")": parentheses -= 1
                case "{" where parentheses == 0: return index
                default: break
                }
            }
            guard parentheses == 0 else { continue }
            let next = lines.indices.contains(index + 1) ? lines[index + 1].code.drop { $0 == " " } : ""
            let continues = ["{", ")", "->", "throws", "where"].contains { next.hasPrefix($0) }
            guard continues else { return nil }
        }
        return nil
    }
}
