import APIClient
import ArgumentParser
import ControlAPI
import Platform

/// `weir logs ID`, which prints the logs of a job.
struct LogsCommand: JobArgumentCommand {
    static let configuration = CommandConfiguration(
        commandName: "logs",
        abstract: "Print the recent logs of a job.",
        discussion: """
            The logs contain what the program and its actors print, and the standard output and standard \
            error of its worker processes. Each node keeps up to 256 KiB since it was started. The nodes' own \
            logs contain the complete output of the workers.

              weir logs job-12 --follow
            """
    )

    @Argument(help: ArgumentHelp(ServerOptions.jobHelp), completion: JobCompletion.kind)
    var id: String

    @Flag(name: .shortAndLong, help: "Keep printing new output until the job has ended.")
    var follow = false

    @OptionGroup var options: ServerOptions

    private static let pauseMilliseconds: Int64 = 1_000

    func validate() throws {
        guard !self.follow || !self.options.json else {
            throw ValidationError("--follow cannot be used with --json, because it prints plain text as it arrives")
        }
    }

    func perform(_ console: Console) -> CommandStatus {
        guard !self.follow else { return self.followLogs(console) }
        switch self.options.ask(.get, "/v1/jobs/\(self.id)/logs", as: LogsDocument.self, console) {
        case .failure(let problem): return problem.status
        case .success(let reply):
            guard !self.options.json else { return .done }
            for log in reply.logs {
                if reply.logs.count > 1 { console.write("==> node \(log.node) <==") }
                console.write(text: PlainText.lines(log.text))
            }
            return .done
        }
    }

    private func followLogs(_ console: Console) -> CommandStatus {
        let wakeup = Wakeup()
        var texts: [UInt32: FollowedText] = [:]
        var shownNode: UInt32?
        var isAway = false
        while console.outputFailure == nil {
            do {
                // Read the state first, so that the logs read afterwards are complete if the job has ended.
                let hasEnded = try self.options.reply(.get, "/v1/jobs/\(self.id)", as: JobDocument.self).0.hasEnded
                let logs = try self.options.reply(.get, "/v1/jobs/\(self.id)/logs", as: LogsDocument.self).0.logs
                isAway = false
                for log in logs {
                    let newText = texts[log.node, default: FollowedText()].newText(in: log.text)
                    guard !newText.isEmpty else { continue }
                    if texts.count > 1, log.node != shownNode { console.write("==> node \(log.node) <==") }
                    shownNode = log.node
                    console.write(text: PlainText.lines(newText))
                }
                console.flush()
                if hasEnded { return .done }
            } catch {
                if !error.isPassing || !isAway { console.note("error: \(error.message)") }
                guard error.isPassing else { return error.status }
                isAway = true
            }
            wakeup.wait(milliseconds: Self.pauseMilliseconds)
        }
        return .brokenPipe
    }
}
