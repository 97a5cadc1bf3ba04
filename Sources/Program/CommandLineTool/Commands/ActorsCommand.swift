import APIClient
import ArgumentParser
import ControlAPI
import Engine

/// `weir actors`, which lists the actor types of a cluster.
struct ActorsCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "actors",
        abstract: "List the actor types in a cluster, with their actor and message counts."
    )

    @OptionGroup var watching: WatchOptions
    @OptionGroup var options: ServerOptions

    struct Reply: Decodable {
        struct Count: Decodable {
            let program: String
            let type: String
            let actors: Int
            let letters: Int
            let deadLetters: Int
        }

        let types: [Count]

        var table: String {
            guard !self.types.isEmpty else { return "no program defines any actors\n" }
            let rows = self.types.map { [$0.program, $0.type, "\($0.actors)", "\($0.letters)", "\($0.deadLetters)"] }
            return TextTable.text([["PROGRAM", "TYPE", "ACTORS", "WAITING", "DEAD LETTERS"]] + rows)
        }
    }

    func perform(_ console: Console) -> CommandStatus {
        self.watching.show(console) {
            switch self.options.ask(.get, "/v1/actors", as: Reply.self, console) {
            case .failure(let problem): .init(problem)
            case .success(let reply): .init(self.options.json ? nil : MarkedText(reply.table))
            }
        }
    }
}

/// `weir actor TYPE [KEY]`, which shows one actor.
struct ActorCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "actor",
        abstract: "Show an actor's state, its oldest queued message and its newest dead letters.",
        discussion: """
            If the actor type has keys and no key is given, its actors are listed.

              weir actor counter
              weir actor cart ann --program shop.fl
              weir actor cart ann --send-again
            """
    )

    @Argument(help: "The name of the actor type.")
    var type: String

    @Argument(help: "The key of the actor, if the type has keys.")
    var key: String?

    @Option(help: ArgumentHelp("The name of the program. Required if several programs have actors.", valueName: "name"))
    var program: String?

    @Flag(help: "Redeliver the actor's dead letters first. Without a key, this applies to all actors of the type.")
    var sendAgain = false

    @OptionGroup var watching: WatchOptions
    @OptionGroup var options: ServerOptions

    func perform(_ console: Console) -> CommandStatus {
        if self.sendAgain {
            do throws(ServerProblem) {
                let count = try self.redeliverDeadLetters()
                console.note("redelivered \(count == 1 ? "1 message" : "\(count) messages")")
            } catch {
                console.note("error: \(error.message)")
                return error.status
            }
        }
        return self.watching.show(console) {
            do throws(ServerProblem) {
                let text = try self.reply()
                guard !self.options.json else {
                    console.write(text: text)
                    return .init(nil)
                }
                return .init(MarkedText(ActorReport.text(of: text)))
            } catch {
                console.note("error: \(error.message)")
                return .init(error)
            }
        }
    }

    /// Fetches the description of the actor, or of all actors of its type.
    private func reply() throws(ServerProblem) -> String {
        let server = ServerOptions(self.options.address)
        let place = "/v1/actors/\(URLText.encoded(self.type))"
        let program = self.program.map { "program=\(URLText.encoded($0))" } ?? ""
        do throws(ServerProblem) {
            let path = self.key.map { "\(place)/\(URLText.encoded($0))" } ?? place
            return try server.reply(.get, "\(path)?\(program)", as: AnyReply.self).text
        } catch {
            guard error.isMissing else { throw error }
            // Retry with the key parsed as JSON, since it may be a number. If there is no key, list the actors of the
            // type.
            let other =
                self.key.map { "\(place)/\(URLText.encoded($0))?key=json" }
                ?? "/v1/actors?type=\(URLText.encoded(self.type))"
            guard let reply = try? server.reply(.get, "\(other)&\(program)", as: AnyReply.self) else { throw error }
            let isKnown = reply.0.actors?.isEmpty == false || reply.0.longest?.isEmpty == false
            guard self.key != nil || isKnown else { throw error }
            return reply.text
        }
    }

    /// Redelivers the actor's dead letters and returns the number of redelivered messages.
    private func redeliverDeadLetters() throws(ServerProblem) -> Int {
        func send(_ key: String?) throws(ServerProblem) -> Int {
            let key = key.map { "key=\(URLText.encoded($0))" }
            let program = self.program.map { "program=\(URLText.encoded($0))" }
            let parts = ["type=\(URLText.encoded(self.type))", key, program].compactMap(\.self)
            let path = "/v1/dead-letters?\(parts.joined(separator: "&"))"
            return try ServerOptions(self.options.address).reply(.post, path, as: RedeliveryDocument.self).0.sent
        }
        guard let key = self.key else { return try send(nil) }
        let count = try send(ActorReport.quoted(key))
        // The key may be a number, so try it as JSON too. An error only means that it is not valid JSON.
        return count > 0 ? count : (try? send(key)) ?? 0
    }

    /// A partially decoded response, which is used only to check whether it lists any actors.
    private struct AnyReply: Decodable {
        struct Anything: Decodable { init(from decoder: any Decoder) {} }

        let actors: [Anything]?
        let longest: [Anything]?
    }
}
