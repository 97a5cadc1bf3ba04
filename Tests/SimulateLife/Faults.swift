import CoreTypes
import Foundation
import ModelConnectors
import Platform
import SimulatedKernel

/// The faults of processes, machines and networks, each of which returns when it has ended.
final class Faults {
    private let hosts: Hosts
    private let world: World
    private let kernel: Kernel
    private var armed: [(point: Failpoint, cutsPower: Bool)] = []

    /// The numbers of messages after which the next workers are killed.
    private var doomedStarts: [Int] = []
    private var slowCount = 0
    private var hasDamaged = false

    /// The failpoints of streams, as opposed to those of actors and of top-level code.
    static let failpoints = Failpoint.allCases.filter {
        ![.stepBegun, .turnEnded, .turnCommitted, .programWriting, .programWritten].contains($0)
    }

    private var slow = SimulatedProcess.Preemption(perMille: 0, microsecondsLimit: 1)

    private var usual: SimulatedProcess.Preemption {
        .init(perMille: self.world.plan.preemptionPerMille, microsecondsLimit: 2_000)
    }

    init(_ hosts: Hosts) {
        self.hosts = hosts
        self.world = hosts.world
        self.kernel = hosts.world.kernel
        self.kernel.onFailpoint = self.reach
        self.kernel.onStart = { process in
            let isWorker = ["worker", "run"].contains(process.arguments[0])
            process.preemption = isWorker && self.slowCount > 0 ? self.slow : self.usual
            guard process.arguments[0] == "worker" else { return }
            // The views of a simulation are too small to link their inputs otherwise.
            if process.id % 2 == 0 { process.variables["WEIR_VIEW_COPY_BYTES"] = "0" }
            self.world.note("\(process) starts\(process.runsProgram ? " a program" : "")")
            if process.omitsSections { self.world.reached.insert("old formats") }
            if process.omitsSections, !hosts.isMixed {
                self.world.violate("nodes of one release use its formats", "\(process) writes old formats")
            }
            process.messagesLeft = self.doomedStarts.popLast()
        }
    }

    private func reach(_ point: Failpoint, in process: SimulatedProcess) {
        guard let index = self.armed.firstIndex(where: { $0.point == point }) else { return }
        let cutsPower = self.armed.remove(at: index).cutsPower
        self.world.reached.insert("kill at \(point.rawValue)")
        self.world.note("\(process) \(cutsPower ? "loses power" : "is killed") at \(point.rawValue)")
        if cutsPower { self.kernel.cutPower(of: process.machine) } else { self.kernel.kill(process) }
    }

    /// Kills the next process that reaches a failpoint.
    func arm(_ point: Failpoint) { self.armed.append((point, false)) }

    /// Cancels the kills that have not happened yet.
    func disarm() {
        self.armed = []
        self.doomedStarts = []
        for process in self.kernel.processes { process.messagesLeft = nil }
    }

