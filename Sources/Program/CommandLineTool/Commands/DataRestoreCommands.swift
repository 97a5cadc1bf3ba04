import APIClient
import ArgumentParser
import BackupStorage
import CatalogCore
import ClusterService
import ControlAPI
import Environment
import Foundation
import ObjectStorage
import Platform

/// The command `weir data import SPACE FILE`, which adds JSON lines to a map or a queue.
struct ImportDataCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Add JSON lines to a map or a queue, in the format of weir data export.",
        discussion: """
            Existing entries with the same keys are replaced.

              weir data import map:users users.jsonl
            """
    )

    @Argument(help: "A map or a queue, such as map:users.")
    var space: String

    @Argument(help: "The file to import. '-' reads standard input.")
    var file: String

    @OptionGroup var address: ServerAddress

    func validate() throws { try DataSpace.checkIsPlain(self.space) }

    func perform(_ console: Console) -> CommandStatus {
        var sender = SnapshotSender(self.address)
        var number = 0
        do {
            var lines = try LineFile(self.file, lineLimit: SnapshotSender.lineLimit)
            while let line = try lines.next() {
                number += 1
                guard line.contains(where: { $0 != UInt8(ascii: " ") && $0 != UInt8(ascii: "\r") }) else { continue }
                try sender.add(Array(PlainEntry.snapshotLine(of: line, in: self.space).utf8))
            }
            try sender.flush()
        } catch let error as PlainEntryError {
            console.note("error: cannot import line \(number) of '\(self.file)': \(error); \(sender.progress)")
            return .refused
        } catch {
            return sender.report(error, console)
        }
        console.note("imported \(sender.count == 1 ? "1 line" : "\(sender.count) lines")")
        return .done
    }
}

/// The command `weir data restore FILE`, which restores a backup that `weir data save` wrote.
struct RestoreDataCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore a backup from weir data save, into this cluster or another one.",
        discussion: """
            Start the programs afterwards. Their actors resume with the saved states and messages. If the \
            restore is interrupted, run it again with --replace.

              weir data restore backup-1.jsonl
            """
    )

    @Argument(help: "The backup file or s3:// object.", transform: OptionValue.fileOrObject)
    var file: String

    @Flag(help: "Before restoring, remove the cluster's existing copies of the spaces in the file.")
    var replace = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var address: ServerAddress

    func perform(_ console: Console) -> CommandStatus {
        guard ConnectorDefaults.accepts(self.bucket.values.keys.sorted(), console) else { return .refused }
        let restore = DataRestore(address: self.address, replace: self.replace, console: console)
        guard let url = ObjectURL(self.file) else { return restore.run(self.file, name: self.file) }
        return console.reporting { try restore.run(self.bucket.folder(url)) }
    }
}

/// The transfer of a snapshot into a cluster, which starts only if the snapshot is complete.
struct DataRestore {
    let address: ServerAddress
    let replace: Bool
    let console: Console

    private struct Head: Decodable { let spaces: [String] }

    func run(_ object: BackupFolder, checksum: UInt32? = nil) throws -> CommandStatus {
        try StagingDirectory().use { directory in
            try object.download(to: "\(directory)/data", checksum: checksum)
            return self.run("\(directory)/data", name: object.address)
        }
    }

    func run(_ path: String, name: String) -> CommandStatus {
        let console = self.console
        var sender = SnapshotSender(self.address)
        do {
            guard let spaces = try self.spaces(in: path) else {
                console.note("error: cannot restore '\(name)': it is not a complete backup from weir data save")
                return .refused
            }
            let server = ServerOptions(self.address)
            let sizes = try server.reply(.get, "/v1/data?all=true", as: DataSizesDocument.self).0.spaces
            // A catalog that has only secrets consists of its head row, which the restore resets.
            let known = Set(sizes.filter { $0.name != CatalogRows.space || $0.rows > 1 }.map(\.name))
            for space in spaces where known.contains(space) {
                guard self.replace else {
                    console.note(
                        "error: cannot restore '\(name)': \(space) already exists in the cluster; use --replace "
                            + "to replace the spaces that the file contains"
                    )
                    return .refused
                }
                _ = try server.reply(.delete, "/v1/data/\(URLText.encoded(space))", as: RemovalDocument.self)
            }
            var lines = try LineFile(path, lineLimit: SnapshotSender.lineLimit)
            while let line = try lines.next() { try sender.add(line) }
            try sender.flush()
        } catch {
            return sender.report(error, console)
        }
        // The first and last lines are not entries.
        console.note("restored \(sender.count - 2) rows and items")
        return .done
    }

    /// Returns the names of the key spaces in the backup file, or nil if the file is incomplete.
    private func spaces(in path: String) throws(EnvironmentError) -> [String]? {
        var lines = try LineFile(path, lineLimit: SnapshotSender.lineLimit)
        guard let first = try lines.next(), let head = try? JSONDecoder().decode(Head.self, from: Data(first)) else {
            return nil
        }
        var (count, last) = (0, first)
        while let line = try lines.next() {
            count += 1
            last = line
        }
        return SnapshotEnd.count(in: last) == count - 1 ? head.spaces : nil
    }
}

/// An uploader that sends the lines of a snapshot to a cluster in batches.
///
/// Each batch is applied exactly once.
struct SnapshotSender {
    /// The maximum line length in bytes, which is enough for a base64-encoded key and value.
    static let lineLimit = 2 << 20
    private static let partBytes = 4 << 20
    private static let partLines = 1_000

    /// The maximum number of attempts to send one batch.
    private static let attemptLimit = 20
    private static let pauseMilliseconds: Int64 = 500

    private let options: ServerOptions
    private let name = (0..<2).map { _ in String(SystemEntropy().next(), radix: 36) }.joined(separator: "-")
    private var part: [UInt8] = []
    private var partCount = 0

    /// The number of lines that have been committed.
    private(set) var count = 0

    init(_ address: ServerAddress) { self.options = ServerOptions(address) }

    var progress: String { self.count == 0 ? "no lines were written" : "\(self.count) lines were already written" }

    mutating func add(_ line: [UInt8]) throws(ServerProblem) {
        if self.part.count + line.count > Self.partBytes || self.partCount == Self.partLines { try self.flush() }
        self.part += line + [UInt8(ascii: "\n")]
        self.partCount += 1
    }

    mutating func flush() throws(ServerProblem) {
        guard self.partCount > 0 else { return }
        let headers = [(name: "Idempotency-Key", value: "\(self.name)-\(self.count)")]
        for attempt in 1...Self.attemptLimit {
            do throws(ServerProblem) {
                _ = try self.options.reply(
                    .post,
                    "/v1/snapshot",
                    body: self.part,
                    headers: headers,
                    as: VersionDocument.self
                )
                break
            } catch {
                guard error.isPassing, attempt < Self.attemptLimit else { throw error }
                Wakeup().wait(milliseconds: Self.pauseMilliseconds)
            }
        }
        self.count += self.partCount
        (self.part, self.partCount) = ([], 0)
    }

    /// Reports the error that interrupted the upload, and how many lines were written.
    func report(_ error: any Error, _ console: Console) -> CommandStatus {
        let problem = error as? ServerProblem
        console.note("error: \(problem?.message ?? "\(error)"); \(self.progress)")
        return problem?.status ?? .failed
    }
}
