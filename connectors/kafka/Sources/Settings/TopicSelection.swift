internal import ConnectorKit
internal import RegularExpressions

/// The topics that a source reads.
enum TopicSelection: Sendable {
    case names([String])
    /// The topics whose names fully match one of the patterns.
    case patterns([TopicPattern])

    /// The maximum number of topics that one source may list.
    static let nameLimit = 1_000

    /// The maximum length of a topic name that Kafka allows.
    static let nameLengthLimit = 249

    /// Selects topics by name, and throws if a topic is listed twice.
    init(names: [String], _ call: ConnectorSettings) throws(ConnectorError) {
        guard Set(names).count == names.count else { throw call.error("a topic is listed twice") }
        self = .names(names)
    }

    /// Selects topics by pattern, and throws if a pattern is not a valid regular expression.
    init(patterns: [String]) throws(ConnectorError) {
        var compiled: [TopicPattern] = []
        for pattern in patterns { compiled.append(try TopicPattern(pattern)) }
        self = .patterns(compiled)
    }

    var isPattern: Bool { if case .patterns = self { true } else { false } }

    func selects(_ topic: String) throws(ConnectorError) -> Bool {
        switch self {
        case .names(let names): return names.contains(topic)
        case .patterns(let patterns):
            for pattern in patterns where try pattern.matches(topic) { return true }
            return false
        }
    }

    /// Validates a source's topic name or pattern.
    ///
    /// Returns an error message, or nil if no error can be detected.
    static func problem(with text: String, of call: KnownSettings) -> String? {
        switch call.options["pattern"] {
        case nil, .some(.some(.nil)), .some(.boolean(false)):
            return self.problem(withName: text).map { "\($0); to use a regular expression, add :pattern true" }
        case .some(.boolean(true)):
            do throws(ConnectorError) {
                _ = try TopicPattern(text)
                return nil
            } catch {
                return error.message
            }
        case .some:
            return nil
        }
    }

    /// Returns an error message if the topic name is invalid, or nil if it is valid.
    static func problem(withName name: String) -> String? {
        let isLegal = name.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"):
                true
            default:
                false
            }
        }
        guard isLegal, name != ".", name != "..", name.utf8.count <= Self.nameLengthLimit else {
            let allowed = "up to \(Self.nameLengthLimit) letters, digits, '.', '_', '-'"
            return "cannot use \"\(name)\": it is not a valid topic name; names consist of \(allowed)"
        }
        return nil
    }
}

extension TopicSelection: CustomStringConvertible {
    var description: String {
        switch self {
        case .names(let names): "topic\(names.count == 1 ? "" : "s") \(names.joined(separator: ", "))"
        case .patterns(let patterns): "topics that match \(patterns.map(\.text).joined(separator: " or "))"
        }
    }
}

/// A regular expression for topic names.
struct TopicPattern: Sendable {
    let text: String
    private let expression: RegularExpression

    /// Compiles a pattern, and throws if it is not a valid regular expression.
    init(_ text: String) throws(ConnectorError) {
        self.text = text
        do {
            self.expression = try RegularExpression(pattern: Array("^(?:\(text))\\z".utf8))
        } catch {
            let message =
                "cannot match topics with \"\(text)\", which is not a valid regular expression: \(error.message)"
            throw ConnectorError(.user, retry: .never, message)
        }
    }

    /// Returns whether the pattern matches the entire topic name, and throws if it backtracks excessively.
    ///
    /// Kafka's internal topics match only patterns that start with `__`.
    func matches(_ name: String) throws(ConnectorError) -> Bool {
        if name.hasPrefix("__"), !self.text.hasPrefix("__") { return false }
        var matcher = RegularExpressionMatcher()
        let bytes = Array(name.utf8)
        let outcome = unsafe bytes.withUnsafeBufferPointer { bytes in
            unsafe matcher.findNext(self.expression, in: bytes, from: 0)
        }
        switch outcome {
        case .matched: return true
        case .unmatched: return false
        case .tooMuchWork:
            let message =
                "cannot match topics with \"\(self.text)\": it backtracks too much; rewrite it without nested "
                + "repetition"
            throw ConnectorError(.user, retry: .never, message)
        }
    }
}
