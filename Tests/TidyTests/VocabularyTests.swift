import Testing

/// Rejects coined words for which the field has a standard term.
///
/// To allow one exception, add `tidy:allow` and the reason to the line.
@Suite struct VocabularyTests {
    /// Each phrase in lower case, with the term to use instead.
    static let coined = [
        "anew": "again, or restart", "anybody": "any caller", "began again": "restarted", "begin again": "restart",
        "beginning again": "restarting", "begins again": "restarts", "begun again": "restarted",
        "everybody": "every caller", "exact data": "the transactional store", "fails where": "fails if",
        "goes on": "resumes", "headway": "progress", "lane": "shard", "lanes": "shards", "mend": "fix",
        "mended": "fixed", "mends": "fixes", "news": "event", "nil where": "nil if", "nobody": "no caller, or no node",
        "patience": "timeout", "somebody": "a caller", "whoever": "the caller",
    ]

    /// Parts of identifiers, with the term to use instead.
    static let coinedInNames = [
        "Anew": "Restart", "Figures": "Metrics", "Lane": "Shard", "News": "Event", "Patience": "Timeout",
        "Question": "Request", "Surroundings": "Context",
    ]

    static let folders = ["Sources", "Tests", "connectors", "examples", "Fuzz", "docs", "jobs", "Benchmarks"]
    static let extensions = [".swift", ".md", ".js", ".html", ".proto", ".c", ".h", "openapi.json", "settings.json"]

    /// CONTRIBUTING.md and this file list the words, and released data never changes.
    static let exceptions = ["Tests/TidyTests/VocabularyTests.swift", "Tests/Released/"]

    /// Returns the coined phrases in a text.
    static func phrases(in text: String) -> [String] {
        self.coined.keys.sorted().filter { phrase in
            // The first letter may be a capital.
            let rest = String(phrase.dropFirst())
            let spellings = [phrase, phrase.prefix(1).uppercased() + rest]
            guard spellings.contains(where: text.has) else { return false }
            return text.lines.contains { line in
                guard spellings.contains(where: line.has), !line.has("tidy:allow ") else { return false }
                // This is a pattern of Swift, and not English.
                guard !line.has("case nil where") else { return false }
                let words = line.lowercased().split { !$0.isLetter }
                return " \(words.joined(separator: " ")) ".has(" \(phrase) ")
            }
        }
    }

    @Test func `no text uses a coined word`() throws {
        for path in try SourceFile.paths(in: Self.folders) + ["README.md", "ARCHITECTURE.md", "Package.swift"] {
            guard Self.extensions.contains(where: path.hasSuffix), !Self.exceptions.contains(where: path.hasPrefix),
                let text = try SourceFile.text(of: path)
            else { continue }
            for phrase in Self.phrases(in: text) {
                Issue.record("\(path): instead of '\(phrase)', write: \(Self.coined[phrase, default: ""])")
            }
        }
    }

    @Test func `no identifier uses a coined word`() throws {
        for file in try SourceFile.swift(in: ["Sources", "connectors"]) {
            for (part, term) in Self.coinedInNames where file.code.has(part) {
                Issue.record("\(file): instead of '\(part)' in a name, write '\(term)'")
            }
        }
    }

    @Test func `a phrase is found only as whole words`() {
        #expect(Self.phrases(in: "Whoever reads it\nbegins again.") == ["begins again", "whoever"])
        #expect(Self.phrases(in: "the control plane recommends a newsletter").isEmpty)
    }
}
