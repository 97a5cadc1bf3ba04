import APIClient
import ArgumentParser
import ControlAPI
import CoreTypes
import DataCore
import Foundation

/// `weir data`, which manages the data that programs store in a cluster.
struct ExactDataCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "data",
        abstract: "Show, copy and remove the maps, queues and actors that programs keep in a cluster.",
        discussion: """
            They lie in spaces, such as map:users, queue:orders and actor:shop.fl, which outlast their programs.

              weir data
              weir data export map:users > users.jsonl
              weir data save backup.jsonl
            """,
        subcommands: [
            ListSpacesCommand.self, ExportDataCommand.self, ImportDataCommand.self, SaveDataCommand.self,
            RestoreDataCommand.self, RemoveDataCommand.self,
        ],
        defaultSubcommand: ListSpacesCommand.self
    )
}

/// The table that `weir data list` prints.
extension DataSizesDocument {
    var table: String {
        // Spaces without a colon are internal state of jobs and clients.
        let own = self.spaces.filter { $0.name.contains(":") }
        guard !own.isEmpty else { return "no program keeps anything\n" }
        let rows = own.map { [$0.name, "\($0.rows)", "\($0.items)", Quantity.bytes(Int64($0.bytes))] }
        return TextTable.text([["SPACE", "ROWS", "ITEMS", "SIZE"]] + rows)
    }
}

/// `weir data list`.
struct ListSpacesCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the spaces with their sizes.",
        discussion: """
            Rows are entries of maps, states of actors and held locks; items are those of queues and mailboxes.
            """
    )

    @OptionGroup var watching: WatchOptions
    @OptionGroup var options: ServerOptions

    func perform(_ console: Console) -> CommandStatus {
        self.watching.show(console) {
            switch self.options.ask(.get, "/v1/data", as: DataSizesDocument.self, console) {
            case .failure(let problem): .init(problem)
            case .success(let sizes): .init(self.options.json ? nil : MarkedText(sizes.table))
            }
        }
    }
}

/// `weir data remove SPACE…`.
struct RemoveDataCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Remove all that spaces have, for good.",
        discussion: """
            Cancel the programs before: one that runs makes its actors anew.

              weir data remove map:users queue:orders
              weir data remove --program shop.fl
            """
    )

    @Argument(help: "Spaces, as weir data lists them.")
    var spaces: [String] = []

    @Option(
        help: ArgumentHelp("Also the actors of this program, and messages that they didn't take.", valueName: "name")
    )
    var program: String?

    @OptionGroup var address: ServerAddress

    func validate() throws {
        guard !self.spaces.isEmpty || self.program != nil else {
            throw ValidationError("name the spaces to remove, as weir data lists them, or a --program")
        }
    }

    func perform(_ console: Console) -> CommandStatus {
        let server = ServerOptions(self.address)
        var spaces = self.spaces
        if let program {
            switch server.ask(.get, "/v1/data", as: DataSizesDocument.self, console) {
            case .failure(let problem): return problem.status
            case .success(let sizes):
                let own = KeySpace.ofActors.map { $0.name(of: program) }
                let known = sizes.spaces.map(\.name).filter { own.contains($0) }
                guard !known.isEmpty else {
                    console.note(
                        "error: can't remove the actors of '\(program)': there are none; 'weir data' lists all"
                    )
                    return .refused
                }
                spaces += known
            }
        }
        for space in spaces {
            switch server.ask(.delete, "/v1/data/\(URLText.encoded(space))", as: RemovalDocument.self, console) {
            case .failure(let problem): return problem.status
            case .success(let removed): console.write("removed \(space): \(Quantity.bytes(removed.bytes))")
            }
        }
        return .done
    }
}

/// Percent-encoding of names for use in a URL path or query.
enum URLText {
    private static let plain = CharacterSet(
        charactersIn: "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~:"
    )

    static func encoded(_ text: String) -> String {
        text.addingPercentEncoding(withAllowedCharacters: self.plain) ?? text
    }
}
