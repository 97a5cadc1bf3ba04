import ArgumentParser
import Environment
import JobPlan
import Platform
import WireFormat

/// `weir history FILE`, which checks the consistency of the operations that clients of a replicated store observed.
struct HistoryCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Say whether a recorded history is linearizable, or strictly serializable.",
        discussion: """
            Reads JSON lines in the order in which things happened, two for each operation: when \
            a client asked, and when it was answered.

              {"process": 1, "type": "invoke", "f": "write", "key": "x", "value": 5}
              {"process": 1, "type": "ok", "f": "write", "key": "x", "value": 5}

            "type" is "invoke", "ok", "fail" (it certainly had no effect) or "info" (nobody \
            knows; the same is true if there is no second line). "f" says what the history is \
            about:

              "read", "write", "cas"  Registers. A read's value is what it saw, that of "cas" is \
            [expected, new]; null is a key that was never written.
              "txn"  Transactions over lists. The value is a list of ["append", KEY, VALUE] and \
            ["read", KEY, LIST]. Each value is appended to a key at most once.
              "enqueue", "dequeue"  Queues. Each value is enqueued at most once; null is an \
            empty queue.

            Exit codes: 0 nothing contradicts what a single copy would answer, 1 something does, \
            with the fewest operations found that show it, 2 the file can't be read, 3 unknown, \
            as the search of a register was given up after --steps.

              weir history history.jsonl
              weir history - --json < history.jsonl
            """
    )

    @Argument(help: "The history; '-' reads it from standard input.")
    var file: String

    @Option(help: ArgumentHelp("Steps of the search of one register.", valueName: "n"))
    var steps = 20_000_000

    @Flag(help: "Let values of a queue overtake each other.")
    var unordered = false

    @Flag(help: "Print one object.")
    var json = false

    func validate() throws {
        guard self.steps > 0 else { throw ValidationError("--steps must be at least 1") }
    }

    func perform(_ console: Console) -> CommandStatus {
        var history = HistoryFile()
        do {
            var lines = try LineFile(self.file, lineLimit: HistoryFile.lineLimit)
            var number = 0
            while let line = try lines.next() {
                number += 1
                try history.take(line, number: number)
            }
        } catch let error as HistoryFileError {
            console.note("error: can't read the history '\(self.file)': \(error)")
            return .refused
        } catch {
            console.note("error: \(error)")
            return .refused
        }
        if history.skippedCount > 0 {
            let lines = HistoryAnswer.count(history.skippedCount, "line")
            console.note("note: \(lines) left out, whose \"f\" \(history.form.functions)")
        }
        let answer = history.answer(stepLimit: self.steps, isOrdered: !self.unordered)
        console.write(text: self.json ? answer.json.text : answer.text)
        return answer.status
    }
}
