import Testing

@testable import CommandLineTool

/// Tests the shell completions and the manual page.
@Suite struct ManualTests {
    @Test func `the manual page has every command and its options`() {
        let call = Invocation("manual")

        #expect(call.status == .done)
        #expect(call.results.hasPrefix(".TH WEIR 1\n.SH NAME\nweir \\- "))
        for name in RootCommand.shownCommandNames where name != "help" {
            #expect(call.results.contains("\n.SS weir \(name)"), "\(name)")
        }
        #expect(call.results.contains("\\fB\\-\\-checkpoint\\-interval <time>\\fR"))
    }

    @Test func `text in the manual page is escaped so that it is not read as a roff request`() {
        let command = ManualPage.Command(
            commandName: "a",
            abstract: ".TH b",
            discussion: "one\n\n  'two' \\n\nthree",
            shouldDisplay: nil,
            subcommands: nil,
            arguments: nil
        )

        let lines = ManualPage(command).text.split(separator: "\n")

        #expect(lines.contains("a \\- \\&.TH b"))
        #expect(lines.suffix(6) == [".PP", ".nf", "  'two' \\en", ".fi", "three", ".SH COMMANDS"])
    }

    @Test(arguments: ["bash", "zsh", "fish"])
    func `each supported shell has a completion script`(shell: String) {
        let call = Invocation("completion", shell)

        #expect(call.status == .done)
        #expect(call.results.contains("rescale"))
        #expect(Invocation("completion", "csh").status == .refused)
    }
}
