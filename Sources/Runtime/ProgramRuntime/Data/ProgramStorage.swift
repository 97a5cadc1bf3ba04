internal import ClusterService
internal import DataCore
internal import DataService
internal import Environment
internal import FluentSyntax
internal import JobExecution
internal import Locks
internal import Platform

/// The transactional store of a running program: either the cluster's store or a local one.
///
/// Isolation: any thread.
final class ProgramStorage: Sendable {
    private struct State {
        /// The writer for the store that the program starts with.
        ///
        /// `joined` is the writer for the store of a cluster that the program joins later.
        var first: JournalWriter?
        var joined: JournalWriter?

        /// A function that closes the program's own log.
        var close: (@Sendable () -> Void)?
    }

    /// The directory of the program's own store, or nil if the data is lost when the program ends.
    let directory: String?
    let localJournal: LocalJournal?
    let eventual = StandaloneEventualStore()
    private let shared: (any DataLog)?
    private let home: ActorHome
    private let warn: @Sendable (String) -> Void
    private let state = Mutex(State())

    /// Creates the storage.
    ///
    /// `warn` receives human-readable warnings about the store.
    init(_ options: RunOptions, journal: LocalJournal? = nil, warn: @escaping @Sendable (String) -> Void) {
        self.shared = options.data
        self.home = options.actors
        self.directory = options.dataDirectory ?? options.streaming.stateDirectory.map { "\($0)/data" }
        self.localJournal = journal
        self.warn = warn
    }

    /// Returns the writer for the current store.
    ///
    /// `joined` is the log of the cluster that the program has joined, if any.
    func open(joined: (any DataLog)?) throws -> JournalWriter {
        try self.state.withLock { state in
            if let joined {
                let writer = try state.joined ?? self.makeWriter(joined, Self.makeJournal())
                state.joined = writer
                return writer
            }
            if let first = state.first { return first }
            let (log, journal) = try self.openFirst(&state)
            let writer = try self.makeWriter(log, journal)
            state.first = writer
            return writer
        }
    }

    private func openFirst(_ state: inout State) throws -> (any DataLog, ProgramJournal?) {
        switch (self.home, self.shared, self.directory) {
        case (.nowhere(let reason), _, _): throw ClusterError.refused(reason)
        case (.simulated(let log), _, _): return (log, nil)
        case (.cluster(let cluster), let log?, _):
            return (log, ProgramJournal(job: cluster.inheritedJournal ?? cluster.job, epoch: cluster.epoch))
        case (_, let log?, _): return (log, Self.makeJournal())
        case (_, nil, let directory?):
            let log = try StoredDataLog(directory: directory, note: self.warn)
            state.close = { log.close() }
            return (log, self.localJournal?.journal ?? Self.makeJournal())
        case (_, nil, nil):
            let log = try LocalDataLog()
            state.close = { log.close() }
            return (log, nil)
        }
    }

    private func makeWriter(_ log: any DataLog, _ journal: ProgramJournal?) throws -> JournalWriter {
        try JournalWriter(log, journal: journal, onRefusal: .stop) { [warn] warning in
            switch warning {
            case .storeFull: warn("the program is waiting: \(DataCalls.refusal(.full).message)")
            case .journalFull:
                warn("the program's journal is full; the program continues, but cannot resume if it is interrupted")
            case .discarded: preconditionFailure("a program's writer stops instead of discarding a write")
            }
        }
    }

    private static func makeJournal() -> ProgramJournal { ProgramJournal(client: SystemEntropy().next()) }

    var writers: [JournalWriter] { self.state.withLock { [$0.first, $0.joined] }.compactMap(\.self) }

    /// Closes the store; `hasEnded` means that no later run continues this one.
    func close(hasEnded: Bool = false) {
        self.eventual.close()
        for writer in self.writers { writer.close() }
        if hasEnded, let log = self.state.withLock({ $0.first?.log }) {
            do { try self.localJournal?.end(in: log) } catch {
                self.warn("the next run continues this one, because its end was not recorded: \(error.message)")
            }
        }
        self.state.withLock { $0.close.take() }?()
    }
}

extension ProgramContext {
    /// Whether the transactional store is private to this program.
    var hasOwnData: Bool { self.options.data == nil && self.membership.data == nil }

    /// Returns the writer for the transactional store of the program's cluster, or for its own store if it has no
    /// cluster.
    func openData() throws(EvaluationError.Code) -> JournalWriter {
        do { return try self.data.open(joined: self.membership.data) } catch { throw .host(message: "\(error)") }
    }

    func calls(_ writer: JournalWriter, timeoutMilliseconds: Int64 = DataCalls.unlimited) -> DataCalls {
        DataCalls(writer.log, timeoutMilliseconds: timeoutMilliseconds) { self.wasCancelled }
    }

    /// Waits until all of the program's writes have committed.
    func flushData() throws(EvaluationError.Code) {
        try self.flushEventual()
        for writer in self.data.writers { try writer.flush(by: self.calls(writer)) }
    }
}
