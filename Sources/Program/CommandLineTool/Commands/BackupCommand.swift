import APIClient
import ArgumentParser
import BackupCore
import BackupStorage
import CoreTypes
import Foundation
import JobsCore
import ObjectStorage
import Platform

/// `weir backup`, which manages the backups of whole clusters.
struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Create, list and restore the backups of a cluster in a bucket.",
        discussion: """
            Nodes that run with --backup-to save their programs, streams and data on a schedule. After the loss \
            of a cluster, start new nodes and run:

              weir backup restore s3://bucket/backups
            """,
        subcommands: [
            CreateBackupCommand.self, ListBackupsCommand.self, BackupProgramCommand.self, RestoreBackupCommand.self,
        ]
    )
}

/// A complete backup in a bucket.
struct StoredBackup {
    let folder: BackupFolder

    /// The name of the folder of the cluster that wrote the backup, or nil if the user named the backup itself.
    let series: String?
    let manifest: BackupManifest

    private init?(_ folder: BackupFolder, series: String?, _ console: Console) throws {
        let object = folder[BackupSeries.manifestName]
        guard let bytes = try object.read(bytesLimit: BackupManifest.bytesLimit) else { return nil }
        guard let manifest = BackupManifest(parsing: bytes) else {
            console.note("warning: '\(object.url)' is ignored: it is damaged, or a later version of Weir wrote it")
            return nil
        }
        (self.folder, self.series, self.manifest) = (folder, series, manifest)
    }

    /// Returns up to `limit` backups of each cluster, newest last.
    ///
    /// `root` is a backup, the folder of one cluster, or the location of `--backup-to`.
    static func find(in root: BackupFolder, limit: Int = .max, _ console: Console) throws -> [StoredBackup] {
        if let backup = try StoredBackup(root, series: nil, console) { return [backup] }
        let number = { (folder: BackupFolder) in BackupSeries.number(in: folder.name + "/") ?? 0 }
        let all = try ([root] + root.folders().filter { number($0) == 0 }).map { series in
            var found: [StoredBackup] = []
            for folder in try series.folders().sorted(by: { number($0) > number($1) })
            where number(folder) > 0 && found.count < limit {
                if let backup = try StoredBackup(folder, series: series.name, console) { found.append(backup) }
            }
            return found
        }
        let sorted = all.filter { !$0.isEmpty }.sorted { $0[0].manifest.createdAt < $1[0].manifest.createdAt }
        guard !sorted.isEmpty else { throw BackupError("there is no complete backup in '\(root.url)'") }
        return sorted.flatMap { $0.reversed() }
    }

    var time: String { Timestamp.text(self.manifest.createdAt / 1_000 * 1_000) }

    func job(_ id: String) throws -> BackupManifest.Job {
        guard let job = self.manifest.jobs.first(where: { $0.id == id }) else {
            throw BackupError("'\(self.folder.url)' has no job '\(id)'; 'weir backup list' shows its jobs")
        }
        return job
    }
}

extension Console {
    /// Runs a command's body, and reports the error that it throws.
    func reporting(_ body: () throws -> CommandStatus) -> CommandStatus {
        do { return try body() } catch {
            self.note("error: \(error)")
            return (error as? ServerProblem)?.status ?? .failed
        }
    }
}

/// `weir backup create`, which takes a backup ahead of the schedule.
struct CreateBackupCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "create",
        abstract: "Take a backup now, wait until it is complete, and print its URL."
    )

    @OptionGroup var address: ServerAddress

    private static let pollMilliseconds: Int64 = 200

    /// The number of polls, about a day's worth, after which the command stops waiting.
    private static let pollLimit = 432_000

    func perform(_ console: Console) -> CommandStatus {
        console.reporting {
            let server = ServerOptions(self.address)
            let before = try server.reply(.post, "/v1/backups", as: BackupsDocument.self).0.status?.attempt ?? 0
            for _ in 0..<Self.pollLimit {
                Wakeup().wait(milliseconds: Self.pollMilliseconds)
                let status = try server.reply(.get, "/v1/backups", as: BackupsDocument.self).0.status
                guard let status, status.endedAttempt > before else { continue }
                if let problem = status.problem { throw BackupError("the backup failed: \(problem)") }
                if let url = status.newest { console.write(url) } else { console.note("there is nothing to back up") }
                return .done
            }
            throw ServerProblem(status: .undecided, message: "the backup has not ended after a day")
        }
    }
}

/// `weir backup list URL`, which needs no cluster.
struct ListBackupsCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the complete backups in a bucket, newest last, and the jobs of the newest."
    )

    @Argument(help: "The location of the backups, or one backup.", transform: OptionValue.bucket)
    var url: ObjectURL

    @Flag(help: "Print the URL and the manifest of each backup as JSON.")
    var json = false

    @OptionGroup var bucket: BucketOptions

    private struct Entry: Encodable {
        let url: String
        let manifest: BackupManifest
    }

    func perform(_ console: Console) -> CommandStatus {
        guard ConnectorDefaults.accepts(self.bucket.values.keys.sorted(), console) else { return .refused }
        return console.reporting {
            let backups = try StoredBackup.find(in: try self.bucket.folder(self.url), console)
            guard !self.json else {
                let entries = backups.map { Entry(url: $0.folder.url.text, manifest: $0.manifest) }
                console.write(line: Array(try JSONEncoder().encode(entries)))
                return .done
            }
            let rows = backups.map {
                [$0.folder.url.text, $0.time, "\($0.manifest.jobs.count)", "\($0.manifest.spaceCount)"]
            }
            console.write(text: TextTable.text([["BACKUP", "TIME", "JOBS", "SPACES"]] + rows))
            let jobs = (backups.last?.manifest.jobs ?? []).map { job in
                let secrets: [String] = job.secrets.map { "-D \($0)" } + job.storedSecrets.map { "CREATE SECRET \($0)" }
                let needs =
                    secrets + (job.isMasked ? ["--program"] : [])
                    + (job.readsChanges ? ["--without-state"] : [])
                let cells = [job.id, job.submission.name ?? "", job.isRunning ? "running" : "stopped"]
                return (cells + [job.streams, needs].map { $0.joined(separator: ", ") }).map { PlainText.line($0) }
            }
            let head = ["JOB", "PROGRAM", "STATE", "STREAMS", "NEEDS"]
            if !jobs.isEmpty { console.write(text: "\n" + TextTable.text([head] + jobs)) }
            return .done
        }
    }
}

/// `weir backup program URL JOB`, which prints a stored program.
struct BackupProgramCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "program",
        abstract: "Print the program of a job in a backup, in which secrets are masked."
    )

    @Argument(help: "A backup, or the location of the backups for the newest.", transform: OptionValue.bucket)
    var url: ObjectURL

    @Argument(help: "The job, as listed by weir backup list.")
    var job: String

    @OptionGroup var bucket: BucketOptions

    func perform(_ console: Console) -> CommandStatus {
        guard ConnectorDefaults.accepts(self.bucket.values.keys.sorted(), console) else { return .refused }
        return console.reporting {
            let backup = try StoredBackup.find(in: try self.bucket.folder(self.url), limit: 1, console).last
            console.write(text: try backup?.job(self.job).submission.source ?? "")
            return .done
        }
    }
}
