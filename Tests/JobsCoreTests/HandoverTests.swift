import ClusterCore
import CoreTypes
import Testing

@testable import JobsCore

/// The replacement of a running job in the catalog and the scheduler.
@Suite struct HandoverTests {
    private struct Log {
        var catalog = JobCatalog()
        var index: UInt64 = 0

        /// Applies a command and returns the number in its outcome, or nil if it was refused.
        @discardableResult mutating func apply(_ command: JobCommand) -> UInt64? {
            self.index += 1
            let bytes = try? self.catalog.apply(command.encoded, at: LogIndex(rawValue: self.index))
            guard case .done(let number) = JobOutcome(bytes ?? []) else { return nil }
            return number
        }

        @discardableResult mutating func replace(_ old: UInt64, newest: UInt64? = nil) -> UInt64? {
            var program = JobSubmission(name: "dir-\(self.index)/a.fl", source: [])
            (program.predecessor, program.replacesRunning) = (old, true)
            return self.apply(.replace(program, newest: newest ?? self.catalog.jobs.last?.id ?? 0))
        }

        @discardableResult mutating func checkpoint(_ number: Int64, of job: UInt64, epoch: UInt64) -> Bool {
            let checkpoint = StreamCheckpoint(job: job, stream: "s", number: number, digest: 0)
            return self.apply(.checkpoint(job, epoch: epoch, checkpoint)) != nil
        }

        func numbers(of job: UInt64) -> [Int64] { self.catalog[job]?.checkpoints.map(\.number) ?? [] }

        func decide(_ runs: [UInt64: UInt64?]) -> JobScheduler.Decision {
            let node = ReplicaID(node: 1)
            var scheduler = JobScheduler()
            scheduler.follow(self.catalog, JobOwnership(of: node, isLeader: true, managers: [node]))
            for job in scheduler.unreadJobs { scheduler.note(.streams, of: job.id) }
            let nodes = [SlotQueue.Node(id: ReplicaID(node: 1), labels: NodeLabels(), slots: 1)]
            let runs = runs.mapValues { JobScheduler.Run(epoch: $0, workerCount: 1) }
            let first = scheduler.decide(runs, nodes: nodes, at: .zero)
            // A job without a manager is started after a pause.
            return first.beginning.isEmpty ? scheduler.decide(runs, nodes: nodes, at: .seconds(2)) : first
        }
    }

    /// Job 1 runs in epoch 2 and has checkpoint 1; job 4 waits to replace it.
    private static var stopping: Log {
        var log = Log()
        log.replace(0)
        log.apply(.begin(1))
        log.checkpoint(1, of: 1, epoch: 2)
        log.replace(1)
        return log
    }

    /// Job 1 is suspended after checkpoint 2, and job 4 runs in epoch 7.
    private static var starting: Log {
        var log = Self.stopping
        log.checkpoint(2, of: 1, epoch: 2)
        log.apply(.end(1, epoch: 2, .cancelled, detail: "{}"))
        log.apply(.begin(4))
        return log
    }

    @Test func `the new job waits while the old one stops`() {
        var log = Self.stopping

        let decision = log.decide([1: 2])

        #expect(decision.cancelled == [1])
        #expect(decision.beginning.isEmpty)
        #expect(log.apply(.begin(4)) == nil)
    }

    @Test func `a run that has no epoch yet is not stopped for a replacement`() {
        #expect(Self.stopping.decide([1: nil]).cancelled.isEmpty)
    }

    @Test func `the new job gets the last checkpoint, and the old one is fenced but open`() {
        var log = Self.starting

        let isAccepted = log.checkpoint(3, of: 1, epoch: 2)

        #expect(!isAccepted)
        #expect(log.numbers(of: 4) == [2])
        #expect(log.catalog[1]?.state == .running)
        #expect(log.apply(.begin(1)) == nil)
    }

    @Test(arguments: [true, false])
    func `a confirmation or a checkpoint ends the old job`(isCheckpoint: Bool) {
        var log = Self.starting

        if isCheckpoint { log.checkpoint(3, of: 4, epoch: 7) } else { log.apply(.confirm(4, epoch: 7)) }
        log.apply(.end(4, epoch: 7, .failed, detail: "later"))

        #expect(log.catalog[1]?.state == .cancelled)
        #expect(!log.numbers(of: 4).isEmpty)
    }

