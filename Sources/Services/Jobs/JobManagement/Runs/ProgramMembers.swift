internal import ClusterService
internal import CoreTypes
internal import JobExecution
internal import JobsCore
private import Locks
internal import Platform
internal import WorkerService

/// The additional workers that the process of a program with streams has requested.
///
/// Isolation: any thread.
final class ProgramMembers: Sendable {
    /// Where the program runs, and where its workers may run.
    struct Layout {
        var home: ReplicaID?
        var needs: NodeNeeds

        /// The number of workers of each stream, and the shares by which they return to their files.
        var workerCount = 1
        var shares: [CheckpointShare] = []
    }

    private struct State {
        var layout: Layout
        var running: [UInt64: any LaunchedWorker] = [:]

        /// The placement of each batch job, or nil if the program runs a release that lists only its own node's files.
        var readers: [(token: JobToken, placement: InputPlacement?)] = []
    }

    private let job: UInt64
    private let workers: ClusterWorkers
    private let state: Mutex<State>

    /// The number of batch jobs whose nodes are remembered; the program repeats them before each request.
    private static let readersLimit = 256

    init(of job: UInt64, _ workers: ClusterWorkers, needs: NodeNeeds) {
        (self.job, self.workers) = (job, workers)
        self.state = Mutex(State(layout: Layout(needs: needs)))
    }

    var needs: NodeNeeds { self.state.withLock { $0.layout.needs } }

    func update(_ change: (inout Layout) -> Void) { self.state.withLock { change(&$0.layout) } }

    /// Records where the workers of a batch job must run.
    func noteReading(_ token: JobToken, _ placement: InputPlacement?) {
        self.state.withLock { state in
            guard !state.readers.contains(where: { $0.token == token }) else { return }
            state.readers = state.readers.suffix(Self.readersLimit - 1) + [(token, placement)]
        }
    }

    func request(
        _ number: UInt64,
        _ worker: WorkerID,
        _ manager: ManagerAddress,
        _ reply: @escaping @Sendable (ProgramCommand) -> Void
    ) {
        var (layout, reader) = self.state.withLock { ($0.layout, $0.readers.first { $0.token == manager.token }) }
        guard let home = layout.home else { return }
        let (place, isBatch) = (worker.place, reader != nil)
        if isBatch {
            layout.needs.seeing = reader?.placement == nil ? [home] : reader?.placement?.allowed.dropFirst(place).first
        }
        let candidates = self.workers.nodes.meeting(layout.needs).map(\.id)
        let planned = reader?.placement?.nodes.dropFirst(place).first
        // A stream has fewer workers than it was granted if its parallelism is lower.
        let count =
            layout.shares.count > place && !isBatch ? min(layout.shares.count, layout.workerCount) : layout.workerCount
        let nodes = MemberPlacement.nodes(
            count: max(count, place + 1),
            home: home,
            candidates: candidates,
            shares: isBatch ? [] : layout.shares
        )
        // The first worker of a stream is the program's own process, but that of a batch job goes where its files are.
        let usual: ReplicaID? =
            nodes.isEmpty ? nil : candidates.contains(nodes[place]) ? nodes[place] : candidates.first
        let launched = self.workers.launchMember(
            worker,
            of: self.job,
            on: layout.needs,
            at: candidates.first { $0 == planned } ?? usual,
            manager: manager
        ) { end in
            self.state.withLock { $0.running[number] = nil }
            reply(.workerEnded(number, how: end.text))
        }
        self.state.withLock { $0.running[number] = launched }
    }

    func release(_ number: UInt64) { self.state.withLock { $0.running.removeValue(forKey: number) }?.end() }

    /// Terminates all workers, because the process that requested them has exited.
    func dismissAll() {
        let running = self.state.withLock { state in
            state.readers = []
            return exchange(&state.running, with: [:]).values.map { $0 }
        }
        for worker in running { worker.end() }
    }
}
