import Testing

/// Compares the command reference with the help output that is recorded for the command-line tests.
@Suite struct CommandPageTests {
    @Test func `the command reference lists every command and option in the recorded help`() throws {
        let page = try #require(try SourceFile.text(of: "docs/reference/commands.md"))
        let help = try SourceFile.paths(in: ["Tests/CommandLineToolTests/Golden"])
            .filter { $0.contains("/help") }
            .map { try SourceFile.text(of: $0) ?? "" }

        let commands = help.flatMap { $0.split(separator: "SUBCOMMANDS:").dropFirst() }
            .flatMap { $0.matches(of: /\n  ([a-z]+)\s/).map(\.1) }
        let options = help.flatMap { $0.matches(of: /\n  (?:-\w, )?(--[a-z-]+)/).map(\.1) }

        #expect(commands.count > 20)
        let named = Set(commands + options).subtracting(["--version", "--help"])
        #expect(named.filter { !page.contains("`\($0)") } == [])
    }
}
