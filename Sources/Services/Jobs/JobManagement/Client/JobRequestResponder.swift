internal import ClusterService
internal import FoundationEssentials
internal import JobsCore
internal import Platform
internal import Telemetry

/// A handler for requests from other nodes about the jobs that this node manages and the files on its disks.
struct JobRequestResponder: Sendable {
    /// A snapshot of the jobs that this node manages.
    struct Managed: Sendable {
        let runs: [UInt64: any ManagedRun]

        /// The reason why each waiting job has not started.
        let waiting: [UInt64: String]
        let catalog: JobCatalog?

        /// The number of warnings that the runs share in one reply.
        private static let warningBudget = 512

        var health: [UInt64: JobHealth] {
            let now = SystemWallClock().millisecondsSince1970
            return self.runs.reduce(into: [:]) { found, run in
                let health = self.catalog?[run.key]?.health(run.value.progress, now: now)
                found[run.key] = health?.abridged(to: Self.warningBudget / self.runs.count)
            }
        }
    }

    let workers: ClusterWorkers
    let keeper: StateKeeper
    let savepoints: SavepointCopier
    let files: FileViewer
    let histories: MetricHistories

    /// Responds to a request.
    ///
    /// The `give` callback is called once, on any thread.
    func reply(_ request: [UInt8], _ managed: Managed, _ give: @escaping @Sendable (NodeReply) -> Void) {
        do {
            switch try NodeRequest(request) {
            case .copy(let order, let job, let epoch):
                let workers = self.workers
                self.keeper.copy(order, job: job, epoch: epoch, isFree: { workers.endProgram(job) }, give)
            case .share(let command, let job, let epoch): self.keeper.perform(command, job: job, epoch: epoch, give)
            case .keepOnly(let jobs, let newest):
                self.keeper.keepOnly(jobs, through: newest)
                give(.done)
            case .progress(let job):
                let waiting = managed.waiting[job].map {
                    JobProgressReport(situation: $0, streams: [], startup: JobStartup($0))
                }
                give((managed.runs[job]?.progress ?? waiting).map { .progress($0) } ?? .notManaged)
            case .startups: give(Self.json(managed.runs.compactMapValues { $0.progress?.startup }))
            case .health: give(Self.json(managed.health))
            case .log(let job): give(.bytes(self.workers.logs.text(of: job)))
            case .runs: give(.jobs(managed.runs.keys.sorted()))
            case .history(let job): give(Self.json(self.histories.series(of: job)))
            case .load:
                let (count, memory) = (self.workers.runningCount, self.workers.memory.report)
                give(
                    Self.json(
                        NodeLoad(workers: count, slots: self.workers.node.configuration.slotCount, memory: memory)
                    )
                )
            case .probe(let request): self.workers.monitor.respond(to: request) { give(Self.json($0)) }
            case .hold(let job, let interval):
                self.workers.commits.hold(job, interval: interval)
                give(.done)
            case .sample(let job, let request):
                guard let run = managed.runs[job] else { return give(.notManaged) }
                give(
                    Self.json(
                        self.workers.versions.hasSections ? run.samples?.poll(request) ?? .noStream : .unsupported
                    )
                )
            case .fitness: give(Self.json(self.workers.monitor.report))
            case .slots: give(.size(Int64(self.workers.node.configuration.slotCount)))
            case .trace(let id): give(.bytes(self.workers.traces.store.spans(of: id).message))
            case .save(let job, let directory, let request):
                give(self.savepoints.save(request, job: job, to: directory))
            case .file(let request): self.files.serve(request, give)
            case .find(let inputs): self.files.find(inputs, give)
            case .hasDirectory(let path): self.files.find(directory: path, give)
            case .files(let order, let start): self.files.list(order, from: start, give)
            case .check(let splits, let listing): self.files.check(splits, of: listing, give)
            case .inspect(let order): self.files.inspector.inspect(order, give)
            case .results(let directory, let byteCount, let place):
                self.files.read(directory, holding: byteCount, from: place, give)
            case let query: self.keeper.reply(query, give)
            }
        } catch {
            give(.problem("the request cannot be decoded: \(error)"))
        }
    }

    /// Encodes a value as a JSON reply.
    ///
    /// Only the dashboard needs these replies, and nodes that run older versions do not send them.
    private static func json(_ value: some Encodable) -> NodeReply {
        // Encoding strings and numbers cannot fail.
        .bytes((try? JSONEncoder().encode(value)).map { Array($0) } ?? [])
    }

    /// Stops the checkpoint copies and file reads that are in progress.
    func close() {
        self.savepoints.close()
        self.files.close()
        self.keeper.close()
    }
}
