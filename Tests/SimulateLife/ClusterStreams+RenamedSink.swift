import APIClient
import ModelConnectors
import Platform
import SimulatedKernel

extension ClusterStreams {
    /// Ends a job before it has delivered a checkpoint, and resumes it with a program that lacks the sink.
    ///
    /// The output is complete only if that program is refused, whereupon the operator follows the error's advice.
    func renameSink(of job: JobDocument) {
        let workers = self.life.hosts.processes("worker")
        self.life.faults.arm(.transactionBegun)
        for _ in 0..<6_000 where workers.allSatisfy(\.isRunning) { self.world.pause(5) }
        self.life.faults.disarm()
        self.world.duringOutage(of: .broker) {
            for process in self.life.hosts.processes("worker") { self.world.kernel.kill(process) }
            self.cancel { _ in true }
        }
        self.last.sinkName = "renamed"
        // The submission itself is refused if the sink has state.
        if !self.submit(self.last, "--from", job.id) { self.last.sinkName = "o" }
    }
}
