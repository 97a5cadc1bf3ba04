/// A constraint on the value of an option.
public indirect enum SettingRule: Sendable {
    /// A validator that returns the problem with a map entry, or nil.
    ///
    /// The message must omit values that may be secret.
    public typealias EntryCheck = @Sendable (_ name: String, _ value: SettingValue) -> String?

    case boolean
    /// An integer in the given range.
    ///
    /// `noun` describes the expected value in error messages. If it is nil, the range is shown instead.
    case integer(ClosedRange<Int64>, noun: String? = nil)
    case word([String])
    /// A non-empty string.
    ///
    /// The associated value describes it in error messages.
    case text(String)
    /// A string that the connector validates.
    ///
    /// The associated values are a description for error messages and a check that returns the problem, or nil if the
    /// string is valid.
    case meaningful(String, check: @Sendable (String) -> String?)
    /// A non-empty string or a list of such strings.
    ///
    /// The associated value describes one element in error messages.
    case texts(String)
    /// One of the given record formats, or a `(csv …)` call if they include `csv`.
    case format([String])
    /// A single ASCII character other than a quote or a line break.
    case separator
    /// A map whose entries the connector validates.
    ///
    /// If the example is written in square brackets, the entries are ordered. The value must then be a list, which is
    /// passed to `check` as a whole.
    case map(example: String, check: EntryCheck)
    case either([SettingRule])
    /// An option that is not allowed when the connector is used in this way.
    ///
    /// The associated value gives the reason and a hint.
    case refused(String)

    package var isRefusal: Bool { if case .refused = self { true } else { false } }

    private var isMap: Bool { if case .map = self { true } else { false } }

    /// The validator for a map with ordered entries, or nil for any other rule.
    private var listCheck: EntryCheck? {
        if case .map(let example, let check) = self, example.hasPrefix("[") { check } else { nil }
    }

    /// A description of the valid values, for error messages.
    var expectation: String {
        switch self {
        case .boolean: "true or false"
        case .integer(let range, let noun): noun ?? "an integer from \(range.lowerBound) to \(range.upperBound)"
        case .word(let words): "one of \(words.map { "'\($0)" }.joined(separator: ", "))"
        case .text(let noun), .meaningful(let noun, _): noun
        case .texts(let noun): "\(noun), or a list of them"
        case .format(let names):
            "one of \(names.map { "'\($0)" }.joined(separator: ", "))"
                + (names.contains("csv") ? " or (csv :header true)" : "")
        case .separator: "a string of one ASCII character other than a quote or a line break"
        case .map(let example, _): "a \(self.listCheck == nil ? "map" : "list of pairs"), such as \(example)"
        case .either(let rules): rules.map(\.expectation).joined(separator: ", or ")
        case .refused(let reason): reason
        }
    }

    struct Refusal {
        let predicate: String
        var help = ""
        /// Whether the value was rejected because it has the wrong type.
        let isOfType: Bool
    }

    /// Returns the reason for rejecting a value, or nil if it is valid.
    func refusal(of value: SettingValue) -> Refusal? {
        if case .either(let rules) = self, case .map = value, let rule = rules.first(where: \.isMap) {
            return rule.refusal(of: value)
        }
        if case .list = value, let check = self.listCheck {
            return check("", value).map { Refusal(predicate: "is invalid: \($0)", isOfType: false) }
        }
        if case .map(let entries) = value, case .map(_, let check) = self, self.listCheck == nil {
            let problem = entries.sorted { $0.key < $1.key }.lazy.compactMap { check($0.key, $0.value) }.first
            return problem.map { Refusal(predicate: "is invalid: \($0)", isOfType: false) }
        }
        if case .string(let text) = value, !text.isEmpty, case .meaningful(_, let check) = self {
            return check(text).map { Refusal(predicate: $0, isOfType: false) }
        }
        guard !self.accepts(value) else { return nil }
        let predicate = "must be \(self.expectation), not \(value.found)"
        var help = ""
        if case .string(let word) = value, let nearest = NearestName.of(word, among: self.words) {
            help = "did you mean '\(nearest)?"
        }
        if case .format = self, value == .string("parquet") {
            help = "Parquet is supported only for files"
        }
        return Refusal(predicate: predicate, help: help, isOfType: !self.isOfType(value))
    }

    package func accepts(_ value: SettingValue) -> Bool {
        switch (self, value) {
        case (.boolean, .boolean): true
        case (.integer(let range, _), .integer(let number)): range.contains(number)
        case (.word(let words), .string(let word)), (.format(let words), .string(let word)): words.contains(word)
        case (.format(let names), .call(let name)): names.contains(name)
        case (.text, .string(let text)): !text.isEmpty
        case (.meaningful(_, let check), .string(let text)): !text.isEmpty && check(text) == nil
        case (.texts, _): value.texts.map { !$0.isEmpty && !$0.contains("") } ?? false
        case (.separator, .string(let text)):
            text.utf8.count == 1 && text.utf8.allSatisfy { $0 < 0x80 } && !["\"", "\n", "\r"].contains(text)
        case (.either(let rules), _): rules.contains { $0.accepts(value) }
        default: false
        }
    }

    /// Returns whether the given value has a type that the rule accepts.
    private func isOfType(_ value: SettingValue) -> Bool {
        switch (self, value) {
        case (.integer, .integer), (.word, .string), (.format, .string), (.text, .string), (.texts, .string),
            (.meaningful, .string),
            (.texts, .list), (.separator, .string):
            true
        case (.either(let rules), _): rules.contains { $0.isOfType(value) }
        default: false
        }
    }

    private var words: [String] {
        switch self {
        case .word(let words), .format(let words): words
        case .either(let rules): rules.flatMap(\.words)
        case .boolean, .integer, .text, .meaningful, .texts, .separator, .map, .refused: []
        }
    }
}

extension SettingValue {
    /// The value as a list of strings, or nil if it is neither a string nor a list of strings.
    var texts: [String]? {
        switch self {
        case .string(let text):
            return [text]
        case .list(let elements):
            var texts: [String] = []
            for element in elements {
                guard case .string(let text) = element else { return nil }
                texts.append(text)
            }
            return texts
        case .nil, .boolean, .integer, .float, .map, .call, .other:
            return nil
        }
    }

    /// A description for error messages.
    ///
    /// It omits the contents of lists and maps, which may be long or secret.
    var found: String {
        switch self {
        case .nil: "nil"
        case .boolean(let value): value ? "true" : "false"
        case .integer(let number): "\(number)"
        case .float(let number): "\(number)"
        case .string(let text): text.isEmpty ? "an empty string" : "\"\(text)\""
        case .list: "a list"
        case .map: "a map"
        case .call(let name): "(\(name) …)"
        case .other(let noun): noun
        }
    }
}
