internal import Environment
internal import JobExecution
internal import JobManagement
internal import JobsCore
internal import Locks
internal import Platform
internal import WorkerService

/// A launcher that asks a program's manager to start workers on other nodes for the program's streams and jobs.
final class RequestedWorkers: WorkerLauncher {
    private struct State {
        var lastNumber: UInt64 = 0
        var onEnd: [UInt64: @Sendable (ProcessEnd) -> Void] = [:]
        var send: @Sendable (ProgramEvent) -> Void = { _ in }
    }

    private let state = Mutex(State())

    /// Sets the function that sends an event to the manager, which must precede the launch of any worker.
    func connect(_ send: @escaping @Sendable (ProgramEvent) -> Void) { self.state.withLock { $0.send = send } }

    func launch(
        _ worker: WorkerID,
        manager: ManagerAddress,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) -> any LaunchedWorker {
        self.request(worker, manager: manager, reportsAllExits: false, onEnd)
    }

    package var reportingAllExits: any WorkerLauncher { WaitedWorkers(requested: self) }

    /// A launcher for a batch job, whose workers do not follow the placement of the streams.
    var forBatchJobs: any WorkerLauncher { WaitedWorkers(requested: self, placement: InputPlacement.bytes(of: nil)) }

    fileprivate func send(_ event: ProgramEvent) { self.state.withLock { $0.send }(event) }

    fileprivate func request(
        _ worker: WorkerID,
        manager: ManagerAddress,
        reportsAllExits: Bool,
        _ onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) -> any LaunchedWorker {
        let number = self.state.withLock { state in
            state.lastNumber += 1
            state.onEnd[state.lastNumber] = onEnd
            return state.lastNumber
        }
        let address = WorkerAddress(place: 0, host: manager.host, port: manager.port)
        let send = self.state.withLock { $0.send }
        send(.request(number, worker, address, manager.token))
        return RequestedWorker {
            // Drop the exit callback, because it may be the last reference that keeps a stream's sinks open.
            if !reportsAllExits { self.state.withLock { _ = $0.onEnd.removeValue(forKey: number) } }
            send(.release(number))
        }
    }

    /// Reports that a worker has exited.
    func end(_ number: UInt64, _ end: ProcessEnd) {
        let onEnd = self.state.withLock { $0.onEnd.removeValue(forKey: number) }
        onEnd?(end)
    }

    private struct RequestedWorker: LaunchedWorker {
        let release: @Sendable () -> Void

        var summary: String { "a worker on another node" }

        func end() { self.release() }
    }
}

/// A worker launcher for batch jobs that reports the exit of every worker.
///
/// This is needed because leftover output can be removed only after all writers have stopped.
private struct WaitedWorkers: WorkerLauncher {
    let requested: RequestedWorkers

    /// The encoded placement, or nil if the manager may run a release that knows none.
    var placement: [UInt8]?

    func following(_ placement: InputPlacement) -> any WorkerLauncher {
        WaitedWorkers(
            requested: self.requested,
            placement: self.placement.map { _ in InputPlacement.bytes(of: placement) }
        )
    }

    func launch(
        _ worker: WorkerID,
        manager: ManagerAddress,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) -> any LaunchedWorker {
        if let placement { self.requested.send(.reading(manager.token, inputs: placement)) }
        return self.requested.request(worker, manager: manager, reportsAllExits: true, onEnd)
    }
}
