import ArgumentParser
import ConnectorKit
import CoreTypes
import PostgresConnector
import WireFormat

/// `weir postgres`, which manages what streams keep in a PostgreSQL database.
struct PostgresCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "postgres",
        abstract: "Manage the replication slots that streams keep in PostgreSQL.",
        subcommands: [PostgresSlotsCommand.self]
    )
}

/// `weir postgres slots URL`.
struct PostgresSlotsCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "slots",
        abstract: "List Weir's replication slots with the log that they retain, or drop one.",
        discussion: """
            A slot outlasts its job, so that the job can resume. Drop it when the job is no longer needed.

              weir postgres slots postgresql://weir@db/shop -D postgres.password@password.txt
              weir postgres slots postgresql://weir@db/shop --drop weir_job_totals_3k9x2
            """
    )

    @Argument(help: "The URL of the database. The default is the parameter postgres.url.")
    var url: String?

    @Option(
        name: .customShort("D", allowingJoined: true),
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp("The parameter postgres.url, postgres.user or postgres.password.", valueName: "name=value"),
        transform: ParameterDefinition.parse
    )
    var parameters: [ParameterDefinition] = []

    @Option(help: ArgumentHelp("Drop this slot and its publication. Its job can no longer resume.", valueName: "slot"))
    var drop: String?

    @Flag(help: "Include the database's other logical replication slots.")
    var all = false

    @Flag(help: "Print one JSON object per line.")
    var json = false

    func perform(_ console: Console) -> CommandStatus {
        guard ConnectorDefaults.accepts(self.parameters.map(\.name), console) else { return .refused }
        let defaults = ConnectorDefaults.values(Dictionary(self.parameters.map { ($0.name, $0.value) }) { $1 })
        guard self.url != nil || defaults["postgres.url"] != nil else {
            console.note(
                "error: the database is missing; give its URL, as in weir postgres slots postgresql://weir@db/shop"
            )
            return .refused
        }
        do {
            let slots = try ReplicationSlots(url: self.url, defaults: defaults, includesOthers: self.all)
            if let drop {
                try slots.drop(drop)
                console.note("dropped the replication slot \(drop)")
            } else {
                self.show(try slots.list(), console)
            }
            return .done
        } catch {
            console.note("error: \(error)")
            return .failed
        }
    }

    private func show(_ slots: [ReplicationSlots.Slot], _ console: Console) {
        guard !slots.isEmpty else {
            return console.note("the database has no replication slot\(self.all ? "" : " of Weir")")
        }
        guard self.json else {
            let rows = slots.map {
                [
                    $0.name, $0.state, $0.retainedBytes.map { Quantity.bytes($0) } ?? "-", $0.confirmedPosition,
                    $0.tables,
                ]
            }
            return console.write(text: TextTable.text([["SLOT", "STATE", "RETAINED", "CONFIRMED", "TABLES"]] + rows))
        }
        for slot in slots {
            let members: [JSONValue.Member] = [
                .init("name", .string(slot.name)), .init("state", .string(slot.state)),
                .init("retainedBytes", slot.retainedBytes.map { .integer($0) } ?? .null),
                .init("confirmedPosition", .string(slot.confirmedPosition)), .init("tables", .string(slot.tables)),
            ]
            console.write(JSONValue.object(members).text)
        }
    }
}
