import FluentSyntax
import Testing

@Suite struct DiagnosticRendererTests {
    @Test func `a diagnostic shows its location, its source line and advice`() {
        let source = SourceFile(name: "jobs/a.fl", text: "(define x 1)\n(splt x)\n")
        let checked = Frontend.check(source)

        let text = DiagnosticRenderer(source: source).text(checked.diagnostics)

        #expect(
            text == """
                jobs/a.fl:2:2: error[unknown-name]: unknown name splt
                  (splt x)
                   ^^^^
                help: did you mean split?

                """
        )
    }

    @Test func `warnings that are not shown cause no error`() {
        let checked = Frontend.check(SourceFile.make(String(repeating: "(let ((unused 1)) 2)\n", count: 300)))

        #expect(checked.diagnostics.last?.code == "too-many-problems")
        #expect(checked.diagnostics.allSatisfy { $0.severity == .warning })
    }

    @Test func `tabs keep their width above the caret, and columns count scalars`() {
        let source = SourceFile.make("\t\"é\" x")
        let diagnostic = Diagnostic(.warning, "code", "message", at: SourceRange(start: 6, end: 7))

        let text = DiagnosticRenderer(source: source).text(diagnostic)

        #expect(text == "test.fl:1:6: warning[code]: message\n  \t\"é\" x\n  \t    ^\n")
    }

    @Test func `a multi-line range is marked to the end of its first line`() {
        let diagnostic = Diagnostic(.error, "code", "message", at: SourceRange(start: 0, end: 7))

        let text = DiagnosticRenderer(source: .make("(f a\n b)")).text(diagnostic)

        #expect(text.contains("  (f a\n  ^^^^\n"))
    }

    @Test func `a location at the end of the file has a caret`() {
        let diagnostic = Diagnostic(.error, "code", "message", at: SourceRange(start: 2, end: 2))

        #expect(DiagnosticRenderer(source: .make("(f")).text(diagnostic).contains("  (f\n    ^\n"))
    }

    @Test(arguments: [
        (#"(kafka {"sasl.password" "S3\"cret" "x" "y"})"#, #"(kafka {"sasl.password" "********" "x" "y"})"#),
        ("(http :token\n  \"S3cret\" :path \"/a\")", "  \"******\" :path \"/a\")"),
        (#"(define api-key "S3cret") (f "open")"#, #"(define api-key "******") (f "open")"#),
        (#"(kafka :password (param "kafka.password"))"#, #"(kafka :password (param "kafka.password"))"#),
    ])
    func `the value after the name of a secret is masked`(program: String, shown: String) {
        let end = program.utf8.count
        let diagnostic = Diagnostic(.error, "code", "message", at: SourceRange(start: end - 1, end: end))

        let text = DiagnosticRenderer(source: .make(program)).text(diagnostic)

        #expect(text.contains("  \(shown)\n"))
    }

    @Test func `a very long line is truncated around the location`() {
        let source = SourceFile.make(String(repeating: "a ", count: 5_000) + "here")
        let diagnostic = Diagnostic(.error, "code", "message", at: SourceRange(start: 10_000, end: 10_004))

        let lines = DiagnosticRenderer(source: source).text(diagnostic).split(separator: "\n")

        #expect(lines.allSatisfy { $0.count < 200 })
        #expect(lines[1].hasSuffix("here"))
    }

    @Test func `carets align with the terminal width of wide and combining scalars`() {
        let source = SourceFile.make("中文e\u{301} (f 中e\u{301})")
        let diagnostic = Diagnostic(.error, "code", "message", at: SourceRange(start: 10, end: 20))

        let text = DiagnosticRenderer(source: source).text(diagnostic)

        #expect(text.hasSuffix("  中文e\u{301} (f 中e\u{301})\n        ^^^^^^^\n"))
    }

    @Test func `carets end where a line is truncated, and control characters are replaced`() {
        let line = "(f \"" + String(repeating: "e\u{301}", count: 300) + "\u{1B}\u{9B}\")"
        let count = line.utf8.count
        let whole = Diagnostic(.error, "code", "message", at: SourceRange(start: 0, end: count))
        let end = Diagnostic(.error, "code", "message", at: SourceRange(start: count - 1, end: count))

        let texts = [whole, end].map { DiagnosticRenderer(source: .make(line)).text($0).split(separator: "\n") }

        #expect(texts[0][2].count == 2 + 4 + 78)
        #expect(texts[0][1].hasSuffix("…"))
        #expect(texts[1][1].hasSuffix("\u{FFFD}\u{FFFD}\")"))
        #expect(texts[1][2].count == texts[1][1].count)
    }
}
