import FluentSyntax
import LanguageTools
import Testing

@testable import CommandLineTool

@Suite struct TopicHelpTests {
    @Test(arguments: [
        ("windows", "(tumbling-window"), ("string-split", "FluentAI: (split text separator)"), ("->", "(-> value"),
        ("assert", "(assert condition)"), ("key-by", "docs/jobs/"), ("DATE_TRUNC", "docs/sql/"),
        ("(actor)", "FluentAI: (actor"),
    ])
    func `a topic is explained`(topic: String, text: String) {
        let call = Invocation("help", topic)

        #expect(call.status == .done)
        #expect(call.results.contains(text))
    }

    @Test func `an unknown topic is refused with the nearest one`() {
        let call = Invocation("help", "tumbling-windw")

        #expect(call.status == .refused)
        #expect(call.notes.contains("did you mean 'tumbling-window'?"))
    }

    @Test func `the manual describes every builtin`() {
        let lacking = Builtin.names.filter { HelpTopic.named($0, in: .fluent)?.passages.isEmpty != false }

        #expect(lacking == [])
    }
}
