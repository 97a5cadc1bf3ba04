internal import FluentSyntax

/// The two languages of programs.
package enum ProgramLanguage: String, CaseIterable, Sendable {
    case fluent = "FluentAI"
    case sql = "SQL"
}

/// The explanation of a form, a builtin, a SQL function or a section of the manual.
package struct HelpTopic: Sendable {
    /// A paragraph in Markdown, or the code of an example.
    package struct Passage: Sendable {
        package let text: String
        package let isExample: Bool

        /// The page below `docs/`, and the anchor of the section.
        package let address: String
    }

    package let language: ProgramLanguage

    /// The syntax, if the compiler has a table of it.
    package fileprivate(set) var usage: String?
    package fileprivate(set) var passages: [Passage] = []

    /// Returns the explanation of a name that programs use.
    package static func named(_ name: String, in language: ProgramLanguage) -> HelpTopic? {
        Self.index.names[language]?[language == .sql ? name.lowercased() : name]
    }

    /// Returns the sorted names that programs can use.
    package static func names(in language: ProgramLanguage) -> [String] {
        Self.index.names[language]?.keys.sorted() ?? []
    }

    /// Returns the explanations of a name in both languages, or else the sections of the manual with this title.
    package static func matching(_ word: String) -> [HelpTopic] {
        let named = ProgramLanguage.allCases.compactMap { language in
            Self.named(word, in: language) ?? Self.named(word.lowercased(), in: language)
        }
        return named.isEmpty ? Self.index.sections[word.lowercased()] ?? [] : named
    }

    /// All words for which ``matching(_:)`` finds something, sorted.
    package static var words: [String] {
        Set(ProgramLanguage.allCases.flatMap(Self.names(in:)) + Self.index.sections.keys).sorted()
    }

    /// The explanation for an editor.
    var markdown: String {
        let passages = self.passages.map { $0.isExample ? "```\n\($0.text)\n```" : $0.text }
        return ((self.usage.map { ["```\n\($0)\n```"] } ?? []) + passages).joined(separator: "\n\n")
    }

    private static let index = TopicIndex(Self.manual)
}

/// The topics of the manual and of the compiler's tables.
private struct TopicIndex {
    var names: [ProgramLanguage: [String: HelpTopic]] = [:]
    var sections: [String: [HelpTopic]] = [:]

    init(_ manual: String) {
        for line in manual.utf8.split(separator: UInt8(ascii: "\n")) {
            let fields = line.split(separator: UInt8(ascii: "\t"), omittingEmptySubsequences: false)
            self.add(section: fields.map { String(Substring($0)) })
        }
        var fluent = self.names[.fluent] ?? [:]
        let settings = StreamSetting.allCases.map { ($0.rawValue, $0.usage) }
        for (name, usage) in settings + FormVocabulary.usages.map({ ($0.key, $0.value) }) {
            fluent[name, default: HelpTopic(language: .fluent)].usage = usage
        }
        for builtin in Builtin.allCases {
            var topic = fluent[builtin.name] ?? HelpTopic(language: .fluent)
            topic.usage = topic.usage ?? builtin.usage
            for name in [builtin.name] + builtin.signature.aliases { fluent[name] = topic }
        }
        self.names[.fluent] = fluent
    }

    private mutating func add(section fields: [String]) {
        let language: ProgramLanguage = fields[0].hasPrefix("sql/") ? .sql : .fluent
        var section = HelpTopic(language: language)
        for index in stride(from: 2, to: fields.count - 1, by: 2) {
            let isExample = fields[index + 1].hasPrefix("¶")
            let text = isExample ? fields[index + 1].split(separator: "¶").joined(separator: "\n") : fields[index + 1]
            let passage = HelpTopic.Passage(text: text, isExample: isExample, address: fields[0])
            section.passages.append(passage)
            for name in fields[index].split(separator: " ").map({ String($0) }) {
                self.names[language, default: [:]][name, default: HelpTopic(language: language)].passages.append(
                    passage
                )
            }
        }
        if !fields[1].isEmpty { self.sections[fields[1], default: []].append(section) }
    }
}
