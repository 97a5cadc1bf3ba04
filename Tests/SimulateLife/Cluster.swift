import APIClient
import ClusterService
import CoreTypes
import Foundation
import JobManagement
import SimulatedKernel

/// The machines on which `weir` runs, and the service manager that restarts it.
final class Hosts {
    let world: World
    private(set) var machines: [Machine] = []

    /// The arguments of the process on a machine.
    var command: (Machine) -> [String] = { _ in [] }

    /// The observer of the processes that have ended.
    var onExit: (SimulatedProcess) -> Void = { _ in }
    private var holds: [Int: Int] = [:]

    /// Whether the first node starts as the previous release, and whether any process may still write its formats.
    private(set) var isOld: Bool
    private(set) var isMixed: Bool

    init(_ world: World) {
        self.world = world
        self.isOld = world.plan.startsMixed
        self.isMixed = self.isOld
    }

    func upgrade() {
        self.isOld = false
        for node in self.processes("node") where node.arguments.last == Cluster.oldRelease {
            self.world.kernel.kill(node)
        }
    }

    /// Restarts the workers that began before the upgrade, because they keep the old formats.
    func finishUpgrade() {
        guard exchange(&self.isMixed, with: false) else { return }
        for worker in self.processes("worker") where worker.isRunning && worker.omitsSections {
            self.world.kernel.kill(worker)
        }
    }

    func addMachine() -> Machine {
        self.machines.append(self.world.kernel.addMachine())
        return self.machines[self.machines.count - 1]
    }

    func keepRunning(on machine: Machine) {
        self.world.spawn {
            while self.machines.contains(where: { $0 === machine }) {
                if self.holds[machine.number, default: 0] == 0 {
                    let process = self.world.kernel.start(self.command(machine), on: machine)
                    while process.isRunning { process.wait(seconds: 3_600) }
                    self.world.note("\(process) has ended with the code \(process.exitCode ?? -1)")
                    self.onExit(process)
                    if process.exitCode == 1 { self.world.pause(1_500) }
                }
                self.world.pause(200)
            }
        }
    }

    /// Restarts no process on the machines while `body` runs.
    func holding(_ machines: [Machine], _ body: () -> Void) {
        for machine in machines { self.holds[machine.number, default: 0] += 1 }
        body()
        for machine in machines { self.holds[machine.number, default: 0] -= 1 }
    }

    /// Switches all machines off while `body` runs.
    func withoutPower(_ body: () -> Void) {
        self.holding(self.machines) {
            for machine in self.machines { self.world.kernel.cutPower(of: machine) }
            body()
        }
    }

    func destroy() { self.withoutPower { self.machines = [] } }

    func processes(_ commands: String...) -> [SimulatedProcess] {
        self.world.kernel.processes.filter {
            commands.contains($0.arguments[0]) && $0.machine !== self.world.home.machine
        }
    }
}

/// Nodes with separate disks, and a client of their HTTP API.
final class Cluster {
    /// The response to a SQL statement.
    struct Answer: Decodable {
        let rows: [Row]?
        let notices: [String]?
        let detail: String?
    }

    let hosts: Hosts
    private var world: World { self.hosts.world }

    static let backups = "s3://lake/backups"
    static let httpPort = 8_401

    /// The last argument of a node that announces the jobs service of 0.5.0.
    static let oldRelease = "(0.5.0)"

    init(_ hosts: Hosts) { self.hosts = hosts }

    func start() {
        let hasBackups = self.world.plan.events.contains { $0.kind == .restoreBackup }
        self.hosts.command = { [unowned self] machine in
            let first = self.hosts.machines[0]
            var arguments = ["node", "--data", "/data", "--insecure", "--memory", "4GiB"]
            arguments += ["--listen", "\(machine.host):7401", "--http", "\(machine.host):\(Self.httpPort)"]
            if hasBackups { arguments += ["--backup-to", Self.backups] }
            if self.world.plan.callsPython { arguments += ["--python", "python3"] }
            guard machine === first else { return arguments + ["--join", "\(first.host):7401"] }
            return arguments + (self.hosts.isOld ? [Self.oldRelease] : [])
        }
        for count in 1...self.world.plan.nodeCount {
            self.hosts.keepRunning(on: self.hosts.addMachine())
            self.world.expect("a node joins", everyMilliseconds: 200) {
                let nodes = self.get("/v1/nodes", as: NodeStatus.self)?.nodes ?? []
                return nodes.count == count && (count < 3 || nodes.count(where: \.votes) == 3) ? nil : nodes.json
            }
        }
    }

