import APIClient
import ArgumentParser
import ClusterService
import ControlAPI
import DataCore
import Environment
import Foundation
import Platform
import Synchronization

/// `weir data export SPACE`.
struct ExportDataCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Print a map or a queue as lines of JSON, as it is at one moment.",
        discussion: """
            An entry of a map is {"key": "ann", "value": {"age": 30}}, an item of a queue {"value": 5}. \
            "milliseconds" is how long it stays, or until when it waits. JSON has fewer kinds of values: \
            keywords and symbols become strings, as do keys inside values, sets lists, and NaN null. \
            'weir data save' keeps everything as it is.

              weir data export map:users > users.jsonl
            """
    )

    @Argument(help: "A map or a queue, such as map:users.")
    var space: String

    @OptionGroup var address: ServerAddress

    func validate() throws { try DataSpace.checkIsPlain(self.space) }

    func perform(_ console: Console) -> CommandStatus {
        let lines = Mutex((rest: [UInt8](), problem: String?.none, end: Int?.none, count: 0))
        let path = "/v1/snapshot?space=\(URLText.encoded(self.space))"
        let problem = DataSpace.receive(path, from: self.address) { bytes in
            lines.withLock { state in
                var parts = (state.rest + bytes).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
                // Keep the incomplete last line for the next chunk.
                state.rest = parts.popLast().map(Array.init) ?? []
                for line in parts.map(Array.init) {
                    do {
                        if let text = try PlainEntry.line(ofSnapshot: line) {
                            console.write(line: Array(text.utf8))
                            state.count += 1
                        }
                    } catch { state.problem = "\(error)" }
                    state.end = SnapshotEnd.count(in: line)
                }
            }
        }
        if let problem {
            console.note("error: \(problem.message)")
            return problem.status
        }
        let (reason, end, count) = lines.withLock { ($0.problem, $0.end, $0.count) }
        guard reason == nil, let end else {
            console.note("error: can't export '\(self.space)': \(reason ?? "the node stopped in between; try again")")
            return .failed
        }
        if count == 0, end == 0 {
            console.note("note: there is nothing in \(self.space); 'weir data' lists what there is")
        }
        return .done
    }
}

/// `weir data save FILE`.
struct SaveDataCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "save",
        abstract: "Save everything that programs keep, as it is at one moment, while the cluster works on.",
        discussion: """
            The file has maps, queues, locks, and actors with their states and messages. It is there when it is \
            complete, and only you may read it.

              weir data save backup-1.jsonl
            """
    )

    @Argument(help: "Where it is written.", transform: OptionValue.path)
    var file: String

    @OptionGroup var address: ServerAddress

    func perform(_ console: Console) -> CommandStatus {
        do {
            let file = try SnapshotFile(self.file)
            defer { file.discard() }
            if let problem = DataSpace.receive("/v1/snapshot", from: self.address, file.take) {
                console.note("error: \(problem.message)")
                return problem.status
            }
            guard let count = try file.finish() else {
                console.note("error: can't save the data: the node stopped in between; try again")
                return .failed
            }
            console.note("saved \(count) rows and items")
            return .done
        } catch {
            console.note("error: \(error)")
            return .failed
        }
    }
}

/// Operations on spaces that several data commands share.
enum DataSpace {
    /// The timeout for a transfer, which is long because snapshots can be large.
    private static let seconds: Int64 = 86_400

    static func checkIsPlain(_ space: String) throws {
        guard KeySpace.map.contains(space) || KeySpace.queue.contains(space) else {
            throw ValidationError(
                "only maps and queues have lines, such as map:users; 'weir data save' saves everything"
            )
        }
    }

    /// Streams a response body to `take`.
    ///
    /// Returns the problem, or nil on success.
    static func receive(
        _ path: String,
        from address: ServerAddress,
        _ take: @escaping ControlClient.Receiver
    ) -> ServerProblem? {
        do {
            let answer = try address.client().send(.get, path, seconds: self.seconds, to: take)
            return answer.status == 200 ? nil : ServerProblem(answer)
        } catch let error as ClusterError {
            return ServerProblem(status: .undecided, message: "\(error)", isPassing: true)
        } catch {
            return ServerProblem(status: .refused, message: "\(error)")
        }
    }
}
