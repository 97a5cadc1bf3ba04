import APIClient
import Foundation
import Testing

@testable import CommandLineTool

/// Tests the human-readable reports on a cluster's jobs.
@Suite struct JobDocumentTests {
    private static let now: Int64 = 1_700_000_100_000

    private static func job(_ id: Int, _ state: String, _ more: String = "") throws -> JobDocument {
        let text = """
            {"id": "job-\(id)", "program": "clicks.fl", "state": "\(state)", "runs": 1,
             "submittedAt": \(Self.now - 90_000)\(more)}
            """
        return try JSONDecoder().decode(JobDocument.self, from: Data(text.utf8))
    }

    private static let restarts = """
        , "progress": {"situation": "starts again soon", "streams": []}, "restarts": {"count": 6, "isFailing": true,
        "reasons": [{"reason": "its program failed: cannot decode the record at poison/0, offset 100\\nhelp: skip it",
        "node": 2, "count": 5, "firstAt": \(now - 20_000), "lastAt": \(now - 2_000), "isFailure": true},
        {"reason": "node 1 was lost", "node": 1, "count": 1, "firstAt": 0, "lastAt": \(now - 60_000), "isFailure": false}]}
        """

    @Test func `a job that restarts shows one count and the reasons`() throws {
        let text = JobDocumentReport(job: try Self.job(7, "running", Self.restarts), now: Self.now).text

        #expect(
            text.lines == [
                .init(text: "job-7  clicks.fl  running  (starts again soon)"),
                .init(text: "  6 restarts"),
                .init(
                    text: "    5 of them, most recently 2 s ago on node 2: its program failed: cannot decode the "
                        + "record at poison/0, offset 100",
                    isProblem: true
                ),
                .init(text: "      help: skip it", isProblem: true),
                .init(text: "    1 min 0 s ago on node 1: node 1 was lost"),
            ]
        )
    }

    @Test func `the list shows the newest job last, and reports how many are hidden`() throws {
        let jobs = [try Self.job(1, "finished"), try Self.job(2, "running"), try Self.job(3, "running", Self.restarts)]

        let lines = JobSelection(last: 2).table(of: jobs, now: Self.now).lines

        #expect(lines.first?.text == "1 older job is not shown; use --last 3 to show all")
        #expect(lines.dropFirst(2).first?.text.hasPrefix("job-2  running") == true)
        #expect(lines.suffix(2).map(\.isProblem) == [true, true])
        #expect(lines.last?.text == "    help: skip it")
    }

    @Test func `jobs are filtered by state, as text and as JSON`() throws {
        let jobs = [try Self.job(1, "finished"), try Self.job(2, "running"), try Self.job(3, "running", Self.restarts)]
        let reply = #"[{"id":"job-1"},{"id":"job-2","new":1},{"id":"job-3"}]"#

        let failing = JobSelection(states: ["failing"]).table(of: jobs, now: Self.now).lines
        let running = try JobSelection(states: ["running"], last: 2).json(of: jobs, in: reply)

        #expect(failing.filter { $0.text.hasPrefix("job-") }.count == 1)
        #expect(running == #"[{"id":"job-2","new":1},{"id":"job-3"}]"#)
        #expect(JobSelection(states: ["failed"]).table(of: jobs, now: 0).text() == "no jobs are failed")
    }

    @Test func `a name with an escape sequence and a newline is shown on one line`() throws {
        let text = #"{"id": "job-1", "program": "x\u001b[2J\njob-99", "state": "running", "runs": 1}"#
        let job = try JSONDecoder().decode(JobDocument.self, from: Data(text.utf8))

        #expect(JobSelection().table(of: [job], now: 0).lines.count == 2)
        #expect(
            JobDocumentReport(job: job, now: 0).text.lines.map(\.text) == [#"job-1  x\u{1b}[2J\u{a}job-99  running"#]
        )
    }
}

@Suite struct FollowedTextTests {
    @Test func `each line is shown once, even if the start of the text was discarded`() {
        var text = FollowedText()

        let newText = ["a\na\n", "a\na\nb\n", "a\nb\nc\n", "c\n", "x\ny\n"].map { text.newText(in: $0) }

        #expect(newText == ["a\na\n", "b\n", "c\n", "", "x\ny\n"])
    }
}
