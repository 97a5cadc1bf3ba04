import APIClient
import CoreTypes
import Foundation
import JobsCore

extension ServerOptions {
    static let jobHelp = "A job ID, or the name of a view, a program or a stream."

    /// Returns the ID of the cluster job that an argument names, and refuses a name that several running jobs have.
    func job(named name: String, _ console: Console) throws(ServerProblem) -> String {
        guard JobName.number(of: name) == nil else { return name }
        if let owner = JobName.owner(ofPart: name).map({ JobName.text(of: $0) }) {
            console.note("note: \(name) is part of \(owner), and the command applies to that whole job")
            return owner
        }
        let ids = try self.reply(.get, "/v1/jobs", as: [JobDocument].self).0.jobs(named: name).map(\.id)
        guard let id = ids.first else {
            let message =
                "cannot find the job '\(name)': no job, view or program has that name; run weir jobs to list them"
            throw ServerProblem(status: .failed, message: message, isMissing: true)
        }
        guard ids.count == 1 else {
            let message = "several jobs are named '\(name)'; specify one of \(ids.joined(separator: ", "))"
            throw ServerProblem(status: .refused, message: message)
        }
        return id
    }

    /// Resolves an argument that may also be a path, and returns it unchanged unless it names a job.
    fileprivate func jobOrPath(_ text: String, _ console: Console) throws(ServerProblem) -> String {
        guard !text.contains("/") else { return text }
        do { return try self.job(named: text, console) } catch {
            guard error.status == .refused else { return text }
            throw error
        }
    }
}

extension ToolCommand {
    func resolveAndPerform(_ console: Console) -> CommandStatus {
        var command = self
        do { try command.resolveJob(console) } catch {
            console.note("error: \(error.message)")
            return error.status
        }
        return command.perform(console)
    }
}

/// A command whose argument is always a cluster job.
protocol JobArgumentCommand: ToolCommand {
    var id: String { get set }
    var options: ServerOptions { get }
}

extension JobArgumentCommand {
    mutating func resolveJob(_ console: Console) throws(ServerProblem) {
        self.id = try self.options.job(named: self.id, console)
    }
}

extension TraceCommand {
    mutating func resolveJob(_ console: Console) throws(ServerProblem) {
        if TraceContext.TraceID(self.id[...]) == nil { self.id = try self.options.job(named: self.id, console) }
    }
}

extension SavepointCommand {
    mutating func resolveJob(_ console: Console) throws(ServerProblem) {
        guard !FileManager.default.fileExists(atPath: self.origin + "/.") else { return }
        self.origin = try self.options.jobOrPath(self.origin, console)
    }
}

extension SubmitCommand {
    mutating func resolveJob(_ console: Console) throws(ServerProblem) {
        // A relative path is refused, and must not select a job that has the name of the directory.
        guard let from, !FileManager.default.fileExists(atPath: from + "/.") else { return }
        self.from = try self.options.jobOrPath(from, console)
    }
}
