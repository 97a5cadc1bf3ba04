import APIClient
import ArgumentParser
import ControlAPI
import Environment
import Foundation
import JobPlan
import JobsCore
import Platform
import ServingCore
import Storage
import WireFormat

/// The command `weir why DIR`, which explains why a stream is slow, late or stuck.
struct WhyCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "why",
        abstract: "Explain why a stream or a cluster job is slow, late or stuck.",
        discussion: """
            Reads the metrics that the stream writes to its state directory every second, and reports \
            missing input, idle splits, slow sinks, splits that wait for other splits, lag, failing \
            checkpoints and unreachable brokers.

              weir why state
              weir why state/clickstream --json
              weir why job-12
              weir why live.sql
              weir why payment-api

            For a batch job on a cluster, it reports what the job is waiting for and how evenly its records \
            are spread over subtasks. For a service, it explains failing health checks and open circuits.
            """
    )

    @Argument(
        help:
            "The directory given to --state, the subdirectory of one stream, a job ID, a program, a view or a service.",
        completion: JobCompletion.kindOrDirectory
    )
    var place: String

    @OptionGroup var options: ServerOptions

    func perform(_ console: Console) -> CommandStatus {
        if ServerOptions.isJob(self.place) { return self.askCluster(self.place, console) }
        // A project's folder often has the name of its program.
        if (try? LocalDisk().list(self.place))?.isEmpty != false || (try? self.statuses())?.isEmpty == true {
            if self.showServices({ $0.jobs(running: self.place) }, console) { return .done }
            if let job = self.findJob() { return self.askCluster(job, console) }
        }
        do {
            let found = try self.statuses()
            guard !found.isEmpty else {
                let advice = "specify the directory that was given to weir run --state"
                console.note("error: cannot find stream metrics in '\(self.place)': \(advice)")
                return .failed
            }
            self.show(found, console)
            return .done
        } catch {
            var isDirectory: ObjCBool = false
            guard unsafe FileManager.default.fileExists(atPath: self.place, isDirectory: &isDirectory),
                isDirectory.boolValue
            else {
                console.note(
                    "error: '\(self.place)' is neither a state directory nor a program or service on a reachable "
                        + "cluster; for a local stream, specify the directory that was given to weir run --state; "
                        + "a service can be diagnosed only after weir submit"
                )
                return .failed
            }
            console.note("error: cannot read the stream metrics: \(error)")
            return .failed
        }
    }

    /// Returns the newest job of the program with the given name, preferring a job that has not ended.
    private func findJob() -> String? {
        if let owner = JobName.owner(ofPart: self.place) { return JobName.text(of: owner) }
        return try? self.options.reply(.get, "/v1/jobs", as: [JobDocument].self).0.jobs(named: self.place).last?.id
    }

    private func show(_ statuses: [StreamStatus], _ console: Console) {
        let now = SystemWallClock().millisecondsSince1970
        for status in statuses {
            let report = StreamStatusReport(status)
            console.write(self.options.json ? report.json(now: now).text : report.text(now: now))
        }
    }

    /// Shows the streams of a cluster job as reported by the node that manages the job.
    private func askCluster(_ id: String, _ console: Console) -> CommandStatus {
        var quiet = self.options
        quiet.json = false
        switch quiet.ask(.get, "/v1/jobs/\(id)", as: JobDocument.self, console) {
        case .failure(let problem): return problem.status
        case .success(let job):
            guard let progress = job.progress else {
                // With --json, standard output holds only stream objects, so print this to standard error.
                if self.options.json { console.note(job.text) } else { console.write(job.report.text) }
                return .done
            }
            if !self.options.json {
                var text = MarkedText("\(job.id) \(PlainText.line(progress.situation))")
                text.add(job.report.restarts)
                if progress.streams.isEmpty, progress.batches?.isEmpty != false { text.add(job.report.health()) }
                console.write(text)
            }
            self.show(progress.statuses, console)
            for report in (progress.batches ?? []).map({ BatchStatusReport($0.status) }) {
                console.write(self.options.json ? report.json : report.text)
            }
            self.showActors(of: job.program, console)
            _ = self.showServices({ _ in [job.id] }, console)
            return .done
        }
    }

    /// Shows the services, health checks and circuit breakers of the jobs that `jobs` selects.
    ///
    /// Returns false if there are none.
    private func showServices(_ jobs: (ServicesReport) -> Set<String>, _ console: Console) -> Bool {
        // Nodes that run an older version do not have this endpoint.
        guard let (document, text) = try? self.options.reply(.get, "/v1/services", as: ServicesDocument.self) else {
            return false
        }
        let report = ServicesReport(document)
        let lines = report.restricted(to: jobs(report)).verdicts
        guard !lines.isEmpty else { return false }
        if self.options.json { console.write(text: text) } else { for line in lines { console.write("  \(line)") } }
        return true
    }

    /// Shows the pending messages and dead letters of a program's actors, if it has any actors.
    private func showActors(of program: String, _ console: Console) {
        struct Anything: Decodable { init(from decoder: any Decoder) {} }
        // Actors are identified by their program's file name. Nodes of older versions have no actors.
        let name = URLText.encoded(program.split(separator: "/").last.map(String.init) ?? program)
        guard let reply = try? self.options.reply(.get, "/v1/actors?program=\(name)", as: Anything.self).text else {
            return
        }
        let (lines, worst) = ActorReport.verdicts(of: reply)
        guard !lines.isEmpty else { return }
        guard !self.options.json else { return console.write(text: reply) }
        for line in lines { console.write("  \(PlainText.line(line))") }
        guard let worst else { return }
        let path = "/v1/dead-letters?program=\(name)&type=\(URLText.encoded(worst))"
        let deadLetters = try? self.options.reply(.get, path, as: Anything.self).text
        if let reason = deadLetters.flatMap({ ActorReport.failure(of: worst, in: $0) }) {
            console.write("  \(PlainText.line(reason))")
            console.write("  to resend the messages, run weir actor \(PlainText.line(worst)) --send-again")
        }
    }

    /// Returns the stream status stored in the given directory or, if there is none, the statuses stored in its
    /// subdirectories.
    private func statuses() throws(EnvironmentError) -> [StreamStatus] {
        let disk = LocalDisk()
        if let own = try StatusFile(disk: disk, directory: self.place).read() { return [own] }
        var found: [StreamStatus] = []
        for name in try disk.list(self.place).sorted() {
            // Entries that are not directories contain no status file.
            guard let status = try? StatusFile(disk: disk, directory: "\(self.place)/\(name)").read() else {
                continue
            }
            found.append(status)
        }
        return found
    }
}
