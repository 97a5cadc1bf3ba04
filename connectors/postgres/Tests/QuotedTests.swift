import Testing

@testable import PostgresConnector

struct QuotedTests {
    @Test func `a quote is doubled even before a combining mark`() {
        #expect(Quoted.name("a\"\u{301}b") == "\"a\"\"\u{301}b\"")
        #expect(Quoted.literal("a'\u{301}\\") == "E'a''\u{301}\\\\'")
    }
}
