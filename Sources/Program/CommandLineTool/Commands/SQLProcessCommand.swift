import ArgumentParser
import CoreTypes
import Platform
import SQLProcess

/// `weir sql-process`, which a node starts to serve SQL clients.
struct SQLProcessCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: SQLHost.commandName,
        _superCommandName: "weir",
        abstract: "Serve SQL clients for the node that started this process.",
        shouldDisplay: false
    )

    func perform(_ console: Console) -> CommandStatus {
        do {
            try SQLHost.run(NodeCommand.runtime) {
                console.note(PlainText.logEntry($0))
            }
        } catch {
            console.note("error: \(error); only a node can start this command")
            return .failed
        }
    }
}
