import APIClient
import CoreTypes
import Foundation
import JobExecution
import JobManagement
import JobsCore
import ModelConnectors
import SimulatedKernel

extension ClusterStreams {
    func experiment(_ kind: EventKind, on job: JobDocument, _ random: inout SplitMix64) {
        switch kind {
        case .watchRestart: self.watchRestart(of: job)
        case .cancelInRestart: self.cancelInRestart(job, &random)
        case .renameSink: self.renameSink(of: job)
        case .crowdMemory: self.crowdMemory(&random)
        case .restoreBackup: self.restoreBackup()
        case .slowClock: self.slowClock(of: job, &random)
        case .endSplit: self.endSplit(&random)
        case .pauseNodes: self.pauseNodes(under: job, &random)
        case .fenceLate: self.fenceLate()
        case .crashChildAlways: self.crashChildAlways(&random)
        case .crashNewChildAlways: self.crashNewChildAlways(&random)
        case .submitWrongPython: self.submitWrongPython()
        case .recreateOutput:
            self.life.hasEnded = true
            self.last.recreateOutput()
            self.life.expectStatus([.lostOutput], cause: "recreated")
        default: preconditionFailure("\(kind) does not apply to a job")
        }
    }

    private func killPrograms() {
        for process in self.life.hosts.processes("worker") where process.runsProgram { self.world.kernel.kill(process) }
    }

    private func watchRestart(of before: JobDocument) {
        let joins = (0..<12).map { number in
            self.world.spawn {
                self.world.pause(number)
                guard let job = self.cluster.job(before.id), let progress = job.progress,
                    progress.streams.contains(where: { $0.status.state == "restarting" }),
                    job.restarts?.count == before.restarts?.count, !progress.situation.contains(", because ")
                else { return }
                self.world.violate("a restarting job gives the reason", progress.situation)
            }
        }
        self.world.pause(3)
        self.killPrograms()
        for join in joins { join() }
    }

    private func cancelInRestart(_ job: JobDocument, _ random: inout SplitMix64) {
        self.life.hasEnded = true
        self.killPrograms()
        self.world.pause(random.next(in: 0..<random.pick([40, 150])))
        self.cancel { _ in true }
        // A job that is cancelled before its next worker starts has no result, and therefore no health.
        guard let result = self.cluster.job(job.id)?.result, !self.world.hasLostCounts else { return }
        guard result.health?.warnings.contains(where: { $0.kind == .rejectedRecords }) == true else {
            self.world.violate("a cancelled job still reports its dropped records", result.json)
        }
    }

    /// Leaves little memory on the nodes, and submits more jobs than it has room for.
    private func crowdMemory(_ random: inout SplitMix64) {
        let nodes = self.life.hosts.processes("node")
        let spare = { self.cluster.loads.reduce(0) { $0 + max($1.memory?.spareWorkers ?? 0, 0) } }
        // A node offers seven eighths of its memory, so each gets room for one more worker.
        for node in nodes {
            let used = self.world.kernel.processes.filter { $0.parent === node }.reduce(0) { $0 + $1.memoryBytes }
            node.memoryBytes = 7 << 29 - used - 60 << 20
        }
        // A cluster with ample memory asks its nodes only every ten seconds.
        self.world.pause(13_000)
        let room = spare()
        self.world.kernel.network.latency = 1_000..<random.pick([5_000, 30_000])
        defer { self.world.kernel.network.latency = Network.usualLatency }
        let joins = (0..<room + 5).map { number in
            self.world.pause(random.next(in: 0..<40))
            let extra = StreamProgram("extra\(number)", .copy, from: "idle", to: "idle", .topic, in: self.world)
            extra.outputs = [extra.name]
            extra.workerCount = 1
            return self.world.spawn { self.submit(extra, seconds: 1) }
        }
        for join in joins { join() }
        self.world.pause(1_000)
        let started = self.cluster.jobs?.count { $0.program.hasPrefix("extra") && $0.state == .running } ?? 0
        if started > room {
            self.world.violate("new jobs wait for memory", "\(started) jobs run with room for \(room)")
        }
        self.cancel { $0.program.hasPrefix("extra") }
        for node in nodes { node.memoryBytes = 40 << 20 }
    }

    /// Restores a backup on new machines; the input pauses, because output after a backup is repeated by design.
    private func restoreBackup() {
        self.life.feed.isPaused = true
        self.world.pause(2 * (self.world.plan.intervalMilliseconds ?? 10_000) + 1_000)
        let backup = self.cluster.weir(["backup", "create"])
        self.life.hosts.destroy()
        self.cluster.start()
        let restore = self.cluster.weir(["backup", "restore", Cluster.backups])
        if !backup.succeeded || !restore.succeeded {
            self.world.violate("a backup can be restored", backup.text + restore.text)
        }
        self.life.feed.isPaused = false
    }
}
