import FluentSyntax
import LanguageTools

/// `weir help TOPIC`, which explains a form, a builtin, a SQL function or a section of the manual.
///
/// It is not a subcommand, because the argument parser has its own `help`, which ignores unknown names.
struct TopicHelp {
    /// The maximum number of topics that are suggested for an unknown one.
    private static let suggestionLimit = 8
    private static let columnLimit = 100

    private let word: String

    /// Returns nil unless the arguments request help on something other than a command.
    init?(_ arguments: [String]) {
        guard arguments.first == "help", let first = arguments.dropFirst().first,
            !(RootCommand.commandNames + ["-h", "-help", "--help"]).contains(first)
        else { return nil }
        // Parentheses select a builtin that has the name of a command, such as `(actor)`.
        self.word = arguments.dropFirst().joined(separator: "-").filter { !"()".contains($0) }
    }

    func perform(_ console: Console) -> CommandStatus {
        let topics = HelpTopic.matching(self.word)
        guard !topics.isEmpty else {
            console.note("error: there is no command or topic '\(self.word)'; \(self.advice)")
            return .refused
        }
        let width = min(console.columnCount, Self.columnLimit)
        console.write(topics.map { self.text(of: $0, width: width) }.joined(separator: "\n\n"))
        return .done
    }

    private var advice: String {
        let (word, words) = (self.word.lowercased(), HelpTopic.words + RootCommand.shownCommandNames)
        let nearest = word.nearest(among: words)
        let longer = word.count < 3 ? [] : words.filter { $0 != nearest && $0.contains(word) }
        let similar = ((nearest.map { [$0] } ?? []) + longer).prefix(Self.suggestionLimit).map { "'\($0)'" }
        guard !similar.isEmpty else { return "name a command, a FluentAI form or builtin, or a SQL function" }
        return "did you mean \(similar.joined(separator: " or "))?"
    }

    private func text(of topic: HelpTopic, width: Int) -> String {
        var paragraphs = ["\(topic.language.rawValue): \(topic.usage ?? self.word)"]
        for (index, passage) in topic.passages.enumerated() {
            let lines =
                passage.isExample
                ? passage.text.split(separator: "\n").map { "  \($0)" }
                : Self.wrapped(passage.text.filter { $0 != "`" }, width: width - 2)
            paragraphs.append(lines.map { "  \($0)" }.joined(separator: "\n"))
            if topic.passages.dropFirst(index + 1).first?.address != passage.address {
                paragraphs.append("  See docs/\(passage.address).")
            }
        }
        return paragraphs.joined(separator: "\n\n")
    }

    private static func wrapped(_ text: String, width: Int) -> [String] {
        text.split(separator: " ").reduce(into: []) { lines, word in
            if let last = lines.last, last.count + word.count < width {
                lines[lines.count - 1] += " \(word)"
            } else {
                lines.append(String(word))
            }
        }
    }
}
