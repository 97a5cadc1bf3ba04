import ArgumentParser
import Environment
import JobPlan
import Platform
import WireFormat

/// The command `weir history FILE`, which checks a recorded history of client operations on a replicated store for
/// consistency.
struct HistoryCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Check whether a recorded history is linearizable or strictly serializable.",
        discussion: """
            Reads JSON lines in chronological order, two for each operation: one for the invocation and one \
            for the response.

              {"process": 1, "type": "invoke", "f": "write", "key": "x", "value": 5}
              {"process": 1, "type": "ok", "f": "write", "key": "x", "value": 5}

            "type" is "invoke", "ok", "fail" (the operation definitely had no effect) or "info" (the outcome \
            is unknown, as it is if the second line is missing). "f" determines the data model:

              "read", "write", "cas"  Registers. The value of a read is its result, and the value of "cas" \
            is [expected, new]. null denotes a key that was never written.
              "txn"  Transactions over lists. The value is a list of ["append", KEY, VALUE] and \
            ["read", KEY, LIST]. Each value is appended to a key at most once.
              "enqueue", "dequeue"  Queues. Each value is enqueued at most once. null denotes an \
            empty queue.

            Exits with 0 if the history is consistent with a single copy of the data, 1 if it is not (the \
            smallest counter-example found is shown), 2 if the file cannot be read, and 3 if the result is \
            unknown because the search for a register exceeded --steps.

              weir history history.jsonl
              weir history - --json < history.jsonl
            """
    )

    @Argument(help: "The history file. '-' reads standard input.")
    var file: String

    @Option(help: ArgumentHelp("The maximum number of search steps for one register.", valueName: "n"))
    var steps = 20_000_000

    @Flag(help: "Allow a queue to deliver values out of order.")
    var unordered = false

    @Flag(help: "Print one JSON object.")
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
            console.note("error: cannot read the history '\(self.file)': \(error)")
            return .refused
        } catch {
            console.note("error: \(error)")
            return .refused
        }
        if history.skippedCount > 0 {
            let lines = HistoryResult.count(history.skippedCount, "line")
            console.note("note: skipped \(lines) whose \"f\" \(history.form.functions)")
        }
        let reply = history.reply(stepLimit: self.steps, isOrdered: !self.unordered)
        console.write(text: self.json ? reply.json.text : reply.text)
        return reply.status
    }
}
