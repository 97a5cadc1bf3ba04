import Environment
import JobExecution
import JobsCore
import Locks
import Platform
import WorkerService

/// A launcher that runs workers as threads of the test process.
///
/// They communicate over real connections and share in-memory connectors.
final class ThreadLauncher: WorkerLauncher {
    private let prepared: PreparedJob
    private let isBlind: Bool
    private let started = Mutex<[ThreadWorker]>([])

    /// Creates a launcher whose workers all run `prepared`.
    ///
    /// If `areHalfBlind` is true, only the first, third and so on can access the output.
    init(_ prepared: PreparedJob, areHalfBlind isBlind: Bool = false) {
        self.prepared = prepared
        self.isBlind = isBlind
    }

    var workers: [ThreadWorker] { self.started.withLock { $0 } }

    func launch(
        _ worker: WorkerID,
        manager: ManagerAddress,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) -> any LaunchedWorker {
        var prepared = self.prepared
        if self.isBlind, worker.place % 2 == 1 { prepared.relayedSinks = Set(prepared.work.sinks.indices) }
        // The lock is held during the start, so the worker is already listed when its own thread looks it up.
        return try self.started.withLock { [prepared] workers throws(EnvironmentError) in
            let started = try ThreadWorker(worker, manager, prepared, onEnd: onEnd)
            workers.append(started)
            return started
        }
    }
}

/// A worker and its thread.
final class ThreadWorker: LaunchedWorker {
    let identity: WorkerID
    private let session: WorkerSession
    private let thread: Mutex<PinnedThreads?>

    init(
        _ identity: WorkerID,
        _ manager: ManagerAddress,
        _ prepared: PreparedJob,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) {
        let session = WorkerSession(
            identity: identity,
            token: manager.token,
            manager: (manager.host, manager.port),
            onEnd: {}
        )
        self.identity = identity
        self.session = session
        self.thread = Mutex(
            try PinnedThreads(count: 1, name: "worker", isPinned: false) { _ in
                let end = try? session.run { _ in .job(prepared) }
                onEnd(.other("left: \(end ?? "it could not listen")"))
            }
        )
    }

    var summary: String { "a thread" }

    func end() { self.session.leave() }
}
