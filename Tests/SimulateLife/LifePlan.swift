import CoreTypes

/// Something that happens to a pipeline.
enum EventKind: String, CaseIterable {
    // Faults, which may overlap with each other and with the operator's commands.
    case killWorker, killAtStart, killAtFailpoint, freezeWorker, slowWorker, cutPower, fillDisk, outage, loseResponses
    case killNode, stopNode, restartAll, freezeNode, isolateNode, breakLink, loseRoute, slowNetwork, damageBlob
    case scarceMemory, killSQLProcess, upgrade
    case killChildren, crashChild, hangChild, malformedReply

    // Faults that are armed before the pipeline is deployed, so that they precede its first checkpoint.
    case loseChildAtLoad, loseChildAtFirstCall

    // Changes in the external systems.
    case addPartition, blockPartition, expireInput, addField, moveOutput, loseSlot

    // Commands, which the operator runs one at a time.
    case replace, rescale, stopAndResume, savepoint, editSource, editSink, refresh, rebuild, addView

    // Experiments, which run alone on a healthy pipeline, and therefore have stricter expectations.
    case watchOutage, restartInOutage, watchRestart, crowdMemory, restoreBackup, relaxSink, renameSink, runReports
    case lastingBrokenLink, lastingFullDisk, lastingLostRoute, drainNode, loseMember
    case slowClock, endSplit, fenceLate, pauseNodes
    case crashChildAlways, crashNewChildAlways, submitWrongPython

    // Experiments after which a pipeline does not continue.
    case badRecord, expireUnread, recreateInput, recreateOutput, cancelInRestart, exchangeColumns, rebuildExpired

    static let childFaults: [Self] = [.killChildren, .crashChild, .hangChild, .malformedReply]
    static let startFaults: [Self] = [.loseChildAtLoad, .loseChildAtFirstCall]
    static let childExperiments: [Self] = [.crashChildAlways, .crashNewChildAlways, .submitWrongPython]

    var needsPython: Bool { (Self.childFaults + Self.startFaults + Self.childExperiments).contains(self) }
}

struct Event: CustomStringConvertible {
    let number: Int
    let kind: EventKind

    /// The time since the first checkpoint in milliseconds, or nil for an experiment, which follows all other events.
    let time: Int?

    /// The seed of the event's own choices, which stay the same if other events are removed.
    let seed: UInt64

    var description: String { "\(self.number): \(self.kind) \(self.time.map { "at \($0) ms" } ?? "afterwards")" }
}

/// The pipeline and the events that a seed chooses.
struct LifePlan: CustomStringConvertible {
    enum Shape: String, CaseIterable {
        case local, job, chain, views, rounds, words, timing

        var isBatch: Bool { self == .rounds || self == .words }
    }

    enum Language: String { case fl, sql }
    enum Operation { case copy, count, window }
    enum Source { case topic, database }
    enum Sink { case topic, bucket, map, view }

    let shape: Shape
    let language: Language
    let operation: Operation
    let source: Source
    let sink: Sink
    let workerCount: Int
    let nodeCount: Int

    /// The checkpoint interval or the freshness, or nil for the default.
    let intervalMilliseconds: Int?

    /// Whether the input starts with a malformed record, which the program skips.
    let skipsErrors: Bool

    /// Whether a FluentAI count is emitted by clock timers, and a FluentAI window uses `accumulate`.
    let isCustom: Bool

    /// Whether the last stream passes its IDs through a Python function.
    let callsPython: Bool
    let preemptionPerMille: Int
    let timerMilliseconds: Int64
    var events: [Event] = []

    /// Whether the cluster writes the formats of the previous release until its upgrade.
    var startsMixed: Bool { self.events.contains { $0.kind == .upgrade } }

    /// The first seed with ``isCustom``, which is far above the usual seeds so that they keep their programs.
    private static let firstCustomSeed: UInt64 = 1_000_000_000

    /// The seeds with ``callsPython``, which have their own range for the same reason.
    static let pythonSeeds: Range<UInt64> = 2_000_000_000..<2_001_000_000

    init(seed: UInt64, shape: Shape?) {
        self.callsPython = Self.pythonSeeds.contains(seed) && ![.views, .rounds, .words, .timing].contains(shape)
        self.isCustom = seed >= Self.firstCustomSeed && seed.isMultiple(of: 2)
        var random = SplitMix64(seed: seed)
        let chosen = random.pick([Shape.local, .local, .local, .job, .job, .job, .job, .chain, .views, .views])
        let shape = shape ?? (self.callsPython && chosen == .views ? .job : chosen)
        self.shape = shape
        self.language = shape == .views || self.callsPython ? .sql : shape.isBatch ? .fl : random.pick([.fl, .sql])
        self.operation = shape == .views ? .count : shape == .chain ? .window : random.pick([.copy, .count, .window])
        self.source = shape == .views && random.chance(percent: 60) ? .database : .topic
        let isUpdating = self.language == .sql && self.operation == .count
        let other: Sink = !isUpdating ? .bucket : shape == .job ? .map : .topic
        self.sink = shape == .views ? .view : shape.isBatch ? .bucket : random.pick([.topic, .topic, other])
        self.workerCount = random.pick([1, 1, 2, 2, 3, 4])
        self.nodeCount = shape == .local || shape == .timing ? 1 : random.pick([3, 3, 3, 4])
        self.intervalMilliseconds = random.pick([500, 1_000, shape == .views ? 2_000 : 10_000, 2_000, nil, nil])
        self.skipsErrors = shape == .job && random.chance(percent: 30)
        self.preemptionPerMille = random.pick([0, 2, 10])
        self.timerMilliseconds = random.pick([0, 25, 25, 50, 50, 50, 50, 50])
        self.chooseEvents(&random)
        if self.callsPython { self.addChildEvents(&random) }
    }

