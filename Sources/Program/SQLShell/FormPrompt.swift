internal import Environment
internal import FluentSyntax

/// The loop that reads FluentAI forms from the terminal.
package enum FormPrompt {
    /// The maximum size of an entry, beyond which it is evaluated even if it is unfinished.
    private static let entryBytesLimit = 1 << 20

    /// Passes each entry to `evaluate`, until that returns false or the user quits.
    ///
    /// `names` returns the candidates for completion. The result is false if the terminal cannot be used.
    package static func run(
        on console: any ShellConsole,
        names: @escaping () -> [String],
        evaluate: (String) -> Bool
    ) -> Bool {
        var input: RecordedInput
        console.note("Enter FluentAI forms. Tab completes names, Ctrl-C cancels an entry, and Ctrl-D exits.")
        do {
            let history = StatementHistory(named: ".weir_eval_history", hasSecret: Self.hasSecret)
            input = RecordedInput(try LineEditor(), history: history, console: console)
        } catch {
            console.note("error: \(error)")
            return false
        }
        var pending = ""
        while true {
            let typed = input.lines.read(prompt: pending.isEmpty ? "fluent> " : "     -> ") { before, _ in
                Completion(formBefore: before, among: names())
            }
            guard case .text(let line) = typed else {
                console.note(typed == .end && !pending.isEmpty ? "\nthe unfinished form was not evaluated" : "")
                if typed == .end { return true }
                pending = ""
                continue
            }
            pending += pending.isEmpty ? line : "\n" + line
            let source = SourceFile(name: "", text: pending)
            let read = Reader.read(source)
            guard !Self.isUnfinished(read, source.bytes) || source.bytes.count > Self.entryBytesLimit else { continue }
            let entry = exchange(&pending, with: "")
            guard !read.forms.isEmpty || read.hasErrors else { continue }
            input.remember(entry)
            guard evaluate(entry) else { return true }
        }
    }

    /// Returns whether further lines could close the brackets and strings of a text.
    private static func isUnfinished(_ read: ReadResult, _ bytes: [UInt8]) -> Bool {
        if read.diagnostics.contains(where: { $0.code == "unterminated-text" }) { return true }
        // The error for a mismatch points to the closing bracket.
        let brackets = read.diagnostics.filter { $0.code.hasSuffix("-bracket") }
        return !brackets.isEmpty && brackets.allSatisfy { "([{".utf8.contains(bytes[$0.range.start]) }
    }

    private static func hasSecret(_ bytes: [UInt8]) -> Bool {
        let words = String(decoding: bytes, as: UTF8.self).split { $0.isWhitespace || "()[]{}\"".contains($0) }
        return words.contains { Secret.isSecret(String($0), value: String($0)) }
    }
}
