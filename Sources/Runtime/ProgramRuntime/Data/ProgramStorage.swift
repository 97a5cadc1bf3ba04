internal import ClusterService
internal import DataCore
internal import DataService
internal import Environment
internal import FluentSyntax
internal import Platform
internal import Synchronization

/// The exact data of a running program: those of the cluster that it belongs to, or its own.
///
/// Isolation: any thread.
final class ProgramStorage: Sendable {
    private struct State {
        /// For the data that the program begins with, and for those of the cluster that it has joined.
        var first: JournalWriter?
        var joined: JournalWriter?

        /// Ends the log that is the program's own.
        var close: (@Sendable () -> Void)?
    }

    /// Where its own are kept; nil: they are gone with the program.
    let directory: String?
    let eventual = StandaloneEventualStore()
    private let shared: (any DataLog)?
    private let home: ActorHome
    private let warn: @Sendable (String) -> Void
    private let state = Mutex(State())

    /// `warn` gets what happens to the data, for people.
    init(_ options: RunOptions, warn: @escaping @Sendable (String) -> Void) {
        self.shared = options.data
        self.home = options.actors
        self.directory = options.streaming.stateDirectory.map { "\($0)/data" }
        self.warn = warn
    }

    /// `joined`: The log of the cluster that the program has joined by now.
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
        case (.cluster(let cluster), let log?, _): return (log, ProgramJournal(job: cluster.job, epoch: cluster.epoch))
        case (_, let log?, _): return (log, Self.makeJournal())
        case (_, nil, let directory?):
            let log = try StoredDataLog(directory: directory, note: self.warn)
            state.close = { log.close() }
            return (log, Self.makeJournal())
        case (_, nil, nil):
            let log = try LocalDataLog()
            state.close = { log.close() }
            return (log, nil)
        }
    }

    private func makeWriter(_ log: any DataLog, _ journal: ProgramJournal?) throws -> JournalWriter {
        try JournalWriter(log, journal: journal, onRefusal: .stop) { [warn] warning in
            switch warning {
            case .storeFull: warn("the program waits: \(DataCalls.refusal(.full).message)")
            case .journalFull:
                warn("the program has done more than its journal keeps: it continues, but fails if its node is lost")
            case .discarded: preconditionFailure("a program's writer stops instead of discarding a write")
            }
        }
    }

    private static func makeJournal() -> ProgramJournal { ProgramJournal(client: SystemEntropy().next()) }

    var writers: [JournalWriter] { self.state.withLock { [$0.first, $0.joined] }.compactMap(\.self) }

    func close() {
        self.eventual.close()
        for writer in self.writers { writer.close() }
        self.state.withLock { $0.close.take() }?()
    }
}

extension ProgramContext {
    /// Whether nobody else reaches the program's exact data.
    var hasOwnData: Bool { self.options.data == nil && self.membership.data == nil }

    /// The way to the exact data of the program's cluster, or to its own where it has none.
    func openData() throws(EvaluationError.Code) -> JournalWriter {
        do { return try self.data.open(joined: self.membership.data) } catch { throw .host(message: "\(error)") }
    }

    func calls(_ writer: JournalWriter, timeoutMilliseconds: Int64 = DataCalls.unlimited) -> DataCalls {
        DataCalls(writer.log, timeoutMilliseconds: timeoutMilliseconds) { self.wasCancelled }
    }

    /// Waits until the log has all that the program has done.
    func flushData() throws(EvaluationError.Code) {
        try self.flushEventual()
        for writer in self.data.writers { try writer.flush(by: self.calls(writer)) }
    }
}
