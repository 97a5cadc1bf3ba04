import CoreTypes
import Foundation
import JobsCore
import ModelConnectors
import SimulatedKernel

/// The programs or views of a run, as their operator sees them.
protocol Pipeline: AnyObject {
    func deploy()

    /// Runs a command or an experiment that is specific to this kind of pipeline.
    func perform(_ kind: EventKind, _ random: inout SplitMix64)

    /// Checks the rules that hold at all times, even during faults.
    func observe()

    /// Describes the output that is missing up to a burst, and resumes a job that has stopped for a valid reason.
    func missingOutput(upTo burst: Int) -> String?

    /// Describes a warning or a file that should have disappeared.
    func leftover() -> String?

    /// Describes a status that lacks a warning of one of the kinds, or does not name its cause.
    func wrongStatus(_ kinds: [HealthWarning.Kind], cause: String) -> String?

    /// Stops everything, and checks that nothing is left.
    func remove()
}

/// One run: a pipeline is deployed, lives through its events, recovers and is removed.
final class Life {
    let world: World
    let hosts: Hosts
    let faults: Faults
    let feed: Feed
    let children: ModelChildren

    /// Whether an experiment has stopped the pipeline for good.
    var hasEnded = false

    /// The time in which all nodes learn that the last one has been upgraded.
    private static let upgradeMilliseconds = 5_000

    /// The commands that wait for the operator.
    private var commands: [Event] = []

    private(set) lazy var pipeline: any Pipeline =
        switch self.world.plan.shape {
        case .local: LocalStream(self)
        case .job, .chain: ClusterStreams(self)
        case .views: Views(self)
        case .rounds: BatchPrograms(self, Rounds(self.world))
        case .words: BatchPrograms(self, WordCount(self.hosts))
        case .timing: TimedStreams(self)
        }

    init(_ world: World) {
        self.world = world
        self.hosts = Hosts(world)
        self.faults = Faults(self.hosts)
        self.feed = Feed(world)
        self.children = ModelChildren(world)
    }

    func start() {
        for event in self.world.plan.events where EventKind.startFaults.contains(event.kind) {
            var random = self.begin(event)
            _ = self.children.perform(event.kind, &random)
        }
        self.pipeline.deploy()
        self.expectProgress()
        if self.world.plan.callsPython, self.world.reached.contains("failure of a job") {
            self.world.violate(
                "a stream restarts if it loses a child before its first checkpoint",
                "its job has failed"
            )
        }
        self.world.spawn {
            while !self.hasEnded {
                self.pipeline.observe()
                self.world.pause(self.world.plan.shape == .views ? 500 : 3_000)
            }
        }
    }

    func run() -> Never {
        self.start()
        let joins = self.world.plan.events.compactMap { event in
            event.time.map { time in
                self.world.spawn {
                    self.world.pause(time)
                    self.perform(event)
                }
            }
        }
        for join in joins { join() }
        self.faults.disarm()
        self.children.armed = []
        self.world.note("the faults have ended")
        self.expectRecovery()
        if self.hosts.isMixed {
            self.world.pause(Self.upgradeMilliseconds)
            self.hosts.finishUpgrade()
            self.expectRecovery()
        }
        for event in self.world.plan.events where event.time == nil {
            self.experiment(event)
            if !self.hasEnded { self.expectRecovery() }
        }
        self.pipeline.remove()
        self.world.finish()
    }

    private func expectProgress() {
        let burst = self.feed.burst + 1
        self.world.expect("the output equals a recomputation") {
            self.feed.burst < burst ? "the input has stopped" : self.pipeline.missingOutput(upTo: burst)
        }
    }

    /// Waits until the armed faults of Python processes have struck.
    func expectChildFaults() {
        guard !self.children.armed.isEmpty else { return }
        self.world.expect("a scenario reaches its faults") { self.children.armed.first.map { "\($0)" } }
    }

    func expectRecovery() {
        self.expectProgress()
        self.world.expect("the warnings and files of ended problems disappear", problem: self.pipeline.leftover)
    }

    private func begin(_ event: Event) -> SplitMix64 {
        self.world.note("EVENT \(event)")
        self.world.reached.insert("event \(event.kind)")
        return SplitMix64(seed: event.seed)
    }

