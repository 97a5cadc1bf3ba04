import HTTPCalls
import JobExecution
import CoreTypes
import ArgumentParser
import ConnectorCatalog
import ConnectorKit
import ProgramRuntime

/// The options with which `weir run` starts an embedded Kafka broker for development.
struct DevelopmentOptions: ParsableArguments {
    @Flag(
        help: ArgumentHelp(
            "Start an in-memory development broker with at-least-once delivery for this run, and use it for "
                + "all topics."
        )
    )
    var devBroker = false

    @Option(
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp(
            "With --dev-broker, load the lines of a file into a topic before the program starts. Repeatable.",
            valueName: "topic=file"
        ),
        transform: TopicFill.parse
    )
    var fill: [TopicFill] = []

    @Flag(help: "With --dev-broker, allow changes to databases, buckets and web services.")
    var allowExternalWrites = false

    func validate() throws {
        guard self.devBroker || !self.allowExternalWrites else {
            throw ValidationError("--allow-external-writes requires --dev-broker")
        }
        guard self.devBroker || self.fill.isEmpty else {
            throw ValidationError("--fill requires --dev-broker: it cannot fill other brokers")
        }
    }

    /// The names of the options that were given, as written on the command line.
    var givenNames: [String] {
        (self.devBroker ? ["--dev-broker"] : []) + (self.fill.isEmpty ? [] : ["--fill"])
    }

    /// Starts the broker, loads the `--fill` files into its topics, and configures the run to use it.
    ///
    /// - Returns: A handle that keeps the broker running, or nil if no broker was requested.
    func start(_ options: inout RunOptions, _ console: Console) throws(ConnectorError) -> DevelopmentRun? {
        guard self.devBroker else { return nil }
        if options.streaming.resumes {
            let message =
                "cannot use --resume with --dev-broker: the broker starts empty, so the offsets in a checkpoint do not "
                + "apply to it"
            throw ConnectorError(.user, retry: .never, message)
        }
        if options.parameters["kafka.brokers"] != nil {
            let message = "cannot use both --dev-broker and -D kafka.brokers; remove one of them"
            throw ConnectorError(.user, retry: .never, message)
        }
        if !self.allowExternalWrites { TrialRun.begin(with: "--dev-broker") }
        let run = try DevelopmentRun(topics: self.fill.map(\.topic))
        console.note("started an in-memory development broker (at-least-once delivery): \(run.brokers)")
        for fill in self.fill {
            let count = try fill.perform(run)
            console.note("  \(fill.topic): \(Quantity.exact(count)) records from '\(fill.path)'")
        }
        try run.load()
        options.parameters.merge(run.defaults) { given, _ in given }
        return run
    }
}

extension DevelopmentRun {
    private static let shownMessageLimit = 20
    private static let shownBytesLimit = 1_000

    /// Prints some of the messages that the run has written, which are lost with the broker.
    func showOutput(_ console: Console) {
        for topic in self.writtenTopics {
            guard let (count, messages) = try? self.sample(of: topic, limit: Self.shownMessageLimit) else { continue }
            let part = messages.count < count ? ", of which \(messages.count) follow" : ""
            console.note("topic \(topic) has \(Quantity.exact(Int64(count))) message\(count == 1 ? "" : "s")\(part)")
            for message in messages {
                let text = String(decoding: message.prefix(Self.shownBytesLimit), as: UTF8.self).replacing(
                    "\n",
                    with: "\\n"
                )
                console.note("  \(text)\(message.count > Self.shownBytesLimit ? "…" : "")")
            }
        }
    }
}
