import ArgumentParser
import CoreTypes
import JobPlan
import Platform
import Storage
import WireFormat

/// `weir checkpoint`, which examines the checkpoints of a stream.
struct CheckpointCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "checkpoint",
        abstract: "Examine the checkpoints in a stream's state directory.",
        subcommands: [InspectCheckpointCommand.self, ListCheckpointsCommand.self]
    )
}

/// `weir checkpoint list DIR`.
struct ListCheckpointsCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the checkpoints of a stream, oldest first."
    )

    @Argument(help: "The stream's state directory: the --state directory followed by the stream's name.")
    var directory: String

    @Flag(help: "Print one JSON object per line.")
    var json = false

    func perform(_ console: Console) -> CommandStatus {
        let store = DiskCheckpointStore(disk: LocalDisk(), directory: self.directory)
        do {
            let numbers = try store.list().numbers
            if numbers.isEmpty { console.note("there is no checkpoint in '\(self.directory)'") }
            for number in numbers {
                do {
                    let report = CheckpointReport(try store.manifest(number))
                    console.write(self.json ? report.json.text : report.line)
                } catch {
                    console.write(self.json ? Self.damage(number, error).text : "\(number)  damaged: \(error)")
                }
            }
            return .done
        } catch {
            console.note("error: \(error)")
            return .failed
        }
    }

    private static func damage(_ number: Int64, _ error: CheckpointError) -> JSONValue {
        .object([.init("number", .integer(number)), .init("problem", .string("\(error)"))])
    }
}

/// `weir checkpoint inspect DIR [N]`.
struct InspectCheckpointCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect",
        abstract: "Show the contents of a checkpoint: operators, keys, sizes and source positions.",
        discussion: """
            Reads every blob of the checkpoint, to detect corruption.

              weir checkpoint inspect state/clickstream
              weir checkpoint inspect state/clickstream 12
            """
    )

    @Argument(help: "The stream's state directory: the --state directory followed by the stream's name.")
    var directory: String

    @Argument(help: "The number of the checkpoint. The default is the latest.")
    var number: Int64?

    @Flag(help: "Print one JSON object.")
    var json = false

    func perform(_ console: Console) -> CommandStatus {
        let store = DiskCheckpointStore(disk: LocalDisk(), directory: self.directory)
        do {
            let numbers = try store.list().numbers
            guard let number = self.number ?? numbers.last, numbers.contains(number) else {
                let list = numbers.map(String.init).joined(separator: ", ")
                let found =
                    numbers.isEmpty ? "the directory has no checkpoints" : "the available checkpoints are \(list)"
                let wanted = self.number.map { "checkpoint \($0)" } ?? "a checkpoint"
                console.note("error: cannot find \(wanted) in '\(self.directory)': \(found)")
                return .failed
            }
            let manifest = try store.manifest(number)
            let report = CheckpointReport(manifest)
            console.write(self.json ? report.json.text : report.text)
            try store.verify(manifest)
            return .done
        } catch {
            console.note("error: \(error)")
            return .failed
        }
    }
}
