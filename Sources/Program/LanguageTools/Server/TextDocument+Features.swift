internal import FluentSyntax
internal import SQLSyntax
internal import WireFormat

/// The results of an editor's requests about one document.
extension TextDocument {
    /// The maximum number of completions; if there are more, the editor asks again after the next character.
    private static let completionLimit = 200

    /// The maximum number of diagnostics, beyond which they are omitted.
    private static let diagnosticLimit = 200

    func diagnostics(by checker: any DocumentChecking) -> [JSONValue] {
        let (source, diagnostics) = checker.check(self.source, in: self.language)
        // Masking the secrets of SQL changes no offset.
        let isBundle = self.language == .fluent && source.bytes != self.bytes
        return diagnostics.prefix(Self.diagnosticLimit).map { diagnostic in
            var (start, end) = (diagnostic.range.start, diagnostic.range.end)
            var message = diagnostic.message + (diagnostic.help.isEmpty ? "" : "\n\(diagnostic.help)")
            if source.fileName(at: start) != self.path {
                (message, start, end) = ("\(source.position(of: start)): \(message)", 0, 0)
            } else if isBundle {
                (start, end) = (self.offset(of: source.location(of: start)), self.offset(of: source.location(of: end)))
            }
            let isUnchecked = diagnostic.code == LanguageServerCore.uncheckedCode
            let severity: Int64 = isUnchecked ? 3 : diagnostic.severity == .warning ? 2 : 1
            return JSONValue([
                "range": self.range(start, end), "severity": .integer(severity), "code": .string(diagnostic.code),
                "source": .string("weir"), "message": .string(message),
            ])
        }
    }

    /// The edits that format the document, or null if it has syntax errors.
    var formatting: JSONValue {
        var formatted: [UInt8]?
        if self.language == .sql {
            formatted = SQLFormatter.format(self.bytes)
        } else if case .formatted(let text) = Formatter.format(self.source) {
            formatted = Array(text.utf8)
        }
        guard let formatted else { return .null }
        let text = JSONValue.string(String(decoding: formatted, as: UTF8.self))
        let edit = JSONValue(["range": self.range(0, self.bytes.count), "newText": text])
        return .array(formatted == self.bytes ? [] : [edit])
    }

    func hover(at offset: Int) -> JSONValue {
        let word = self.word(at: offset)
        guard let topic = HelpTopic.named(self.text(word), in: self.language) else { return .null }
        return JSONValue(["contents": Self.markup(topic), "range": self.range(word.lowerBound, word.upperBound)])
    }

    func completion(at offset: Int, by checker: any DocumentChecking) -> JSONValue {
        let word = self.word(at: offset)
        let (typed, whole) = (self.text(word.lowerBound..<offset), self.text(word))
        var names = HelpTopic.names(in: self.language) + checker.names(for: self.source, in: self.language)
        if self.language == .sql {
            names += SQLParser.keywords.map { typed.first?.isLowercase == true ? $0.word : $0.word.uppercased() }
        }
        let start = typed.lowercased()
        let matches = Set(names + self.words.filter { $0 != whole }).filter { $0.lowercased().hasPrefix(start) }
        // Editors disagree on which characters belong to a name, so each item states what it replaces.
        let range = self.range(word.lowerBound, offset)
        let items: [JSONValue] = matches.sorted().prefix(Self.completionLimit).map { name in
            let topic = HelpTopic.named(name, in: self.language)
            return JSONValue([
                "label": .string(name), "detail": topic?.usage.map { JSONValue.string($0) },
                "documentation": topic.map(Self.markup),
                "textEdit": JSONValue(["range": range, "newText": .string(name)]),
            ])
        }
        return JSONValue(["isIncomplete": .boolean(matches.count > items.count), "items": .array(items)])
    }

    private static func markup(_ topic: HelpTopic) -> JSONValue {
        JSONValue(["kind": .string("markdown"), "value": .string(topic.markdown)])
    }
}
