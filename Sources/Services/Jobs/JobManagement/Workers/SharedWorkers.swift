internal import Environment
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// The worker processes that the small views of a node share.
///
/// Isolation: any thread.
final class SharedWorkers: Sendable {
    private let directory: String
    private let host: String
    private let logs: WorkerLogs
    private let memory: WorkerMemory
    private let state = Mutex<(processes: [SharedWorker], lastNumber: Int)>(([], 0))

    init(directory: String, host: String, _ logs: WorkerLogs, _ memory: WorkerMemory) {
        (self.directory, self.host, self.logs, self.memory) = (directory, host, logs, memory)
        LocalDisk().removeTree("\(directory)/\(TenantMessage.folder)")
    }

    /// Returns whether the checkpoints in a job's directory are small enough for a shared process.
    static func isSmall(_ folder: String) -> Bool {
        ((try? LocalDisk().list(folder)) ?? []).allSatisfy { stream in
            let store = DiskCheckpointStore(disk: LocalDisk(), directory: "\(folder)/\(stream)")
            let manifest = (try? store.list().numbers.last).flatMap { try? store.storedManifest($0, toResume: false) }
            let own: [CheckpointManifest.Blob] = manifest?.blobs.filter { $0.link == nil } ?? []
            return own.reduce(0) { $0 &+ $1.byteCount } <= Tenant.stateBytesLimit
        }
    }

    /// Starts a view in a shared process, or returns nil if none can be started.
    func add(
        _ order: WorkerProcessCommand,
        token: JobToken,
        stateDirectory: String,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) -> (any LaunchedWorker)? {
        self.state.withLock { state in
            state.processes.removeAll { !$0.isOpen }
            for process in state.processes {
                if let worker = process.add(order, token: token, stateDirectory: stateDirectory, onEnd: onEnd) {
                    return worker
                }
            }
            state.lastNumber += 1
            guard
                let process = try? SharedWorker(
                    number: state.lastNumber,
                    directory: self.directory,
                    host: self.host,
                    self.logs,
                    self.memory
                )
            else { return nil }
            state.processes.append(process)
            return process.add(order, token: token, stateDirectory: stateDirectory, onEnd: onEnd)
        }
    }
}
