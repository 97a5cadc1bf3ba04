import APIClient
import ArgumentParser
import BackupCore
import BackupStorage
import CatalogCore
import ConnectorCatalog
import CoreTypes
import FluentSyntax
import Foundation
import JobManagement
import JobPlan
import JobsCore
import ObjectStorage
import Platform
import ProgramRuntime

/// `weir backup restore URL`, which restores the data of a backup and starts its jobs.
struct RestoreBackupCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore the data of a backup into a new cluster, and resume its jobs.",
        discussion: """
            The streams take over the sinks of the lost cluster. A backup contains no secrets, so pass them with \
            -D name=value, or -D job-12:name=value for one job.

              weir backup restore s3://bucket/backups -D postgres.password@password.txt
            """
    )

    @Argument(
        help: "A backup, or the location of the backups for the newest that another cluster wrote.",
        transform: OptionValue.bucket
    )
    var url: ObjectURL

    @Option(help: ArgumentHelp("Start only this job, and restore no data. Repeatable.", valueName: "id"))
    var job: [String] = []

    @Option(help: ArgumentHelp("Run this file instead of a job's stored program. Repeatable.", valueName: "id=file"))
    var program: [String] = []

    @Option(help: ArgumentHelp("Start this job without its savepoint. Repeatable.", valueName: "id"))
    var withoutState: [String] = []

    @Flag(help: "Before restoring, remove the cluster's existing copies of the spaces in the backup.")
    var replace = false

    @Flag(help: "Let the programs' batch jobs replace their earlier output. Streams always keep theirs.")
    var overwrite = false

    @Flag(help: "Write again what the lost cluster wrote after the backup, instead of failing.")
    var allowDuplicates: Bool = false

    @OptionGroup var bucket: BucketOptions
    @OptionGroup var address: ServerAddress

    private var server: ServerOptions { ServerOptions(self.address) }

    func validate() throws {
        guard self.program.allSatisfy({ $0.contains("=") }) else { throw ValidationError("--program needs id=file") }
    }

    func perform(_ console: Console) -> CommandStatus {
        console.reporting {
            let own = try self.schedule()
            let backup = try self.choose(besides: own?.status?.series, console)
            for id in self.job + self.withoutState + self.program.map({ String($0.prefix { $0 != "=" }) }) {
                _ = try backup.job(id)
            }
            let nodesHaveAccess = own.flatMap { ObjectURL($0.location) }?.encloses(backup.folder.url) ?? false
            let jobs = try backup.manifest.jobs.filter { self.job.isEmpty ? $0.isRunning : self.job.contains($0.id) }
                .map { try self.completed($0, in: backup, nodesHaveAccess: nodesHaveAccess, console) }
            let problems = try self.problems(with: jobs, in: backup)
            for problem in problems { console.note("error: \(problem)") }
            guard problems.isEmpty else { return .refused }
            if self.job.isEmpty {
                let restore = DataRestore(address: self.address, replace: self.replace, console: console)
                let status = try restore.run(
                    backup.folder[BackupManifest.dataName],
                    checksum: backup.manifest.dataChecksum
                )
                guard status == .done else { return status }
                for job in backup.manifest.jobs where !job.isRunning {
                    console.note("note: \(job.id) had stopped and is not started; --job \(job.id) resumes it")
                }
            }
            for job in jobs where self.withoutState.contains(job.id) {
                console.note(
                    "warning: \(job.id) adds to its earlier output, so input that it reads again appears twice"
                )
            }
            if backup.manifest.spaceCount > 0,
                jobs.contains(where: { $0.lacksCalls == nil && !QueryFile.isSQL($0.submission.name ?? "") })
            {
                console.note("warning: this backup has no journals, so the programs repeat their top-level writes")
            }
            let failed = jobs.filter { job in console.reporting { try self.start(job, console) } != .done }
            guard !failed.isEmpty else { return .done }
            let options = failed.map { "--job \($0.id)" }.joined(separator: " ")
            console.note("help: to try again, run 'weir backup restore \(backup.folder.url) \(options)'")
            return .failed
        }
    }

    private func schedule() throws -> BackupsDocument? {
        do { return try self.server.reply(.get, "/v1/backups", as: BackupsDocument.self).0 } catch {
            guard error.isMissing else { throw error }
            return nil
        }
    }

    /// Returns the newest backup, other than those that the new cluster has already taken of itself.
    private func choose(besides series: String?, _ console: Console) throws -> StoredBackup {
        let found = try StoredBackup.find(in: try self.bucket.folder(self.url), limit: 1, console)
            .filter { $0.series == nil || $0.series != series }
        guard let backup = found.last else {
            throw BackupError("'\(self.url)' has only this cluster's own backups; specify the URL of one of them")
        }
        // A cluster that was lost during its own restore has a newer backup, which is incomplete.
        if let fuller = found.last(where: { backup.manifest.lacksPart(of: $0.manifest) }) {
            throw ServerProblem(
                status: .refused,
                message: "the newest backup, \(backup.folder.url), lacks jobs or data of another cluster's backup, "
                    + "\(fuller.folder.url); specify the URL of one of them"
            )
        }
        console.note("restoring \(backup.folder.url) of \(backup.time)")
        for other in found.dropLast() {
            console.note("note: another cluster wrote the older backup \(other.folder.url) of \(other.time)")
        }
        return backup
    }

    /// Adds the savepoint, the parameters and the program from the command line to a job's submission.
    private func completed(
        _ stored: BackupManifest.Job,
        in backup: StoredBackup,
        nodesHaveAccess: Bool,
        _ console: Console
    ) throws -> BackupManifest.Job {
        var (job, args) = (stored, stored.submission.args ?? [:])
        for (name, value) in self.bucket.values where !name.contains(":") {
            let isSetting = name.contains(".") && !(name.hasPrefix("s3.") && nodesHaveAccess)
            if isSetting || args[name] != nil || job.secrets.contains(name) { args[name] = value }
        }
        for (name, value) in self.bucket.values where name.hasPrefix("\(job.id):") {
            args[String(name.dropFirst(job.id.count + 1))] = value
        }
        for name in job.secrets { args[JobSubmission.secrecyParameter(of: name)] = "" }
        args[ConnectorCatalog.keptOutputParameter] = String(
            self.overwrite ? 0 : SystemWallClock().millisecondsSince1970
        )
        if self.allowDuplicates { args[RunOptions.duplicatesParameter] = RunOptions.duplicatesDeadline }
        job.submission.args = args
        if self.overwrite { job.submission.overwrite = true }
        if self.withoutState.contains(job.id) {
            (job.submission.from, job.submission.takeOver, job.submission.overwrite) = (nil, nil, self.overwrite)
            job.submission.fromStart = true
        } else if !job.streams.isEmpty {
            (job.submission.from, job.submission.takeOver) = (backup.folder[job.id].url.text, true)
        }
        guard let given = self.program.last(where: { $0.hasPrefix("\(job.id)=") }) else { return job }
        let path = String(given.dropFirst(job.id.count + 1))
        let isSQL = QueryFile.isSQL(job.submission.name ?? path)
        let checked = isSQL ? nil : CheckedFile.load(path, parameters: args, console: console)
        if job.submission.from != nil, let names = checked?.program.streamNames,
            let lost = job.streams.first(where: { !names.contains($0) })
        {
            let message = "'\(path)' has no stream \(lost), whose state would be lost; to accept that, add "
            throw ServerProblem(status: .refused, message: message + "--without-state \(job.id)")
        }
        let source = isSQL ? QueryFile.read(path, console: console) : checked?.source
        guard let source else { throw ServerProblem(status: .refused, message: "nothing was restored") }
        let text = String(decoding: source.bytes, as: UTF8.self)
        let isUnedited = text.split(separator: "\n") == job.submission.source.split(separator: "\n")
        (job.submission.source, job.isMasked) = (text, job.isMasked && isUnedited && text.contains("***"))
        (job.submission.job, job.submission.options) = (nil, nil)
        if self.allowDuplicates, !stored.isMasked { job.submission.calls = nil }
        return job
    }

    /// Returns everything that the operator must correct before the cluster is changed.
    private func problems(with jobs: [BackupManifest.Job], in backup: StoredBackup) throws -> [String] {
        let running = try self.server.reply(.get, "/v1/jobs", as: [JobDocument].self).0.filter { !$0.hasEnded }
        var problems = self.bucket.values.keys.sorted().filter { name in
            !name.hasPrefix("s3.") && !backup.manifest.jobs.contains { name.hasPrefix("\($0.id):") }
                && !jobs.contains { $0.submission.args?[name] != nil }
        }.map { "no job was submitted with the parameter \($0); to add it to a job, use -D JOB:name=value" }
        let secrets = jobs.allSatisfy(\.storedSecrets.isEmpty) ? [] : try self.existingSecrets()
        for job in jobs {
            let title = "\(job.id) (\(job.submission.name ?? ""))"
            problems += job.storedSecrets.filter { !secrets.contains($0) }.map {
                "\(title) needs a stored secret that backups do not contain; run CREATE SECRET \($0) AS '…' first"
            }
            problems += job.secrets.filter { job.submission.args?[$0] == nil }.map {
                "\(title) needs a secret that backups do not contain; add -D \(job.id):\($0)@FILE"
            }
            for stream in job.streams
            where try job.submission.from != nil && backup.folder[job.id][stream].newestSavepoint() == nil {
                problems.append("the savepoint of \(stream) in \(title) is missing; restore another backup")
            }
            if job.readsChanges, job.submission.from != nil {
                problems.append("\(title) reads the changes of a map, which are lost; add --without-state \(job.id)")
            }
            let isAccepted: Bool = self.allowDuplicates || self.overwrite || self.withoutState.contains(job.id)
            if job.hasCommittedBatch == true, job.submission.from == nil, !isAccepted {
                problems.append(
                    "\(title) has no savepoint, so its finished batch jobs would run again; add --overwrite if they "
                        + "replace their output, or --allow-duplicates"
                )
            }
            if job.lacksCalls == true, !self.allowDuplicates,
                !self.program.contains(where: { $0.hasPrefix("\(job.id)=") })
            {
                problems.append(
                    "\(title) has made more top-level calls than a backup records, and would repeat them; add "
                        + "--program \(job.id)=FILE with a program that omits them, or --allow-duplicates"
                )
            }
            if job.isMasked {
                problems.append(
                    "the program of \(title) contained secrets; print it with 'weir backup program "
                        + "\(backup.folder.url) \(job.id)', insert them, and add --program \(job.id)=FILE"
                )
            }
            if self.job.isEmpty, let other = running.first(where: { $0.program == job.submission.name }) {
                problems.append("\(title) is already running as \(other.id); cancel it, or select jobs with --job")
            }
        }
        return problems
    }

    private func existingSecrets() throws -> [String] {
        struct Listing: Decodable { let rows: [[String: String]] }
        let listing = try self.server.reply(.post, "/v1/sql", body: Array("SHOW SECRETS".utf8), as: Listing.self).0
        return listing.rows.flatMap(\.values)
    }

    private func start(_ job: BackupManifest.Job, _ console: Console) throws -> CommandStatus {
        let body = Array(try JSONEncoder().encode(job.submission))
        let started = try self.server.reply(.post, "/v1/jobs", body: body, as: JobDocument.self).0
        for remark in started.remarks ?? [] { console.note("warning: \(remark)") }
        console.write("\(started.id) resumes \(job.id) (\(started.program))")
        console.flush()
        return DeploymentWait(id: started.id, options: self.server, console: console).run()
    }
}

extension BackupManifest.Job {
    /// The secrets of the SQL catalog that the job uses, and that no parameter supplies.
    var storedSecrets: [String] {
        PinnedObjects(in: Array(self.submission.source.utf8)).secrets.sorted().filter {
            self.submission.args?[PinnedObjects.parameter($0)] == nil
                && !self.secrets.contains(PinnedObjects.parameter($0))
        }
    }
}

extension BackupManifest {
    fileprivate func lacksPart(of other: BackupManifest) -> Bool {
        let names = Set(self.jobs.map(\.submission.name))
        return self.spaceCount < other.spaceCount
            || other.jobs.contains { $0.isRunning && !names.contains($0.submission.name) }
    }
}
