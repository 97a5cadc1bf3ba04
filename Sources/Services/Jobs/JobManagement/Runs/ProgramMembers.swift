internal import ClusterService
internal import CoreTypes
internal import JobExecution
internal import JobsCore
internal import Platform
private import Synchronization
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

    private struct Request {
        let number: UInt64
        let worker: WorkerID
        let manager: ManagerAddress
        let reply: @Sendable (ProgramCommand) -> Void
    }

    private struct State {
        var layout: Layout
        var running: [UInt64: any LaunchedWorker] = [:]

        /// The nodes that have the files of each batch job, or nil while they are being asked.
        var readers: [(token: JobToken, nodes: Set<ReplicaID>?)] = []
        var waiting: [Request] = []
    }

    private let job: UInt64
    private let node: ClusterNode
    private let workers: ClusterWorkers
    private let state: Mutex<State>

    /// The number of batch jobs whose nodes are remembered; those of an older one are asked again.
    private static let readersLimit = 256

    init(of job: UInt64, on node: ClusterNode, _ workers: ClusterWorkers, needs: NodeNeeds) {
        (self.job, self.node, self.workers) = (job, node, workers)
        self.state = Mutex(State(layout: Layout(needs: needs)))
    }

    var needs: NodeNeeds { self.state.withLock { $0.layout.needs } }

    func update(_ change: (inout Layout) -> Void) { self.state.withLock { change(&$0.layout) } }

    /// Finds the nodes for the workers of a batch job, whose requests wait meanwhile.
    func noteReading(_ token: JobToken, inputs: [FilePatterns]) {
        let layout = self.state.withLock { state -> Layout? in
            guard !state.readers.contains(where: { $0.token == token }) else { return nil }
            state.readers = state.readers.suffix(Self.readersLimit - 1) + [(token, nil)]
            return state.layout
        }
        guard let layout, let home = layout.home else { return }
        let candidates = self.workers.nodes.meeting(layout.needs).map(\.id)
        let survey = FileSurvey(self.node) { [workers] node in workers.nodes.contains { $0.id == node } }
        do {
            try DetachedThread.start(name: "weir-survey") {
                self.start(token, on: survey.nodes(sharing: inputs, with: home, among: candidates))
            }
        } catch {
            self.start(token, on: [home])
        }
    }

    private func start(_ token: JobToken, on nodes: Set<ReplicaID>) {
        let requests = self.state.withLock { state in
            for index in state.readers.indices where state.readers[index].token == token {
                state.readers[index].nodes = nodes
            }
            defer { state.waiting.removeAll { $0.manager.token == token } }
            return state.waiting.filter { $0.manager.token == token }
        }
        for request in requests { self.launch(request) }
    }

    func request(
        _ number: UInt64,
        _ worker: WorkerID,
        _ manager: ManagerAddress,
        _ reply: @escaping @Sendable (ProgramCommand) -> Void
    ) {
        self.launch(Request(number: number, worker: worker, manager: manager, reply: reply))
    }

    private func launch(_ request: Request) {
        let found = self.state.withLock { state -> (layout: Layout, isBatch: Bool)? in
            guard let reader = state.readers.first(where: { $0.token == request.manager.token }) else {
                return (state.layout, false)
            }
            guard let nodes = reader.nodes else {
                state.waiting.append(request)
                return nil
            }
            var layout = state.layout
            layout.needs.seeing = nodes
            return (layout, true)
        }
        guard let (layout, isBatch) = found, let home = layout.home else { return }
        let (place, candidates) = (request.worker.place, self.workers.nodes.meeting(layout.needs).map(\.id))
        // A stream has fewer workers than it was granted if its parallelism is lower.
        let count =
            layout.shares.count > place && !isBatch ? min(layout.shares.count, layout.workerCount) : layout.workerCount
        let nodes = MemberPlacement.nodes(
            count: max(count, place + 1),
            home: home,
            candidates: candidates,
            shares: isBatch ? [] : layout.shares
        )
        let worker = self.workers.launchMember(
            request.worker,
            of: self.job,
            on: layout.needs,
            at: nodes.isEmpty ? nil : nodes[place],
            manager: request.manager
        ) { end in
            self.state.withLock { $0.running[request.number] = nil }
            request.reply(.workerEnded(request.number, how: end.text))
        }
        self.state.withLock { $0.running[request.number] = worker }
    }

    func release(_ number: UInt64) {
        let (worker, unstarted) = self.state.withLock { state in
            defer { state.waiting.removeAll { $0.number == number } }
            return (state.running.removeValue(forKey: number), state.waiting.first { $0.number == number })
        }
        worker?.end()
        unstarted?.reply(.workerEnded(number, how: "was cancelled before it started"))
    }

    /// Terminates all workers, because the process that requested them has exited.
    func dismissAll() {
        let running = self.state.withLock { state in
            (state.readers, state.waiting) = ([], [])
            return exchange(&state.running, with: [:]).values.map { $0 }
        }
        for worker in running { worker.end() }
    }
}
