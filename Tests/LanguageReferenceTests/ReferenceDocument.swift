import FluentSyntax
import Foundation

/// The parsed pages of `docs/language`, `docs/jobs` and `docs/connectors`.
struct ReferenceDocument {
    /// A fenced block that is run.
    struct Block {
        /// The page and line, for failure messages.
        let place: String
        let source: SourceFile
    }

    fileprivate struct Page {
        let path: String
        let text: String
    }

    private let pages: [Page]

    init() throws {
        let root = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../..").standardized
        self.pages = try ["docs/language", "docs/jobs", "docs/connectors"].flatMap { folder in
            let names = try FileManager.default.contentsOfDirectory(atPath: root.appending(path: folder).path)
            return try names.filter { $0.hasSuffix(".md") }.sorted().map { name in
                let path = "\(folder)/\(name)"
                return Page(path: path, text: try String(contentsOf: root.appending(path: path), encoding: .utf8))
            }
        }
    }

    /// Returns the fenced blocks in a language.
    func blocks(_ language: String) -> [Block] {
        self.pages.flatMap { $0.blocks(language) }
    }

    /// All inline code spans outside fenced blocks.
    var codeSpans: [String] { self.pages.flatMap(\.codeSpans) }
}

extension ReferenceDocument.Page {
    fileprivate func blocks(_ language: String) -> [ReferenceDocument.Block] {
        var blocks: [ReferenceDocument.Block] = []
        var lines: [Substring]?
        for (index, line) in self.text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() {
            if line == "```\(language)" {
                lines = []
            } else if line == "```", let collected = lines {
                let source = SourceFile(name: self.path, text: collected.joined(separator: "\n"))
                blocks.append(.init(place: "\(self.path):\(index - collected.count + 1)", source: source))
                lines = nil
            } else {
                lines?.append(line)
            }
        }
        return blocks
    }

    fileprivate var codeSpans: [String] {
        let prose = self.text.split(separator: "```").enumerated().filter { $0.offset.isMultiple(of: 2) }
        return prose.flatMap { part in
            part.element.split(separator: "`", omittingEmptySubsequences: false).enumerated()
                .filter { !$0.offset.isMultiple(of: 2) }
                .map { String($0.element) }
        }
    }
}

extension ReferenceDocument.Block {
    /// A form and the result that its trailing comment documents, if any.
    struct Example {
        let form: SyntaxNode
        let expected: String?
    }

    var examples: [Example] {
        Reader.read(self.source).forms.map { form in
            let rest = self.source.bytes[form.range.end...].prefix { $0 != UInt8(ascii: "\n") }
            let comment = String(decoding: rest, as: UTF8.self)
            let marker = " ; => "
            return Example(
                form: form,
                expected: comment.hasPrefix(marker) ? String(comment.dropFirst(marker.count)) : nil
            )
        }
    }
}
