/// A path with wildcards, split into components.
///
/// | pattern  | matches                                                                    |
/// | -------- | -------------------------------------------------------------------------- |
/// | `*`      | zero or more characters within one name                                    |
/// | `?`      | one character                                                              |
/// | `[a-z_]` | one character in the set; `[!a-z]` or `[^a-z]` matches one not in it       |
/// | `**`     | zero or more directories, if it is a whole component                       |
/// | `\x`     | the literal character x                                                    |
///
/// A wildcard at the start of a name matches neither `.` nor `_`, which excludes hidden files and job marker files
/// such as `_SUCCESS`. To match such a name, start the pattern with that character.
struct GlobPattern: Hashable, Sendable {
    enum Component: Hashable, Sendable {
        case literal(String)
        case wildcard([Token])
        case anyDepth
    }

    enum Token: Hashable, Sendable {
        case character(Unicode.Scalar)
        case anyCharacter
        case anyCharacters
        case set([ClosedRange<Unicode.Scalar>], isNegated: Bool)
    }

    let text: String
    let components: [Component]

    var isAbsolute: Bool { self.text.hasPrefix("/") }

    /// The path that precedes the first component with a wildcard.
    var literalPrefix: String {
        var path = self.isAbsolute ? "/" : ""
        for component in self.components {
            guard case .literal(let name) = component else { break }
            path = FileFinder.join(path, name)
        }
        return path.isEmpty ? "." : path
    }

    init(_ text: String) {
        self.text = text
        self.components = text.split(separator: "/").filter { $0 != "." }.map(Self.component)
    }

    private static func component(_ name: Substring) -> Component {
        if name == "**" { return .anyDepth }
        let tokens = self.tokens(Array(name.unicodeScalars))
        var literal = String.UnicodeScalarView()
        for token in tokens {
            guard case .character(let scalar) = token else { return .wildcard(tokens) }
            literal.append(scalar)
        }
        return .literal(String(literal))
    }

    private static func tokens(_ scalars: [Unicode.Scalar]) -> [Token] {
        var tokens: [Token] = []
        var index = 0
        while index < scalars.count {
            let scalar = scalars[index]
            index += 1
            switch scalar {
            case "*":
                if tokens.last != .anyCharacters { tokens.append(.anyCharacters) }
            case "?":
                tokens.append(.anyCharacter)
            case "[":
                if let (set, next) = self.set(scalars, from: index) {
                    tokens.append(set)
                    index = next
                } else {
                    // As in a shell, an unclosed bracket is a literal character.
                    tokens.append(.character(scalar))
                }
            case "\\" where index < scalars.count:
                tokens.append(.character(scalars[index]))
                index += 1
            default:
                tokens.append(.character(scalar))
            }
        }
        return tokens
    }

    /// Parses a character set, starting after its opening bracket.
    private static func set(_ scalars: [Unicode.Scalar], from start: Int) -> (Token, next: Int)? {
        var index = start
        let isNegated = index < scalars.count && (scalars[index] == "!" || scalars[index] == "^")
        if isNegated { index += 1 }
        var ranges: [ClosedRange<Unicode.Scalar>] = []
        while index < scalars.count {
            // A closing bracket in first position is a literal member of the set.
            if scalars[index] == "]" && !ranges.isEmpty { return (.set(ranges, isNegated: isNegated), index + 1) }
            let low = scalars[index]
            if index + 2 < scalars.count, scalars[index + 1] == "-", scalars[index + 2] != "]" {
                let high = scalars[index + 2]
                ranges.append(min(low, high)...max(low, high))
                index += 3
            } else {
                ranges.append(low...low)
                index += 1
            }
        }
        return nil
    }
}

extension GlobPattern {
    /// Returns whether a name is hidden, that is, starts with `.` or `_`.
    ///
    /// A pattern matches a hidden name only if it starts with the same literal character.
    static func isHidden(_ name: String) -> Bool {
        name.hasPrefix(".") || name.hasPrefix("_")
    }

    /// Returns whether a name matches the tokens of one component.
    ///
    /// - Complexity: O(tokens × characters), because only the most recent star is extended on a mismatch.
    static func matches(_ name: String, _ tokens: [Token]) -> Bool {
        if self.isHidden(name) {
            guard case .character? = tokens.first else { return false }
        }
        let scalars = name.unicodeScalars
        var position = scalars.startIndex
        var token = 0
        var star: (token: Int, position: String.Index)?
        while position < scalars.endIndex {
            if token < tokens.count, tokens[token] == .anyCharacters {
                star = (token, position)
                token += 1
            } else if token < tokens.count, self.matches(scalars[position], tokens[token]) {
                token += 1
                position = scalars.index(after: position)
            } else if let last = star {
                position = scalars.index(after: last.position)
                token = last.token + 1
                star = (last.token, position)
            } else {
                return false
            }
        }
        return tokens[token...].allSatisfy { $0 == .anyCharacters }
    }

    private static func matches(_ scalar: Unicode.Scalar, _ token: Token) -> Bool {
        switch token {
        case .character(let wanted): scalar == wanted
        case .anyCharacter: true
        case .anyCharacters: false
        case .set(let ranges, let isNegated): ranges.contains { $0.contains(scalar) } != isNegated
        }
    }
}