    /// The address of a random node, which is running if any is.
    var address: NodeAddress {
        let running = self.hosts.processes("node").filter { !$0.isFrozen }.map(\.machine.host)
        return NodeAddress(
            host: running.isEmpty ? "10.0.0.1" : self.world.kernel.scheduler.random.pick(running),
            port: Self.httpPort
        )
    }

    func send(
        _ method: ControlClient.Method,
        _ path: String,
        _ body: String = "",
        on node: NodeAddress? = nil,
        seconds: Int64 = 3
    ) -> [UInt8]? {
        let client = ControlClient(server: node ?? self.address)
        guard let reply = try? client.send(method, path, body: Array(body.utf8), seconds: seconds) else { return nil }
        if reply.status == 500 { self.world.violate("no request has an internal error", "\(path): \(reply.body.text)") }
        return reply.body
    }

    func get<Value: Decodable>(_ path: String, as type: Value.Type) -> Value? {
        self.send(.get, path)?.decoded(as: type)
    }

    @discardableResult
    func weir(_ arguments: [String], seconds: Int = 60) -> (succeeded: Bool, text: String) {
        self.world.weir(arguments + ["--server", "\(self.address)"], seconds: seconds)
    }

    func query(_ statement: String, on node: NodeAddress? = nil, seconds: Int64 = 3) -> Answer? {
        self.send(.post, "/v1/sql", ["sql": statement].json, on: node, seconds: seconds)?.decoded(as: Answer.self)
    }

    /// Runs a statement, and returns its error.
    @discardableResult
    func execute(_ statement: String, on node: NodeAddress? = nil, seconds: Int64 = 60) -> String? {
        self.world.note(statement)
        let error = self.query(statement, on: node, seconds: seconds).map(\.detail) ?? "there is no response"
        self.world.note("  \(error ?? "done")")
        return error
    }

    /// All jobs, oldest first.
    var jobs: [JobDocument]? {
        self.get("/v1/jobs", as: [JobDocument].self)?.sorted { ($0.id.count, $0.id) < ($1.id.count, $1.id) }
    }

    func job(_ id: String) -> JobDocument? { self.get("/v1/jobs/\(id)", as: JobDocument.self) }

    var loads: [NodeLoad] { self.get("/v1/load", as: LoadDocument.self)?.nodes.map(\.load) ?? [] }

    /// Returns a file of a worker that is older than the job's newest checkpoints, and that none of them reuses.
    func obsoleteShare(of job: JobDocument) -> String? {
        for checkpoint in job.checkpoints ?? [] {
            for machine in self.hosts.machines {
                let folder = "/data/streams/\(job.id)/\(checkpoint.stream)/shares/"
                let names = machine.disk.files(in: String(folder.dropLast())).map { $0.dropFirst(folder.count) }
                let old = names.filter { Int64($0.prefix { $0 != "-" }) ?? 0 < checkpoint.number - 2 }
                let lists = names.filter { $0.hasSuffix(".list") && !old.contains($0) }
                let named = lists.compactMap { machine.disk[folder + $0]?.text }.joined()
                if let name = old.first(where: { !named.contains($0) }) {
                    return "machine \(machine.number) has \(folder + name) at checkpoint \(checkpoint.number)"
                }
            }
        }
        return nil
    }

    func expectIdle() {
        self.world.expect("no worker or slot outlasts its job") {
            let (workers, loads) = (self.hosts.processes("worker"), self.loads)
            let isIdle = workers.isEmpty && loads.count { $0.workers == 0 } == self.hosts.machines.count
            return isIdle ? nil : "\(workers), \(loads.json)"
        }
    }
}