    @Test func `the old job resumes if the new one fails before it is confirmed`() {
        var log = Self.starting

        log.apply(.end(4, epoch: 7, .failed, detail: "incompatible"))

        let resumed = log.decide([:]).beginning
        #expect(resumed.map(\.id) == [1])
        #expect(resumed.first?.isCancelRequested == false)
        #expect(log.numbers(of: 1) == [2])
        #expect(log.numbers(of: 4).isEmpty)
    }

    @Test func `a run that was stopping cannot end its job after the replacement is cancelled`() {
        var log = Self.stopping

        log.apply(.cancel(4))
        log.apply(.end(1, epoch: 2, .cancelled, detail: "{}"))

        #expect(log.catalog[1]?.state == .running)
    }

    @Test func `a suspended job that is cancelled does not resume`() {
        var log = Self.starting

        log.apply(.cancel(1))
        log.apply(.end(4, epoch: 7, .failed, detail: "incompatible"))

        #expect(log.catalog[1]?.state == .cancelled)
    }

    @Test func `a job that lost its manager while it stopped may still hold its sinks`() {
        var log = Self.stopping

        log.apply(.end(1, epoch: 2, .cancelled, detail: ""))

        #expect(log.catalog[4]?.handover == .recovering)
    }

    @Test func `of two requests that found nothing to replace, the second is refused`() {
        var log = Log()

        let ids = [log.replace(0, newest: 0), log.replace(0, newest: 0)]

        #expect(ids == [1, nil])
    }

    @Test func `a handover survives a snapshot`() {
        let catalog = Self.starting.catalog
        var copy = JobCatalog()

        for number in 0..<2 { _ = copy.restore((catalog.part(number) ?? [])[...]) }

        #expect(copy.heldJobs == [1: "is suspended while job-4 starts"])
    }

    // MARK: Random histories

    /// Runs that may have been fenced without knowing it, and the one sequence of checkpoints that they must extend.
    private struct World {
        struct Run {
            let job: UInt64
            let epoch: UInt64
            var checkpoint: Int64
            var isStopping = false
        }

        var log = Log()
        var runs: [Run] = []
        var newest: Int64 = 0
        var confirmedCount = 0

        mutating func schedule() {
            let decision = self.log.decide(Dictionary(self.runs.map { ($0.job, $0.epoch) }) { $1 })
            for place in self.runs.indices where decision.cancelled.contains(self.runs[place].job) {
                self.runs[place].isStopping = true
            }
            for job in decision.beginning {
                if job.isCancelRequested {
                    self.log.apply(.end(job.id, epoch: job.epoch, .cancelled, detail: ""))
                } else if let epoch = self.log.apply(.begin(job.id)) {
                    self.runs.append(Run(job: job.id, epoch: epoch, checkpoint: self.log.numbers(of: job.id).last ?? 0))
                }
            }
        }

        mutating func act(_ place: Int, _ choice: Int) {
            let run = self.runs[place]
            let isOnTrial = self.log.catalog[run.job]?.handover != nil
            if choice == 0 {
                self.runs.remove(at: place)
            } else if choice == 1, isOnTrial || run.isStopping {
                self.log.apply(.end(run.job, epoch: run.epoch, run.isStopping ? .cancelled : .failed, detail: "{}"))
                self.runs.remove(at: place)
            } else if choice == 2 {
                if self.log.apply(.confirm(run.job, epoch: run.epoch)) != nil, isOnTrial { self.confirmedCount += 1 }
            } else if self.log.checkpoint(run.checkpoint + 1, of: run.job, epoch: run.epoch) {
                #expect(run.checkpoint == self.newest, "a run has continued from an outdated checkpoint")
                self.newest += 1
                self.runs[place].checkpoint += 1
            }
        }
    }

    @Test func `in random histories one job stays open and every checkpoint follows the newest`() {
        var confirmedCount = 0
        for seed in 0..<UInt64(60) {
            var random = SplitMix64(seed: seed)
            var world = World()
            world.log.replace(0)
            for _ in 0..<150 {
                let open = world.log.catalog.jobs.filter { !$0.state.isTerminal }
                #expect(open.count { $0.handover == nil } == 1, "seed \(seed)")
                switch Int.random(in: 0..<12, using: &random) {
                case 0: world.log.replace(open.randomElement(using: &random)?.id ?? 0)
                case 1:
                    if let new = open.last, new.handover != nil, new.state == .submitted {
                        world.log.apply(.cancel(new.id))
                    }
                case 2...4: world.schedule()
                default:
                    guard let place = world.runs.indices.randomElement(using: &random) else { continue }
                    world.act(place, Int.random(in: 0..<4, using: &random))
                }
            }
            confirmedCount += world.confirmedCount
        }

        #expect(confirmedCount > 20)
    }
}