    func perform(_ event: Event) {
        guard !EventKind.startFaults.contains(event.kind) else { return }
        var random = self.begin(event)
        if self.children.perform(event.kind, &random) { return }
        if self.faults.perform(event.kind, &random) { return }
        switch event.kind {
        case .addPartition: self.feed.addPartition(to: "in")
        case .blockPartition:
            let partition = random.next(in: 0..<self.feed.partitionCounts["in", default: 1])
            self.world.broker.change { $0.block("in", partition: partition, by: "\(event.number)", true) }
            self.world.pause(random.next(in: 3_000..<15_000))
            self.world.broker.change { $0.block("in", partition: partition, by: "\(event.number)", false) }
        case .addField:
            self.feed.addedFieldCount += 1
            self.world.database.change { $0.addColumn("added\(self.feed.addedFieldCount)", .bigint, to: "a") }
        case .expireInput:
            self.world.broker.change { broker in
                for (partition, position) in broker.published("in") {
                    broker.expire("in", partition: partition, before: position)
                }
            }
        case .loseSlot where self.world.plan.shape == .views && random.next(in: 0..<2) == 0:
            let table: String = random.pick(Feed.tables)
            self.world.database.change { $0.rewrite(table) }
        case .loseSlot: self.world.database.change { for slot in $0.slots.keys { $0.dropSlot(slot) } }
        case .moveOutput:
            self.world.bucket.change { bucket in
                for (url, bytes) in bucket.objects(under: "s3://lake/out/part-") {
                    bucket.remove(url)
                    bucket.put("s3://archive/\(event.number)/\(url.dropFirst(5))", bytes, modifiedAt: 0)
                }
            }
        default:
            self.commands.append(event)
            guard self.commands.count == 1 else { return }
            while let next = self.commands.first {
                random = SplitMix64(seed: next.seed)
                self.pipeline.perform(next.kind, &random)
                self.commands.removeFirst()
            }
        }
    }

    func experiment(_ event: Event) {
        var random = self.begin(event)
        switch event.kind {
        case .watchOutage, .restartInOutage:
            self.world.duringOutage(of: self.world.plan.source == .topic ? .broker : .database) {
                if event.kind == .restartInOutage { self.hosts.withoutPower { self.world.pause(500) } }
                self.expectStatus([.source, .sink, .starting, .retrying], cause: "did not respond")
                if event.kind == .restartInOutage { self.world.pause(random.pick([1_000, 1_000, 40_000])) }
            }
        case _ where NodeExperiments.kinds.contains(event.kind): NodeExperiments(self).perform(event.kind, &random)
        case .badRecord:
            self.hasEnded = true
            self.feed.writeMalformedRecord()
            self.expectStatus([.failed, .restarting], cause: "JSON")
        case .expireUnread, .recreateInput:
            self.hasEnded = true
            self.hosts.withoutPower {
                self.feed.write()
                self.world.broker.change {
                    event.kind == .expireUnread ? $0.expire("in", partition: 0) : $0.recreate("in")
                }
                for _ in 0..<random.pick([0, self.feed.burst + 5]) { self.feed.write() }
            }
            self.expectStatus([.failed, .restarting], cause: event.kind == .expireUnread ? "deleted" : "recreated")
        default: self.pipeline.perform(event.kind, &random)
        }
    }

    func expectStatus(_ kinds: [HealthWarning.Kind], cause: String) {
        self.world.expect("every status names the cause of a problem") {
            self.pipeline.wrongStatus(kinds, cause: cause)
        }
    }
}

extension JobHealth {
    /// Returns a warning about a problem that has ended; `restarted` lasts ten minutes by design.
    func leftover(except kinds: [HealthWarning.Kind] = []) -> String? {
        let lasting = kinds + [.restarted]
        let warning = self.warnings.first {
            !lasting.contains($0.kind) && ($0.severity != .note || $0.kind == .starting)
        }
        return warning?.line ?? (self.status == .unknown ? "the health is unknown" : nil)
    }

    func names(_ kinds: [HealthWarning.Kind], cause: String) -> Bool {
        self.hasProblem && self.warnings.contains { kinds.contains($0.kind) && $0.text.contains(cause) }
    }
}
