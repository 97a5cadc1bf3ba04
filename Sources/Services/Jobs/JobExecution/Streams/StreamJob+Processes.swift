internal import Engine
internal import JobsCore
internal import Platform
internal import Synchronization
package import WorkerService

/// How a stream is spread over worker processes.
package struct StreamDistribution: Sendable {
    package var settings: DistributedStream.Settings
    package var launcher: any WorkerLauncher

    /// Takes what people should know.
    package var note: @Sendable (String) -> Void

    package init(
        settings: DistributedStream.Settings,
        launcher: any WorkerLauncher,
        note: @escaping @Sendable (String) -> Void
    ) {
        self.settings = settings
        self.launcher = launcher
        self.note = note
    }
}

extension StreamJob {
    /// What runs its subtasks.
    func makeExecution(endpoints: StreamEndpoints, begin: StreamStart) -> any StreamExecution {
        guard let distribution = self.distribution else {
            return StreamWorker(
                stream: self.stream,
                endpoints: endpoints,
                begin: begin,
                counters: self.counters,
                report: self
            )
        }
        return DistributedStream(
            stream: self.stream,
            endpoints: endpoints,
            begin: begin,
            counters: self.counters,
            report: self,
            settings: distribution.settings,
            events: DistributedStream.Events(
                launch: { worker, port, token, onEnd in
                    let manager = ManagerAddress(host: distribution.settings.host, port: port, token: token)
                    let process = try distribution.launcher.launch(worker, manager: manager) { onEnd($0.text) }
                    self.state.withLock { $0.processes.append(process) }
                },
                lose: { self.lose($0) },
                fail: { self.fail($0) },
                note: { [note = distribution.note] in
                    if self.stream.warnings?.accept(note: $0) != true { note($0) }
                }
            )
        )
    }

    /// Ends the other processes, and returns when they have ended, where that can be seen from here.
    func endProcesses() {
        let processes = self.state.withLock { state in
            defer { state.processes = [] }
            return state.processes
        }
        for process in processes { process.end() }
    }

    private func lose(_ reason: String) {
        self.state.withLock { state in
            // What failed before is why the others ended.
            if state.failure == nil { state.hasLostWorker = true }
        }
        let advice = self.canBeginAgain ? "" : "; with --state DIR it would go on from its newest checkpoint"
        self.fail(JobFailure(.transient, message: reason + advice))
    }

    /// Why it ended, where that is the loss of another process: it may be begun again from its newest checkpoint.
    package var lossOfWorker: String? {
        self.state.withLock { $0.hasLostWorker ? $0.failure?.message : nil }
    }

    /// Whether there is a place from which it may go on.
    package var canBeginAgain: Bool { self.options.store != nil }

    /// Whether a checkpoint of it has completed.
    package var hasProgressed: Bool { self.state.withLock { $0.figures.completedCheckpoints > 0 } }
}
