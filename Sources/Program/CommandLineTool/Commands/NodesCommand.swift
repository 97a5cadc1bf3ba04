import APIClient
import ArgumentParser
import ClusterService
import ControlAPI
import CoreTypes
import FluentSyntax
import JobManagement
import JobsCore

/// `weir nodes`, which lists the members of a cluster.
struct NodesCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "nodes",
        abstract: "List the nodes of a cluster and its leader."
    )

    @Option(
        help: ArgumentHelp(
            "Permanently remove this node before listing the nodes. If it is running, it exits once its voting role "
                + "has been transferred to other nodes.",
            valueName: "number"
        )
    )
    var remove: UInt32?

    @Option(
        help: ArgumentHelp("Move the workers of jobs off this node, and start no new ones there.", valueName: "number")
    )
    var drain: UInt32?

    @Option(help: ArgumentHelp("Let a drained node run workers again.", valueName: "number"))
    var undrain: UInt32?

    @Flag(help: "Show which processes and jobs hold the memory of each node.")
    var memory = false

    @OptionGroup var watching: WatchOptions
    @OptionGroup var options: ServerOptions

    func validate() throws {
        guard [self.remove, self.drain, self.undrain].count(where: { $0 != nil }) <= 1 else {
            throw ValidationError("only one of --remove, --drain and --undrain can be used at a time")
        }
    }

    func perform(_ console: Console) -> CommandStatus {
        if let number = self.remove ?? self.drain ?? self.undrain {
            let path = "/v1/nodes/\(number)\(self.remove == nil ? "/drain" : "")"
            let changed = self.options.ask(self.drain == nil ? .delete : .put, path, as: NodeStatus.self, console)
            if case .failure(let problem) = changed { return problem.status }
            if self.options.json, !self.watching.watch { return .done }
        }
        return self.watching.show(console) {
            guard !self.memory else {
                return switch self.options.ask(.get, "/v1/load", as: LoadDocument.self, console) {
                case .failure(let problem): .init(problem)
                case .success(let loads): .init(self.options.json ? nil : MarkedText(self.holders(loads)))
                }
            }
            return switch self.options.ask(.get, "/v1/nodes", as: NodeStatus.self, console) {
            case .failure(let problem): .init(problem)
            case .success(let status): .init(self.options.json ? nil : MarkedText(Self.table(status)))
            }
        }
    }

    private func holders(_ loads: LoadDocument) -> String {
        let jobs = (try? self.options.reply(.get, "/v1/jobs", as: [JobDocument].self).0) ?? []
        let names = Dictionary(
            jobs.compactMap { job in job.view.map { (job.id, "\($0.escapingControls()) (\(job.id))") } }
        ) { $1 }
        let rows = loads.nodes.flatMap { node -> [[String]] in
            guard let memory = node.load.memory else { return [] }
            let total = NodeMemory.Holder(name: "total", usedBytes: memory.usedBytes, shareBytes: memory.budgetBytes)
            return ([total] + memory.holders).map {
                [
                    String(node.node), names[$0.name] ?? $0.name, Quantity.memory($0.usedBytes),
                    $0.shareBytes.map(Quantity.memory) ?? "-",
                ]
            }
        }
        return TextTable.text([["NODE", "HOLDER", "USED", "LIMIT"]] + rows)
    }

    static func table(_ status: NodeStatus) -> String {
        let labels = { (node: NodeStatus.Node) in (node.labels ?? []).joined(separator: ", ") }
        let hasLabels = status.nodes.contains { $0.labels != nil }
        let rows = status.nodes.map { node in
            let part = node.leads ? "leader" : node.votes ? "voter" : "follower"
            let role = node.works ? part : "\(part), no jobs"
            var state = node.status == "up" && !node.answers ? "up, not responding" : node.status
            if node.drained == true { state += ", drained" }
            if node.avoided != nil { state += ", avoided" }
            return [String(node.id), state, role, node.address, node.http] + (hasLabels ? [labels(node)] : [])
        }
        let head = ["NODE", "STATUS", "ROLE", "ADDRESS", "HTTP"] + (hasLabels ? ["LABELS"] : [])
        let faults = Set(status.nodes.flatMap { $0.avoided ?? [] }).sorted().map { "\n\($0.escapingControls())\n" }
        let text =
            TextTable.text([head] + rows) + faults.joined()
            + (status.backupProblem.map { "\nbackups are failing: \($0)\n" } ?? "")
        return status.hasLeader ? text : text + "\nno leader: a majority of the voters must be running\n"
    }
}
