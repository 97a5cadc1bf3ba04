import APIClient
import CoreTypes
import Foundation
import JobsCore
import ModelConnectors
import SimulatedKernel

/// Experiments with faults that a healthy job must tolerate.
extension ClusterStreams {
    /// Sets a worker's clock back by more than the time for which a rule waits.
    func slowClock(of job: JobDocument, _ random: inout SplitMix64) {
        guard let machine = self.life.hosts.processes("worker").randomElement(using: &random)?.machine else { return }
        // Until its node has noticed the step, a worker would give its output old timestamps.
        self.life.feed.isPaused = true
        machine.clockLeadMilliseconds = -600_000
        self.world.pause(5_000)
        self.life.feed.isPaused = false
        self.expectOutput("a slow clock holds back no window")
        let namesClock = { self.cluster.weir(["why", job.id]).text.contains("behind the cluster's median clock") }
        self.world.expect("the status names a slow clock") { namesClock() ? nil : "weir why does not name it" }
        machine.clockLeadMilliseconds = 0
        self.world.expect("the status forgets a corrected clock") { namesClock() ? "weir why still names it" : nil }
    }

    /// Isolates a node until it has accused the others and the jobs have left it, and then lets it return.
    func endSplit(_ random: inout SplitMix64) {
        let machines = self.life.hosts.machines.shuffled(using: &random)
        for other in machines.dropFirst() { self.world.kernel.network.cut(machines[0], other) }
        self.world.pause(random.next(in: 25_000..<55_000))
        // The isolated node cannot describe the jobs, so a worker counts as healthy if it has run for some time.
        // The workers of a superseded run are older than the program, and exit when their connections fail.
        let all = self.life.hosts.processes("worker")
        let program = all.filter(\.runsProgram).map(\.id).max() ?? 0
        let earlier = all.filter { $0.machine !== machines[0] && $0.id >= program }
        self.world.pause(3_000)
        let workers = earlier.allSatisfy(\.isRunning) ? earlier : []
        for other in machines.dropFirst() { self.world.kernel.network.restore(machines[0], other) }
        self.world.pause(15_000)
        self.expectRunning(workers, "the end of a split restarts no healthy job")
    }

    func fenceLate() {
        let workers = self.life.hosts.processes("worker")
        self.world.broker.change { $0.fenceLate() }
        self.expectOutput("the owner of a job recovers from a late request to fence")
        self.expectRunning(workers, "a late request to fence restarts no healthy job")
    }

    /// Freezes the nodes, but not their workers, until the leases of those have expired.
    func pauseNodes(under job: JobDocument, _ random: inout SplitMix64) {
        let nodes = self.life.hosts.processes("node")
        for node in nodes { self.world.kernel.setFrozen(node, true) }
        self.world.pause(random.next(in: 7_000..<14_000))
        for node in nodes { self.world.kernel.setFrozen(node, false) }
        self.expectOutput("a job continues after a pause of its manager")
        let times = [job, self.cluster.job(job.id)].map {
            $0?.restarts?.reasons.filter(\.isFailure).map(\.lastAt).max() ?? 0
        }
        guard times[1] > times[0] else { return }
        self.world.violate(
            "a pause of the manager is no failure of its job",
            self.cluster.job(job.id)?.restarts.json ?? ""
        )
    }

    private func expectOutput(_ rule: String) {
        // Eight more bursts usually complete a window that started after the fault.
        let burst = self.life.feed.burst + 8
        self.world.expect(rule) {
            self.life.feed.burst < burst ? "the input has stopped" : self.missingOutput(upTo: burst)
        }
    }

    private func expectRunning(_ workers: [SimulatedProcess], _ rule: String) {
        guard let ended = workers.first(where: { !$0.isRunning }) else { return }
        self.world.violate(rule, "\(ended) has ended: \((self.cluster.jobs ?? []).map(\.restarts).json)")
    }
}
