import APIClient
import ArgumentParser
import BackupStorage
import ClusterService
import ControlAPI
import DataCore
import Environment
import Foundation
import Locks
import ObjectStorage
import Platform

/// The command `weir data export SPACE`, which prints a map or a queue as JSON lines.
struct ExportDataCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Print a consistent snapshot of a map or a queue as JSON lines.",
        discussion: """
            A map entry is printed as {"key": "ann", "value": {"age": 30}}, and a queue item as {"value": 5}. \
            The member "milliseconds" is the time to live or the delay. JSON has fewer types than FluentAI: \
            keywords, symbols and keys inside values become strings, sets become lists, and NaN becomes null. \
            Use 'weir data save' for a lossless copy.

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
            console.note(
                "error: cannot export '\(self.space)': \(reason ?? "the node stopped during the transfer; try again")"
            )
            return .failed
        }
        if count == 0, end == 0 {
            console.note("note: \(self.space) is empty or does not exist; 'weir data' lists the existing spaces")
        }
        return .done
    }
}

/// The command `weir data save FILE`, which writes a backup of all program data.
struct SaveDataCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "save",
        abstract: "Save a snapshot of all program data while the cluster keeps running.",
        discussion: """
            The file contains maps, queues, locks, counters, sets, Raft groups, the SQL catalog, and actors with \
            their states and messages. It appears only when it is complete, and is readable only by you.

              weir data save backup-1.jsonl
            """
    )

    @Argument(help: "The file or s3:// object to write.", transform: OptionValue.fileOrObject)
    var file: String

    @Flag(help: "Omit the SQL catalog, which only a token with the role admin can read.")
    var withoutCatalog = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var address: ServerAddress

    func perform(_ console: Console) -> CommandStatus {
        guard ConnectorDefaults.accepts(self.bucket.values.keys.sorted(), console) else { return .refused }
        return console.reporting {
            let uploaded = try ObjectURL(self.file).map { try self.upload(to: $0) }
            let count = try uploaded ?? self.save(to: self.file)
            console.note("saved \(count) rows and items")
            return .done
        }
    }

    /// Stages the snapshot in a file, so that a slow bucket does not make the node retain it.
    private func upload(to url: ObjectURL) throws -> Int {
        let object = try self.bucket.folder(url)
        return try StagingDirectory().use { directory in
            let count = try self.save(to: "\(directory)/data")
            try object.upload(file: "\(directory)/data")
            return count
        }
    }

    private func save(to path: String) throws -> Int {
        let file = try SnapshotFile(path)
        defer { file.discard() }
        let route = "/v1/snapshot" + (self.withoutCatalog ? "?catalog=false" : "")
        if let problem = DataSpace.receive(route, from: self.address, file.take) { throw problem }
        guard let count = try file.finish() else {
            throw BackupError(
                "cannot save the data: \(file.failure ?? "the node stopped during the transfer; try again")"
            )
        }
        return count
    }
}

/// Helpers that the `weir data` subcommands share to validate and download key spaces (maps, queues and so on).
enum DataSpace {
    /// The timeout for a transfer, which is long because snapshots can be large.
    private static let seconds: Int64 = 86_400

    static func checkIsPlain(_ space: String) throws {
        guard KeySpace.map.contains(space) || KeySpace.queue.contains(space) else {
            throw ValidationError(
                "only maps and queues, such as map:users, can be exported or imported; 'weir data save' saves "
                    + "everything"
            )
        }
    }

    /// Sends a GET request and streams the response body to `take`.
    ///
    /// Returns the error, or nil on success.
    static func receive(
        _ path: String,
        from address: ServerAddress,
        _ take: @escaping ControlClient.Receiver
    ) -> ServerProblem? {
        do {
            let reply = try address.client().send(.get, path, seconds: self.seconds, to: take)
            return reply.status == 200 ? nil : ServerProblem(reply)
        } catch let error as ClusterError {
            return ServerProblem(status: .undecided, message: "\(error)", isPassing: true)
        } catch {
            return ServerProblem(status: .refused, message: "\(error)")
        }
    }
}