    private mutating func addChildEvents(_ random: inout SplitMix64) {
        // The previous release has no Python.
        self.events.removeAll { $0.kind == .upgrade }
        let end = self.events.compactMap(\.time).max() ?? 0
        var added: [(kind: EventKind, time: Int?)] = (0..<random.next(in: 2..<7)).map { _ in
            (random.pick(EventKind.childFaults), random.next(in: 0..<end + 1))
        }
        added += EventKind.startFaults.filter { _ in random.chance(percent: 50) }.map { ($0, 0) }
        if self.shape == .job, random.chance(percent: 60) {
            added.append((random.pick(EventKind.childExperiments), nil))
        }
        // These experiments come first, because the pipeline may not continue after the others.
        let first = self.events.count
        self.events.insert(
            contentsOf: added.enumerated().map {
                Event(number: first + $0, kind: $1.kind, time: $1.time, seed: random.next())
            },
            at: self.events.firstIndex { $0.time == nil } ?? first
        )
    }

    private mutating func chooseEvents(_ random: inout SplitMix64) {
        // A seed that uses only some kinds reaches states that the other kinds would interrupt.
        let kinds = Array(self.overlappingKinds.shuffled(using: &random).prefix(random.next(in: 4..<14)))
        var time = 0
        for number in 0..<random.next(in: 20..<25) {
            time += random.next(in: 0..<random.pick([100, 2_000, 6_000]))
            self.events.append(Event(number: number, kind: random.pick(kinds), time: time, seed: random.next()))
        }
        defer {
            // The old formats keep no order across checkpoints, which a chain needs.
            if [.job, .views].contains(self.shape), random.chance(percent: 15) {
                let moment = random.next(in: time / 2..<time + 1)
                self.events.append(Event(number: self.events.count, kind: .upgrade, time: moment, seed: 0))
            }
        }
        guard !self.shape.isBatch, self.shape != .timing else { return }
        let lasting = self.shape == .local ? [] : NodeExperiments.kinds
        for kinds in [lasting, self.experiments, self.lastExperiments]
        where !kinds.isEmpty && random.chance(percent: 40) {
            self.events.append(
                Event(number: self.events.count, kind: random.pick(kinds), time: nil, seed: random.next())
            )
        }
    }

    private var overlappingKinds: [EventKind] {
        guard !self.shape.isBatch else {
            return [
                .killWorker, .killWorker, .killAtStart, .killAtFailpoint, .freezeWorker, .slowWorker, .cutPower,
                .fillDisk, .outage, .loseResponses, .killNode, .stopNode, .restartAll, .freezeNode, .isolateNode,
                .breakLink, .loseRoute, .slowNetwork,
            ]
        }
        var kinds: [EventKind] = [
            .killWorker, .killAtStart, .killAtFailpoint, .killAtFailpoint, .freezeWorker, .slowWorker, .cutPower,
            .fillDisk, .outage, .loseResponses, .addField, .rescale,
        ]
        guard self.shape != .timing else { return kinds + [.stopAndResume] }
        kinds += self.source == .topic ? [.addPartition, .blockPartition, .blockPartition] : [.loseSlot]
        kinds +=
            self.shape == .views ? [.refresh, .rebuild, .addView, .killSQLProcess] : [.expireInput, .stopAndResume]
        if self.sink == .bucket { kinds.append(.moveOutput) }
        if self.sink == .topic { kinds.append(.editSink) }
        if self.operation != .window, self.shape != .views { kinds.append(.editSource) }
        guard self.shape != .local else { return kinds }
        if self.shape != .views { kinds.append(.savepoint) }
        return kinds + [
            .killNode, .stopNode, .restartAll, .freezeNode, .isolateNode, .breakLink, .loseRoute, .slowNetwork,
            .damageBlob, .scarceMemory, .replace,
        ]
    }

    private var experiments: [EventKind] {
        switch self.shape {
        case .local where self.sink == .topic && self.language == .sql:
            [.watchOutage, .relaxSink, .renameSink, .renameSink]
        case .local where self.sink == .topic: [.watchOutage, .runReports, .relaxSink]
        case .local: [.watchOutage, .runReports]
        case .chain: [.watchOutage, .restartInOutage, .watchRestart]
        case .job:
            [
                .watchOutage, .restartInOutage, .watchRestart, .crowdMemory, .restoreBackup, .slowClock, .endSplit,
                .fenceLate, .pauseNodes,
            ] + (self.sink == .topic && self.language == .sql ? [.renameSink, .renameSink] : [])
        case .views: [.watchOutage, .restartInOutage]
        case .rounds, .words, .timing: []
        }
    }

    private var lastExperiments: [EventKind] {
        guard self.source == .topic else { return [.exchangeColumns] }
        if self.skipsErrors { return [.cancelInRestart] }
        let kinds: [EventKind] = [.badRecord, .expireUnread, .recreateInput]
        return kinds + (self.shape == .views ? [.rebuildExpired] : self.sink == .topic ? [.recreateOutput] : [])
    }

    var description: String {
        "\(self.shape) in \(self.language): \(self.operation) from a \(self.source) to a \(self.sink), "
            + "workers \(self.workerCount), nodes \(self.nodeCount), "
            + "interval \(self.intervalMilliseconds.map { "\($0) ms" } ?? "default")"
            + (self.callsPython ? ", Python" : "")
    }
}

extension SplitMix64 {
    mutating func pick<Value>(_ values: [Value]) -> Value { values[self.next(in: values.indices)] }
}
