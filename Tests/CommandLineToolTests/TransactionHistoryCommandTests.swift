import CoreTypes
import Foundation
import JobPlan
import SeedKit
import Testing
import WireFormat

@testable import CommandLineTool

/// Tests `weir history` on list transactions and on queues.
@Suite struct TransactionHistoryCommandTests {
    /// Returns two lines: an invocation and its response.
    private static func lines(
        _ process: Int,
        _ function: String,
        _ asked: String,
        _ type: String,
        _ reply: String
    ) -> String {
        """
        {"process": \(process), "type": "invoke", "f": "\(function)", "key": "q", "value": \(asked)}
        {"process": \(process), "type": "\(type)", "f": "\(function)", "key": "q", "value": \(reply)}

        """
    }

    private static func append(_ value: String, by process: Int = 1, _ type: String = "ok") -> String {
        Self.lines(process, "txn", #"[["append", "x", \#(value)]]"#, type, #"[["append", "x", \#(value)]]"#)
    }

    private static func read(_ list: String, by process: Int = 2) -> String {
        Self.lines(process, "txn", #"[["r", "x", null]]"#, "ok", #"[["r", "x", \#(list)]]"#)
    }

    private func judge(_ text: String, _ options: String...) throws -> Invocation {
        let folder = try TemporaryFolder()
        let path = try folder.write(text, to: "history.jsonl")
        return Invocation(["history", path] + options)
    }

    @Test func `transactions that are consistent with a single copy are strictly serializable`() throws {
        let call = try self.judge(
            Self.read("null") + Self.append("5") + Self.append(#""five""#) + Self.read(#"[5, "five"]"#)
        )

        #expect(call.status == .done)
        #expect(call.results == "strictly serializable: 4 transactions on 1 key\n")
        #expect(call.notes.isEmpty)
    }

    @Test func `a cycle is explained step by step, with line numbers`() throws {
        let call = try self.judge(Self.append("5") + Self.read("[]") + Self.read("[5]"))

        #expect(call.status == .failed)
        #expect(
            call.results == """
                not strictly serializable: 3 transactions on 1 key

                single anti-dependency (G-single-realtime): these transactions form a cycle: each precedes the next, \
                and the last precedes the first
                  lines 1 to 2: process 1 appends 5 to "x"
                    precedes the next, which was invoked after the earlier one had returned
                  lines 3 to 4: process 2 reads "x" as []
                    precedes the first, which appended 5 in "x", which the earlier one did not see

                """
        )
    }

    @Test func `an aborted transaction whose write was read is shown with its reader`() throws {
        let call = try self.judge(Self.append("5", "fail") + Self.read("[5]"))

        #expect(
            call.results == """
                not strictly serializable: 2 transactions on 1 key

                aborted read (G1a): 5 in "x" was read, but its transaction was aborted
                  lines 1 to 2: process 1 appends 5 to "x", and is aborted
                  lines 3 to 4: process 2 reads "x" as [5]

                """
        )
    }

    @Test func `the JSON output describes an anomaly`() throws {
        let call = try self.judge(Self.append("5") + Self.append("6") + Self.read("[6]"), "--json")

        #expect(call.status == .failed)
        let object = try #require(try JSONSerialization.jsonObject(with: Data(call.results.utf8)) as? [String: Any])
        #expect(object["verdict"] as? String == "not-strictly-serializable")
        let anomaly = try #require((object["anomalies"] as? [[String: Any]])?.first)
        #expect(anomaly["anomaly"] as? String == "lost append")
        let transactions = try #require(anomaly["transactions"] as? [[String: Any]])
        #expect(transactions.map { $0["invoked"] as? Int } == [1, 5])
        #expect(transactions.map { $0["returned"] as? Int } == [2, 6])
    }

    @Test func `a queue is checked with or without ordering`() throws {
        func queue(_ process: Int, _ function: String, _ value: Int) -> String {
            Self.lines(process, function, function == "enqueue" ? "\(value)" : "null", "ok", "\(value)")
        }
        let text = queue(1, "enqueue", 5) + queue(1, "enqueue", 6) + queue(2, "dequeue", 6) + queue(3, "dequeue", 5)

        let call = try self.judge(text)

        #expect(call.status == .failed)
        #expect(
            call.results == """
                not linearizable: 4 operations on 1 queue

                overtaken value: the value was enqueued before another value but dequeued after it
                  lines 1 to 2: process 1 enqueues 5
                  lines 3 to 4: process 1 enqueues 6
                  lines 5 to 6: process 2 dequeues 6
                  lines 7 to 8: process 3 dequeues 5

                """
        )
        #expect(try self.judge(text, "--unordered").results == "linearizable: 4 operations on 1 queue\n")
    }

