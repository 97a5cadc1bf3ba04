import Foundation
import Testing

@testable import CommandLineTool

/// Tests the parts of `weir data` and `weir actor` that need no cluster.
@Suite struct DataCommandTests {
    @Test func `an actor is shown with its queued messages and dead letters`() {
        let reply = """
            {"program":"shop.fl","type":"cart","key":"ann","state":{"pens":2},"version":1,"letters":3,"delayedLetters":0,\
            "oldest":["add","pen",1],"deadLetters":[{"message":["pay"],"reason":"no receive clause matches the message"}]}
            """

        #expect(
            ActorReport.text(of: reply) == """
                actor        cart ann
                program      shop.fl
                state        {"pens":2}
                waiting      3
                oldest       ["add","pen",1]
                dead letter  ["pay"]: no receive clause matches the message

                """
        )
    }

    @Test func `actors of a type are listed with their keys, including those that only have messages`() {
        let reply = """
            {"actors":[{"key":"ann","state":1,"letters":0},{"key":5,"state":[],"letters":2}],\
            "longest":[{"key":"bob","letters":3},{"key":5,"letters":2}]}
            """

        #expect(
            ActorReport.text(of: reply) == """
                KEY    WAITING  STATE
                "ann"  0        1
                5      2        []
                "bob"  3        not started yet

                """
        )
    }

    @Test func `the diagnosis shows the longest mailbox, the oldest message and the most common failure`() {
        let reply = """
            {"types":[{"type":"cart","letters":4,"deadLetters":0},{"type":"till","letters":0,"deadLetters":3}],\
            "longest":{"type":"cart","key":"ann","letters":1234,"oldest":["a"]},\
            "oldest":{"type":"cart","key":"bob","letters":1,"oldest":["add","pen",2]}}
            """
        let letters = #"{"count":3,"deadLetters":[{"reason":"new"},{"reason":"often"},{"reason":"often"}]}"#

        let (lines, worst) = ActorReport.verdicts(of: reply)

        #expect(
            lines == [
                "cart ann has the largest mailbox: 1,234 messages",
                #"the oldest message is queued for cart bob: ["add","pen",2]"#,
            ]
        )
        #expect(worst == "till")
        #expect(
            ActorReport.failure(of: "till", in: letters)
                == "till failed to process 3 messages; the most common reason is: often"
        )
    }

    @Test(arguments: [
        (#"{"types":[]}"#, []),
        (#"{"types":[{"type":"a","deadLetters":0}]}"#, ["no messages are queued, and there are no dead letters"]),
        (#"{"types":[{"type":"a","deadLetters":1}]}"#, ["no messages are queued"]),
    ])
    func `actors without queued messages are reported as such`(reply: String, lines: [String]) {
        #expect(ActorReport.verdicts(of: reply).lines == lines)
    }

    @Test(arguments: [("{\"end\":12}\n", 12), ("…ue\":\"BmE=\"}\n{\"end\":3}\n", 3), ("{\"end\":12", nil), ("", nil)])
    func `the last line of a snapshot gives its entry count`(text: String, count: Int?) {
        #expect(SnapshotEnd.count(in: Array(text.utf8)) == count)
    }

    @Test func `a truncated file is not restored`() throws {
        let folder = try TemporaryFolder()
        let path = folder.path + "/data.jsonl"
        try Data("{\"spaces\":[\"map:a\"]}\n{\"row\":\"map:a\"}\n{\"end\":2}\n".utf8).write(to: URL(filePath: path))

        // The file is checked before any node is contacted.
        let call = Invocation("data", "restore", path, "--server", "127.0.0.1:1")

        #expect(call.status == .refused)
        #expect(call.notes.contains("it is not a complete backup from weir data save"))
    }

    @Test func `only maps and queues can be exported`() {
        #expect(Invocation("data", "export", "actor:shop.fl").status == .refused)
        #expect(Invocation("data", "remove").status == .refused)
    }
}
