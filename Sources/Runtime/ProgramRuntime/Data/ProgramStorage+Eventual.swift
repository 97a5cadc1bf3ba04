internal import Engine
internal import Environment
internal import EventualService
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform

/// The eventually consistent data of a program that has no cluster.
///
/// Isolation: any thread.
final class StandaloneEventualStore: Sendable {
    private struct Open {
        let store: LocalEventualStore
        let lock: DirectoryLock?
        let server: WorkerEventualServer?
    }

    private let open = Mutex<Open?>(nil)

    var store: LocalEventualStore? { self.open.withLock { $0?.store } }

    /// Opens the store.
    ///
    /// If `directory` is nil, the data is lost when the program ends.
    func open(
        directory: String?,
        hasWorkers: Bool,
        warn: @escaping @Sendable (String) -> Void
    ) throws -> LocalEventualStore {
        try self.open.withLock { open in
            if let open { return open.store }
            var lock: DirectoryLock?
            if let directory {
                try PrivateDisk().createDirectory(directory)
                lock = try DirectoryLock(directory)
                guard lock != nil else {
                    let detail = "another process is using it"
                    throw EnvironmentError("open '\(directory)'", reason: .alreadyExists, detail: detail)
                }
            }
            let store = try LocalEventualStore(LocalEventualStore.Configuration(directory: directory, warn: warn))
            // If the server fails to start, workers get an error when they try to call it.
            open = Open(store: store, lock: lock, server: hasWorkers ? try? WorkerEventualServer(store) : nil)
            return store
        }
    }

    func close() {
        let open = self.open.withLock { $0.take() }
        withExtendedLifetime(open) {
            open?.server?.close()
            open?.store.close()
        }
    }
}

extension ProgramContext {
    /// Returns the eventually consistent store of the program's cluster, or a local store if the program has no
    /// cluster.
    func openEventual() throws(EvaluationError.Code) -> any EventualStore {
        if let store = self.membership.eventual ?? self.options.eventual { return store }
        switch self.options.actors {
        case .simulated: throw EventualCalls.notSimulated
        case .nowhere(let reason): throw .host(message: reason)
        case .process, .cluster: break
        }
        guard self.hasOwnData else {
            throw .host(message: "the cluster's eventually consistent data is not accessible here")
        }
        do {
            return try self.data.eventual.open(
                directory: self.data.directory.map { "\($0)/eventual" },
                hasWorkers: self.options.settings.workerCount != nil
            ) { [observer = self.observer] in observer.log(.warning, $0) }
        } catch {
            throw .host(message: "\(error)")
        }
    }

    /// Returns the eventually consistent store for the program's actors, or nil if the program does not use one.
    func eventualStoreForActors() throws(EvaluationError.Code) -> (any EventualStore)? {
        self.mayUseEventual ? try self.openEventual() : nil
    }

    /// Returns the handle through which a job's functions access the eventually consistent store.
    ///
    /// The store is opened eagerly, because worker processes connect to it.
    func jobDataAccess() -> JobDataAccess? {
        guard self.mayUseEventual else { return nil }
        let store = Result { () throws(EvaluationError.Code) in try self.openEventual() }
        return JobDataAccess { store }
    }

    /// Waits until the program's writes to the eventually consistent store are on disk.
    func flushEventual() throws(EvaluationError.Code) {
        guard self.mayUseEventual else { return }
        try self.data.eventual.store?.flush()
        try (self.membership.eventual ?? self.options.eventual)?.flush()
    }
}
