import APIClient
import ArgumentParser
import ControlAPI
import CoreTypes
import DataCore
import Foundation

/// `weir data`, which manages the data that programs store in a cluster.
struct StoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "data",
        abstract: "Show, copy and remove the maps, queues and actors that programs store in a cluster.",
        discussion: """
            Data is stored in spaces, such as map:users, queue:orders and actor:shop.fl. A space persists \
            after its program has ended.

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
        // Spaces whose names have no colon hold the internal state of jobs and clients.
        let own = self.spaces.filter { $0.name.contains(":") }
        guard !own.isEmpty else { return "no program has stored any data\n" }
        let rows = own.map { [$0.name, "\($0.rows)", "\($0.items)", Quantity.bytes(Int64($0.bytes))] }
        return TextTable.text([["SPACE", "ROWS", "ITEMS", "SIZE"]] + rows)
    }
}

/// The command `weir data list`, which lists the key spaces and their sizes.
struct ListSpacesCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the spaces with their sizes.",
        discussion: """
            Rows are map entries, actor states and held locks. Items are the contents of queues and mailboxes.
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

/// The command `weir data remove SPACE…`, which deletes all data in the given key spaces.
struct RemoveDataCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Permanently remove all data in the given spaces.",
        discussion: """
            Cancel the programs first, because a running program recreates its actors.

              weir data remove map:users queue:orders
              weir data remove --program shop.fl
            """
    )

    @Argument(help: "The spaces, as listed by weir data.")
    var spaces: [String] = []

    @Option(
        help: ArgumentHelp("Also remove the actors and dead letters of this program.", valueName: "name")
    )
    var program: String?

    @OptionGroup var address: ServerAddress

    func validate() throws {
        guard !self.spaces.isEmpty || self.program != nil else {
            throw ValidationError("specify the spaces to remove, as listed by weir data, or use --program")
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
                        "error: cannot remove the actors of '\(program)': it has none; 'weir data' lists all spaces"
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