    /// Performs an event, and returns false if it is not a fault.
    func perform(_ kind: EventKind, _ random: inout SplitMix64) -> Bool {
        let duration = random.next(in: 50..<random.pick([1_000, 1_000, 5_000, 5_000, 20_000]))
        let machines = self.hosts.machines.shuffled(using: &random)
        let plan = self.world.plan
        let system: ModelSystem =
            plan.source == .database ? .database : plan.sink == .bucket ? random.pick([.broker, .bucket]) : .broker
        let last = {
            self.world.note("  it lasts \(duration) ms, and its machines are the first of \(machines.map(\.number))")
            self.world.pause(duration)
        }
        switch kind {
        case .killAtFailpoint:
            let point = plan.shape.isBatch ? .batchCommitted : random.pick(Self.failpoints)
            self.armed.append((point, random.chance(percent: 30)))
        case .upgrade: self.hosts.upgrade()
        case .restartAll: self.hosts.withoutPower(last)
        case .outage: self.world.duringOutage(of: system, last)
        case .loseRoute: self.world.duringOutage(of: system, from: machines[0], last)
        case .damageBlob: self.damageBlob(on: machines[0], &random)
        case .cutPower:
            self.kernel.cutPower(of: machines[0])
            self.hosts.holding([machines[0]], last)
        case .fillDisk:
            machines[0].disk.fillCount += 1
            last()
            machines[0].disk.fillCount -= 1
        case .loseResponses:
            self.world.routes.lossCount += 1
            last()
            self.world.routes.lossCount -= 1
        case .isolateNode, .breakLink:
            let others = machines.dropFirst().prefix(kind == .breakLink ? 1 : .max)
            for other in others { self.kernel.network.cut(machines[0], other) }
            last()
            for other in others { self.kernel.network.restore(machines[0], other) }
        case .slowNetwork:
            self.kernel.network.latency = 1_000..<random.pick([20_000, 200_000])
            last()
            self.kernel.network.latency = Network.usualLatency
        case .killWorker, .killAtStart, .freezeWorker, .slowWorker, .scarceMemory:
            self.disturb(self.hosts.processes("worker", "run"), kind, &random, last)
        case .killNode, .stopNode, .freezeNode: self.disturb(self.hosts.processes("node"), kind, &random, last)
        case .killSQLProcess: self.disturb(self.hosts.processes("sql-process"), kind, &random, last)
        default: return false
        }
        return true
    }

    private func disturb(
        _ processes: [SimulatedProcess],
        _ kind: EventKind,
        _ random: inout SplitMix64,
        _ last: () -> Void
    ) {
        guard let process = processes.randomElement(using: &random) else { return }
        self.world.note("  it hits \(process)")
        switch kind {
        case .freezeWorker, .freezeNode:
            self.kernel.setFrozen(process, true)
            last()
            self.kernel.setFrozen(process, false)
        case .slowWorker: self.slowWorkers(&random, last)
        case .killAtStart:
            self.doomedStarts += (0..<3).map { _ in random.next(in: 1..<random.pick([5, 16])) }
            self.kernel.kill(process)
            self.slowWorkers(&random, last)
        case .scarceMemory:
            process.memoryBytes += 4 << 30
            last()
            process.memoryBytes -= 4 << 30
        case .killNode, .stopNode:
            if kind == .killNode { self.kernel.kill(process) } else { self.kernel.terminate(process) }
            self.hosts.holding([process.machine], last)
            if process.isRunning {
                self.world.expect("a node stops on SIGTERM") { process.isRunning ? "\(process) runs" : nil }
            }
        default: self.kernel.kill(process)
        }
    }

    private func slowWorkers(_ random: inout SplitMix64, _ last: () -> Void) {
        self.slow = .init(perMille: random.pick([50, 400]), microsecondsLimit: 15_000)
        self.slowCount += 1
        for process in self.hosts.processes("worker", "run") { process.preemption = self.slow }
        last()
        self.slowCount -= 1
        for process in self.hosts.processes("worker", "run") where self.slowCount == 0 {
            process.preemption = self.usual
        }
    }

    /// Changes a bit in files of checkpoints, on only one machine of a run, and only if another machine has them too.
    private func damageBlob(on machine: Machine, _ random: inout SplitMix64) {
        guard !exchange(&self.hasDamaged, with: true) else { return }
        for path in machine.disk.files(in: "/data/streams") where random.chance(percent: 50) {
            guard var bytes = machine.disk[path], !bytes.isEmpty,
                path.contains("/checkpoint-") || path.contains("/shares/") || path.contains("/blobs/"),
                self.hosts.machines.count(where: { $0.disk[path] == bytes }) > 1
            else { continue }
            self.world.note("  it damages \(path) on machine \(machine.number)")
            bytes[random.next(in: bytes.indices)] ^= 1
            machine.disk[path] = bytes
        }
        for process in self.hosts.processes("worker") where process.machine === machine { self.kernel.kill(process) }
    }
}

extension SimulatedProcess {
    /// Whether the process evaluates a program, instead of running some subtasks of another process.
    var runsProgram: Bool { self.arguments.contains("--state") || self.arguments.contains("--shared") }

    var omitsSections: Bool { self.arguments.contains("--without-sections") }
}
