internal import ConnectorKit
internal import Engine
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage
package import WorkerService

/// The settings for distributing a stream over worker processes.
package struct StreamDistribution: Sendable {
    package var settings: DistributedStream.Settings
    package var launcher: any WorkerLauncher

    /// The callback that receives warnings for the user.
    package var note: @Sendable (String) -> Void

    package init(
        _ description: JobDescription,
        processCount: Int,
        on cluster: ClusterRunOptions?,
        scratch: String,
        note: @escaping @Sendable (String) -> Void
    ) {
        self.settings = DistributedStream.Settings()
        (self.settings.processCount, self.settings.description) = (processCount, description)
        if let cluster { (self.settings.host, self.settings.security) = (cluster.host, cluster.security) }
        self.launcher = cluster?.launcher ?? ChildWorkerLauncher(scratchDirectory: scratch)
        self.note = note
    }
}

extension StreamJob {
    /// Creates the local or distributed execution that runs the stream's subtasks.
    func makeExecution(endpoints: StreamEndpoints, begin: StreamStart, output: SharedOutput) -> any StreamExecution {
        var begin = begin
        let layouts = begin.state?.sinkLayouts(for: self.stream) ?? [:]
        if var manifest = begin.state?.manifest {
            manifest.stageWatermarks = self.ports(of: manifest)
            manifest.sinkLayouts = layouts
            begin.stageWatermarks = manifest.storedStages
        }
        self.stream.warnings?.layouts.restore(layouts)
        guard let distribution = self.distribution else {
            return StreamWorker(
                stream: self.stream,
                endpoints: endpoints,
                begin: begin,
                counters: self.counters,
                report: self,
                script: self.options.script
            )
        }
        var settings = distribution.settings
        settings.sharing = self.members.map { .init($0, sinks: { output.plans }, noteOutput: output.note) }
        return DistributedStream(
            stream: self.stream,
            endpoints: endpoints,
            begin: begin,
            counters: self.counters,
            report: self,
            settings: settings,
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
                    guard let conflict = self.stream.warnings?.conflict else { return }
                    self.fail(JobFailure(ConnectorError(.user, retry: .never, conflict)))
                },
                warn: { [warnings = self.warnings] in warnings.report($0) }
            )
        )
    }

    /// Returns whether each blob of a checkpoint is where this run would write its subtask's state, and can be reused.
    func hasLayout(of manifest: CheckpointManifest) -> Bool {
        let share = self.options.locator == nil ? nil : self.members?.share
        return manifest.parallelism == self.stream.parallelism
            && manifest.blobs.allSatisfy {
                $0.owner == SettledSplits.owner || $0.owner.isKeptOutput
                    || $0.share == share?.place(of: $0.owner.subtask)
            }
    }

    /// Stores the sink layouts and the batch ledger, and chooses the encoding, which is the old one for a savepoint.
    func addEntries(to manifest: inout CheckpointManifest, hasForgottenSplits: Bool) {
        manifest.usesSections = CheckpointFormats.hasSections && !manifest.isSavepoint
        manifest.sinkLayouts = self.stream.warnings?.layouts.lists ?? [:]
        manifest.ledgerLines = self.options.batches?.ledger.lines ?? []
        manifest.hasForgottenSplits = hasForgottenSplits
        manifest.stageWatermarks = self.ports(of: manifest)
    }

    private func ports(of manifest: CheckpointManifest) -> [String: Int64] {
        let count = self.stream.isDataflow ? 0 : self.stream.stageCount
        return manifest.watermarks(ofChain: (0..<count).map { self.stream.channelsID(before: $0) })
    }

    /// Stops the worker processes, and waits for them to exit if this process can observe their exit.
    func endProcesses() {
        let processes = self.state.withLock { exchange(&$0.processes, with: []) }
        for process in processes { process.end() }
    }

    private func lose(_ reason: String) {
        self.state.withLock { state in
            // If a failure was recorded earlier, it is the real cause of the workers' exit.
            if state.failure == nil { state.hasLostWorker = true }
        }
        let advice = self.canRestart ? "" : "; with --state DIR the stream would resume from its newest checkpoint"
        self.fail(JobFailure(.transient, message: reason + advice))
    }

    /// The failure message if the stream ended because a worker process was lost, in which case it can restart from its
    /// newest checkpoint.
    package var lossOfWorker: String? {
        self.state.withLock { $0.hasLostWorker ? $0.failure?.message : nil }
    }

    /// Whether the stream has a checkpoint store from which it can resume.
    package var canRestart: Bool { self.options.store != nil }

    /// Whether the stream has completed a checkpoint.
    package var hasProgressed: Bool { self.state.withLock { $0.checkpoints.completedCount > 0 } }
}
