import APIClient
import CoreTypes
import Foundation
import JobsCore
import ModelConnectors
import SimulatedKernel

/// The experiments in which a node stays up, but loses a worker or must give up its work.
struct NodeExperiments {
    static let kinds: [EventKind] = [.lastingBrokenLink, .lastingFullDisk, .lastingLostRoute, .drainNode, .loseMember]

    private let life: Life
    private let world: World
    private let cluster: Cluster

    private static let resumptionMilliseconds = 30_000

    init(_ life: Life) { (self.life, self.world, self.cluster) = (life, life.world, Cluster(life.hosts)) }

    func perform(_ kind: EventKind, _ random: inout SplitMix64) {
        let workers = self.life.hosts.processes("worker").shuffled(using: &random)
        guard let machine = workers.first?.machine else { return }
        self.world.note("  it hits machine \(machine.number)")
        switch kind {
        case .lastingBrokenLink:
            let other = random.pick(self.life.hosts.machines.filter { $0 !== machine })
            self.world.kernel.network.cut(machine, other)
            self.expectOutput(naming: "is broken")
            self.world.kernel.network.restore(machine, other)
        case .lastingFullDisk:
            machine.disk.fillCount += 1
            self.expectOutput(naming: "is full")
            machine.disk.fillCount -= 1
        case .lastingLostRoute:
            // The worker of an upper view, or one without a partition, may not need the route.
            let isNeeded = self.world.plan.shape != .views && workers[0].runsProgram
            self.world.duringOutage(of: self.world.plan.source == .topic ? .broker : .database, from: machine) {
                self.expectOutput(naming: isNeeded ? "cannot reach" : nil)
            }
        case .drainNode: self.drain(machine, restarts: random.chance(percent: 30))
        case .loseMember: if let member = workers.first(where: { !$0.runsProgram }) { self.lose(member) }
        default: preconditionFailure("\(kind) does not concern a node")
        }
    }

    private func expectOutput(naming cause: String?) {
        let rule = "the output resumes within 30 s while a node is unusable"
        // The second job of a chain adds the time to its own next checkpoint.
        let relay = self.world.plan.shape == .chain ? self.world.plan.intervalMilliseconds ?? 10_000 : 0
        let (burst, deadline) = (
            self.life.feed.burst + 1, self.world.milliseconds + Self.resumptionMilliseconds + relay
        )
        self.world.expect(rule) {
            let isLate = self.world.milliseconds > deadline
            let missing =
                self.life.feed.burst < burst ? "the input has stopped" : self.life.pipeline.missingOutput(upTo: burst)
            if let missing, isLate { self.world.violate(rule, missing) }
            return missing
        }
        if let cause { self.expectNodes(toShow: cause) }
    }

    private func expectNodes(toShow cause: String) {
        self.world.expect("the list of nodes names a lasting fault") {
            let text = self.cluster.weir(["nodes"]).text
            return text.contains(cause) ? nil : text
        }
    }

    private func drain(_ machine: Machine, restarts: Bool) {
        let number = (self.life.hosts.machines.firstIndex { $0 === machine } ?? 0) + 1
        func command(_ option: String) {
            self.world.expect("a node can be drained and undrained") {
                let result = self.cluster.weir(["nodes", option, "\(number)"])
                return result.succeeded ? nil : result.text
            }
        }
        command("--drain")
        if restarts { self.life.hosts.withoutPower { self.world.pause(500) } } else { self.expectOutput(naming: nil) }
        self.expectNodes(toShow: "drained")
        let burst = self.life.feed.burst
        self.world.expect("a drained node has no workers") {
            self.life.pipeline.missingOutput(upTo: burst)
                ?? self.life.hosts.processes("worker").first { $0.machine === machine }.map { "\($0) runs" }
        }
        if !restarts, self.world.plan.shape != .views {
            self.world.pause(5_000)
            let workers = self.life.hosts.processes("worker")
            for node in self.life.hosts.processes("node") where node.machine === machine {
                self.world.kernel.terminate(node)
            }
            self.life.hosts.holding([machine]) { self.world.pause(10_000) }
            if !workers.allSatisfy(\.isRunning) {
                self.world.violate(
                    "the stop of a drained node restarts no stream",
                    (self.cluster.jobs ?? []).map(\.restarts).json
                )
            }
        }
        command("--undrain")
    }

    private func lose(_ member: SimulatedProcess) {
        func count(_ jobs: [JobDocument]) -> Int { jobs.reduce(0) { $0 + Int($1.restarts?.count ?? 0) } }
        guard let before = self.cluster.jobs, member.isRunning else { return }
        self.world.kernel.kill(member)
        self.world.expect("every lost worker is reported as a restart") {
            let jobs = self.cluster.jobs ?? []
            return count(jobs) > count(before) && jobs.contains { $0.health?.has(.restarted) == true } ? nil : jobs.json
        }
    }
}
