import Testing

/// Rejects the escaping of quotes by characters, which misses a quote that a combining mark follows.
@Suite struct QuotingTests {
    static let fragments = [
        #"replacing("'","#, #"replacing("\"","#, #"replacing("\\","#, #"replacing("`","#, #"with: "''")"#,
        #"with: "\"\"")"#, #"joined(separator: "''")"#, #"joined(separator: "\"\"")"#, #"joined(separator: "\\\"")"#,
    ]

    static func escapesByCharacter(_ text: String) -> Bool { self.fragments.contains { text.has($0) } }

    @Test func `no code escapes quotes by character`() throws {
        for file in try SourceFile.swift(in: Ban.everywhere) where !file.path.has("/Tests/") {
            guard Self.escapesByCharacter(file.text) else { continue }
            for line in file.lines where Self.escapesByCharacter(line.text) && !line.isAllowed {
                Issue.record("\(line): use asQuotedText, asQuotedName or escaping(_:with:), which work on bytes")
            }
        }
    }

    @Test func `the usual ways to double a quote are found`() {
        #expect(Self.escapesByCharacter(#"value.replacing("'", with: "''")"#))
        #expect(Self.escapesByCharacter(#"value.split(separator: "'").joined(separator: "''")"#))
        #expect(!Self.escapesByCharacter(#"value.escaping("'")"#))
    }
}
