import ArgumentParser
import Platform

/// The option that makes a command poll a node and refresh its output.
struct WatchOptions: ParsableArguments {
    @Flag(help: "Refresh the output every second until Ctrl-C is pressed.")
    var watch = false

    private static let pauseMilliseconds: Int64 = 1_000

    /// The result of one poll.
    struct Reply {
        /// The text to show, or nil if the result has already been printed as JSON or as an error.
        var text: MarkedText?
        var status: CommandStatus

        /// Whether the result is final, so that polling stops.
        var isLast = false

        init(_ text: MarkedText?, _ status: CommandStatus = .done, isLast: Bool = false) {
            self.text = text
            self.status = status
            self.isLast = isLast
        }

        /// Creates the result of a failed request.
        ///
        /// Polling continues unless the request was invalid, because the node may recover.
        init(_ problem: ServerProblem) { self.init(nil, problem.status, isLast: problem.status == .refused) }
    }

    /// Polls once and shows the output.
    ///
    /// With `--watch`, keeps polling until the result is final, and refreshes the output whenever it changes.
    func show(_ console: Console, _ ask: () -> Reply) -> CommandStatus {
        let wakeup = Wakeup()
        var shown: MarkedText?
        while true {
            let reply = ask()
            if let text = reply.text, text != shown {
                if self.watch { console.replace(text) } else { console.write(text) }
                shown = text
            }
            guard self.watch, !reply.isLast, console.outputFailure == nil else { return reply.status }
            console.flush()
            wakeup.wait(milliseconds: Self.pauseMilliseconds)
        }
    }
}
