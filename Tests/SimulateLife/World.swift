import CommandLineTool
import ConnectorCatalog
import CoreTypes
import Foundation
import JobsCore
import ModelConnectors
import NodeRuntime
import Platform
import SimulatedKernel
import SimulationSwitch
import Synchronization

/// The machines and the external systems of one run, and the operator who observes them.
///
/// Isolation: the thread that has the turn. The operator's threads lose it only when they wait.
final class World: @unchecked Sendable {
    let plan: LifePlan
    let kernel: Kernel
    let routes: Routes
    let broker: ModelServer<Broker>
    let database: ModelServer<Database>
    let bucket: ModelServer<Bucket>
    let home: SimulatedProcess

    /// The failpoints, events and accepted failures that have occurred, which the report of many seeds counts.
    var reached: Set<String> = []

    /// Whether a stream has warned that it has lost the counts of its records.
    private(set) var hasLostCounts = false
    private let isVerbose: Bool

    /// The time within which an expectation must be met once the faults have ended.
    private static let patienceSeconds = 240

    init(_ plan: LifePlan, seed: UInt64, isVerbose: Bool) {
        self.plan = plan
        self.isVerbose = isVerbose
        self.kernel = Kernel(seed: seed) { arguments, results in
            if arguments.last == Cluster.oldRelease {
                HostedServices.simulatedJobsVersion.store(UInt(JobCatalog.layersVersion))
            }
            return SimulatedCommand.run(arguments.filter { $0 != Cluster.oldRelease }, results: results)
        }
        self.kernel.scheduler.timerMilliseconds = plan.timerMilliseconds
        self.home = self.kernel.process
        self.routes = Routes(self.kernel)
        self.broker = ModelServer(.simulation(self.routes))
        self.database = ModelServer(.simulation(self.routes))
        self.bucket = ModelServer(.simulation(self.routes))
        ConnectorCatalog.add([TopicConnector(self.broker), DatabaseConnector(self.database)])
        ConnectorCatalog.substituteStores { BucketStores(self.bucket, $0) }
        self.kernel.onErrors = { bytes, process in
            if bytes.text.contains("are damaged, so the totals start at zero") { self.hasLostCounts = true }
            // A node repeats the messages of its children.
            if process.parent == nil || plan.nodeCount == 1 { self.note("  \(process): \(bytes.text.trimmed)") }
        }
    }

    var milliseconds: Int { Int(self.kernel.scheduler.now / 1_000) }

    func note(_ text: @autoclosure () -> String) {
        if self.isVerbose { Self.write(String(format: "%8.3f ", Double(self.milliseconds) / 1_000) + text()) }
    }

    static func write(_ line: String) { FileHandle.standardOutput.write(Data((line + "\n").utf8)) }

    func pause(_ milliseconds: Int) { self.kernel.scheduler.pause(milliseconds: milliseconds) }

    @discardableResult
    func spawn(_ body: @escaping () -> Void) -> () -> Void { self.kernel.spawn(in: self.home, body) }

    /// Waits until there is no problem, and reports a violation of the rule if one remains.
    func expect(_ rule: String, everyMilliseconds interval: Int = 1_000, problem: () -> String?) {
        let deadline = self.milliseconds + Self.patienceSeconds * 1_000
        while let found = problem() {
            if self.milliseconds > deadline { self.violate(rule, found) }
            self.pause(interval)
        }
        self.note("verified that \(rule)")
    }

    /// Runs a command on the operator's machine, and interrupts it if it takes too long.
    @discardableResult
    func weir(_ arguments: [String], seconds: Int = 60) -> (succeeded: Bool, text: String) {
        self.note("weir \(arguments.joined(separator: " "))")
        let process = self.kernel.start(arguments, on: self.home.machine)
        process.wait(seconds: seconds)
        self.kernel.kill(process)
        self.note("  exit code \(process.exitCode ?? -1): \(process.results.text.trimmed)")
        return (process.exitCode == 0, (process.results + process.errors).text)
    }

    /// Makes a system unreachable, from one machine or from all, while `body` runs.
    func duringOutage(of system: ModelSystem, from machine: Machine? = nil, _ body: () -> Void) {
        let outage = Routes.Outage(system: system, machine: machine?.number)
        self.routes.outages.append(outage)
        body()
        if let index = self.routes.outages.firstIndex(of: outage) { self.routes.outages.remove(at: index) }
        self.broker.change { _ in }
        self.database.change { _ in }
    }

    func violate(_ rule: String, _ detail: String) -> Never { self.finish(rule: rule, detail: detail) }

    /// Prints the outcome as one line of JSON, and ends the real process.
    func finish(rule: String? = nil, detail: String? = nil) -> Never {
        struct Outcome: Encodable {
            let rule: String?
            let detail: String?
            let digest: String
            let turns: Int
            let seconds: Int
            let reached: [String]
        }
        let scheduler = self.kernel.scheduler
        let outcome = Outcome(
            rule: rule,
            detail: detail,
            digest: String(scheduler.digest, radix: 16),
            turns: scheduler.turnCount.load(ordering: .relaxed),
            seconds: self.milliseconds / 1_000,
            reached: self.reached.sorted()
        )
        Self.write(outcome.json)
        exit(rule == nil ? 0 : 1)
    }
}

/// The routes from the machines to the external systems.
final class Routes: ModelRoute, @unchecked Sendable {
    struct Outage: Equatable {
        let system: ModelSystem
        let machine: Int?
    }

    var outages: [Outage] = []

    /// The number of faults that currently lose responses and delay requests.
    var lossCount = 0
    private let kernel: Kernel
    private let home: SimulatedProcess

    private static let timeoutMilliseconds = 1_000

    init(_ kernel: Kernel) {
        self.kernel = kernel
        self.home = kernel.process
        kernel.network.reachesOutside = { machine, host in
            ModelSystem(rawValue: host).map { self.reaches($0, from: machine.number) } ?? false
        }
    }

    func reaches(_ system: ModelSystem) -> Bool { self.reaches(system, from: self.kernel.process.machine.number) }

    private func reaches(_ system: ModelSystem, from own: Int) -> Bool {
        !self.outages.contains { $0.system == system && $0.machine ?? own == own }
    }

    func send(to system: ModelSystem, _ request: @escaping @Sendable () -> Void) -> Bool {
        let scheduler = self.kernel.scheduler
        scheduler.pause(microseconds: 200..<3_000)
        if self.reaches(system), self.lossCount > 0, scheduler.random.chance(percent: 30) {
            self.kernel.spawn(in: self.home) {
                scheduler.pause(microseconds: 0..<scheduler.random.pick([1_000, 3_000_000]))
                request()
            }
        } else if self.reaches(system) {
            request()
            scheduler.pause(microseconds: 200..<3_000)
            if self.reaches(system) { return true }
        }
        scheduler.pause(milliseconds: Self.timeoutMilliseconds)
        return false
    }
}

extension [UInt8] {
    var text: String { String(decoding: self, as: UTF8.self) }

    func decoded<Value: Decodable>(as type: Value.Type) -> Value? { try? JSONDecoder().decode(type, from: Data(self)) }
}

extension String {
    var trimmed: String { self.trimmingCharacters(in: .newlines) }
}

extension Encodable {
    var json: String { (try? JSONEncoder().encode(self)).map { Array($0).text } ?? "" }
}
