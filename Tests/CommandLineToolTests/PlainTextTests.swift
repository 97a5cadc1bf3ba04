import Testing

@testable import CommandLineTool

/// Tests the display of untrusted text on a terminal.
@Suite struct PlainTextTests {
    private static let hostile = "x\u{1B}[2J\nsecond line  job-99  finished\u{202E}"

    @Test func `terminal control characters are escaped, and a name stays on one line`() {
        #expect(
            PlainText.line(Self.hostile) == "x\\u{1b}[2J\\u{a}second line  job-99  finished\\u{202e}"
        )
        #expect(PlainText.lines("a\tb\u{7}\nñ 🐟\n") == "a\tb\\u{7}\nñ 🐟\n")
    }

    @Test func `a note never contains escape sequences`() {
        let streams = RecordedStreams()

        Console(streams: streams, shape: FixedShape()).note("error: \u{1B}[31mred")

        #expect(streams.notes == "error: \\u{1b}[31mred\n")
    }

    @Test(arguments: [true, false])
    func `results are escaped only for terminals`(isTerminal: Bool) {
        let streams = RecordedStreams()
        let console = Console(streams: streams, shape: FixedShape(isResultsTerminal: isTerminal))

        console.write("a\u{1B}b")
        console.flush()

        #expect(streams.results == (isTerminal ? "a\\u{1b}b\n" : "a\u{1B}b\n"))
    }

    @Test func `problems are red if colour is enabled`() {
        var text = MarkedText("fine")
        text.add("wrong", isProblem: true)

        #expect(text.text(usesColor: true) == "fine\n\u{1B}[31mwrong\u{1B}[0m")
        #expect(text.text() == "fine\nwrong")
    }
}