    @Test func `the first known function selects the data model, and other lines are skipped`() throws {
        let write = Self.lines(4, "write", "1", "ok", "1")

        let call = try self.judge(Self.append("5") + write + Self.lines(4, "enqueue", "1", "ok", "1"))

        #expect(call.results == "strictly serializable: 1 transaction on 1 key\n")
        #expect(call.notes.contains(#"skipped 4 lines whose "f" is not "txn""#))
        #expect(try self.judge(write + Self.append("5")).results == "linearizable: 1 operation on 1 key\n")
    }

    @Test(arguments: [
        (append("5") + append("5"), #"line 3: 5 was already appended to "x" on line 1"#),
        (lines(1, "txn", "5", "ok", "5"), #"line 1: expected the value of a "txn" to be a list of"#),
        (lines(1, "txn", #"[["append", "x"]]"#, "ok", "5"), #"line 1: expected the value of a "txn" to be a list of"#),
        (lines(1, "txn", #"[["pop", "x", 1]]"#, "ok", "5"), #"line 1: expected the value of a "txn" to be a list of"#),
        (lines(1, "txn", #"[["r", "x", null]]"#, "ok", "[]"), "line 2: the response does not match the invocation"),
        (String(append("5").dropFirst(64)), "line 1"),
        (
            lines(1, "enqueue", "5", "ok", "5") + lines(1, "enqueue", "5", "ok", "5"),
            "line 3: 5 was already enqueued on line 1"
        ),
        (lines(1, "enqueue", "5", "ok", "6"), "line 2: the response does not match the invocation on line 1"),
        (lines(1, "enqueue", "null", "ok", "6"), "line 1: expected a non-null value to enqueue"),
    ])
    func `an invalid line is reported with its number`(text: String, problem: String) throws {
        let call = try self.judge(text)

        #expect(call.status == .refused)
        #expect(call.notes.contains(problem), "\(call.notes)")
    }

    /// Fragments that occasionally combine into valid lines.
    private static let pieces = [
        #"{"process": 1, "type": "#, #"{"process": "p", "type": "#, #""invoke", "f": "#, #""ok", "f": "#,
        #""fail", "f": "#,
        #""txn", "value": "#, #""dequeue", "value": "#, #""enqueue", "value": "#, #""cas", "value": "#, "[", "]", "[]",
        ", ",
        #"["append", "x", 1]"#, #"["append", "x", 2]"#, #"["r", "x", null]"#, #"["r", "x", [1]]"#,
        #"["r", "x", [2, 1]]"#,
        "null", "1", "-9223372036854775808", "1e400", #""\ud800""#, "}\n", "}\n", "\n", "\u{0}",
    ]

    /// Returns a random mix of whole lines and fragments.
    private static func text(_ random: inout SplitMix64) -> String {
        let lines = (Self.append("1") + Self.append("2", by: 2, "fail") + Self.read("[1]") + Self.read("[2, 1]", by: 4))
            .split(separator: "\n").map { "\($0)\n" }
        return (0..<random.next(in: 1..<12)).map { _ in
            random.chance(percent: 90)
                ? lines[random.next(in: 0..<lines.count)]
                : (0..<random.next(in: 1..<8)).map { _ in Self.pieces[random.next(in: 0..<Self.pieces.count)] }.joined()
        }
        .joined()
    }

    @Test func `any text is either checked or refused with a line number`() {
        var judgedCount = 0
        for seed in Seeds.first(7_000) {
            var random = SplitMix64(seed: seed)
            var history = HistoryFile()
            let lines = Self.text(&random).split(separator: "\n", omittingEmptySubsequences: false)
            var refused: Int?
            for (index, line) in lines.enumerated() where refused == nil {
                do {
                    try history.take(Array(line.utf8), number: index + 1)
                } catch {
                    refused = error.line
                    #expect(refused == index + 1, "seed \(seed)")
                }
            }
            guard refused == nil else { continue }
            judgedCount += 1
            let reply = history.reply(stepLimit: 1_000, isOrdered: true).json.text
            #expect(throws: Never.self, "seed \(seed)") { try JSONSerialization.jsonObject(with: Data(reply.utf8)) }
        }
        #expect(judgedCount > 350)
    }
}
