import ClusterCore
import CoreTypes
import Environment
import Platform
import RaftCore
import RaftStorage

/// The driver of one Raft replica.
///
/// It passes inputs to the Raft core, performs the resulting storage and state machine effects, and returns the other
/// effects to the node.
///
/// Isolation: the event loop of its node, which never blocks because storage has its own thread.
final class ReplicaHost {
    /// An effect that the node must handle.
    enum Output {
        case send(RaftMessage)
        case finished(ProposalID, ProposalOutcome, result: [UInt8])
        case serve([ReadID])
        case refused([ReadID], leader: ReplicaID?)
        /// Entries were applied, or a snapshot replaced the state.
        case changed
        /// More entries are committed, and the node must call ``ReplicaHost/applyPostponed()`` after its other work.
        case postponed
        case opened
        case becameLeader(Term)
        case steppedDown(Term)
        /// The replica has not heard from the leader for `silence` milliseconds and has started a pre-vote.
        case missesLeader(ReplicaID, silence: Int64)
        /// The replica has stopped.
        ///
        /// It is reopened after a delay if `mayRestart` is true, which is never the case for an inconsistent replica.
        case failed(String, mayRestart: Bool)
    }

    let group: String

    /// The service that owns the group, or nil for the metadata group.
    let service: String?
    let id: ReplicaID
    private var configuration: RaftConfiguration
    private let storage = ReplicaStorage()
    private var thread: PinnedThreads?
    private(set) var machine: any StateMachine

    /// The Raft core, which is nil until storage has been read and after a failure.
    private(set) var replica: RaftReplica?
    private let seed: UInt64

    /// The additional time in milliseconds to wait for an unresponsive leader whose connection is still open.
    ///
    /// On an overloaded machine, either node's event loop may be delayed by more than 100 ms. A leader that has exited
    /// is detected sooner, because its connections close.
    private static let silenceGrace: Int64 = 450

    /// The durations of the batched log writes.
    private(set) var writeTimes = DurationHistogram()

    /// The last time at which the replica knew of a leader.
    private(set) var ledAt: Int64

    /// Whether the group's service has been notified that the group has no leader.
    var isCutOff = false

    /// The results of applied commands, by log index.
    ///
    /// They are retained only while a batch is being applied.
    private var results: [LogIndex: [UInt8]] = [:]

    /// The size of the entries applied for the current input, and the batch that would have exceeded the limit.
    private var appliedBytes = 0
    private var postponed: [LogEntry]?

    /// Creates the host and starts the thread that opens the replica's storage.
    ///
    /// `report` may be called from any thread.
    init(
        group: String,
        service: String?,
        id: ReplicaID,
        machine: any StateMachine.Type,
        founding: RecoveredState,
        place: (disk: any Disk, directory: String),
        configuration: RaftConfiguration,
        seed: UInt64,
        now: Int64,
        report: @escaping @Sendable (ReplicaStorage.Event) -> Void
    ) throws(EnvironmentError) {
        self.ledAt = now
        self.group = group
        self.service = service
        self.id = id
        self.machine = machine.init()
        self.configuration = configuration
        self.seed = seed
        self.configuration.applyBytesLimit = machine.applyBytesLimit
        let storage = self.storage
        self.thread = try PinnedThreads(count: 1, name: "weir-log", isPinned: false) { _ in
            storage.run(
                disk: place.disk,
                directory: place.directory,
                founding: founding,
                machine: machine,
                report: report
            )
        }
    }

    /// Stops the replica, and waits until the storage thread has finished the writes already submitted and has exited.
    func stop() {
        self.storage.submit(.stop)
        self.replica = nil
        self.thread = nil
    }

    /// Applies the group's configured election timeout and heartbeat interval.
    func use(_ times: GroupTimes) {
        var configuration = self.configuration
        configuration.electionTimeout = FailureTimeouts.scaled(Int64(times.electionTimeout))
        configuration.heartbeatInterval = Int64(times.heartbeatInterval)
        guard configuration != self.configuration else { return }
        self.configuration = configuration
        self.replica?.use(configuration)
    }

    func tick(now: Int64) -> [Output] {
        let leader = self.replica?.leader
        if leader != nil { self.ledAt = now }
        let outputs = self.step(.tick(now: now))
        guard let leader, let replica, replica.role == .preCandidate else { return outputs }
        return outputs + [.missesLeader(leader, silence: replica.leaderSilence)]
    }

    var isLeader: Bool { self.replica?.role == .leader }

    // MARK: Inputs

    func step(_ input: RaftReplica.Input) -> [Output] {
        var outputs: [Output] = []
        var next: RaftReplica.Input? = input
        while let input = next {
            next = nil
            guard let effects = self.replica?.step(input) else { break }
            for effect in effects { self.perform(effect, &outputs, next: &next) }
        }
        self.results.removeAll(keepingCapacity: true)
        self.appliedBytes = 0
        return outputs
    }

    /// Applies the next batch of a backlog, such as the log that is replayed after a restart.
    func applyPostponed() -> [Output] {
        guard let entries = self.postponed.take(), self.replica != nil else { return [] }
        var (outputs, next) = ([Output](), RaftReplica.Input?.none)
        self.perform(.apply(entries), &outputs, next: &next)
        return outputs + (next.map(self.step) ?? [])
    }

    func handle(_ event: ReplicaStorage.Event) -> [Output] {
        switch event {
        case .opened(let state, let machine):
            self.machine = machine
            self.replica = RaftReplica(
                id: self.id,
                recovered: state,
                configuration: self.configuration,
                silenceGrace: FailureTimeouts.scaled(Self.silenceGrace),
                seed: self.seed
            )
            return [.opened, .changed]
        case .stored(let write, let duration):
            self.writeTimes.add(duration)
            return self.step(.stored(through: write))
        case .snapshotSaved(let metadata): return self.step(.snapshotSaved(metadata))
        case .snapshotFailed: return self.step(.snapshotFailed)
        case .snapshotInstalled(_, let machine):
            (self.machine, self.postponed) = (machine, nil)
            return [.changed] + self.step(.snapshotInstalled)
        case .snapshotRejected: return self.step(.snapshotRejected)
        case .chunkRead(let message): return [.send(message)]
        case .stopped: return []
        case .failed(let error): return self.end("\(error)", mayRestart: Self.mayRestart(after: error))
        }
    }

    /// Stops the replica after a failure, and fails all requests that are waiting for it.
    private func end(_ reason: String, mayRestart: Bool) -> [Output] {
        let outputs = self.step(.storageFailed)
        self.replica = nil
        return outputs.filter { if case .failed = $0 { false } else { true } }
            + [.failed(reason, mayRestart: mayRestart)]
    }

    private static func mayRestart(after error: RaftStorageError) -> Bool {
        switch error {
        case .disk, .snapshotDamaged: true
        case .hardStateLost, .notEmpty: false
        }
    }

    // MARK: Effects

    private func perform(
        _ effect: RaftReplica.Effect,
        _ outputs: inout [Output],
        next: inout RaftReplica.Input?
    ) {
        switch effect {
        case .persist(let write): self.storage.submit(.write(write))
        case .send(let message): outputs.append(.send(message))
        case .sendSnapshotChunk(let order): self.storage.submit(.readChunk(order))
        case .apply(let entries):
            let bytes = entries.reduce(self.appliedBytes) { $0 + $1.byteCount }
            guard self.appliedBytes == 0 || bytes <= self.configuration.applyBytesLimit else {
                self.postponed = entries
                return outputs.append(.postponed)
            }
            self.appliedBytes = bytes
            next = self.apply(entries, &outputs)
            outputs.append(.changed)
        case .resolve(let id, let outcome):
            var result: [UInt8] = []
            if case .committed(let position) = outcome { result = self.results[position.index] ?? [] }
            outputs.append(.finished(id, outcome, result: result))
        case .serveReads(let ids, _): outputs.append(.serve(ids))
        case .refuseReads(let ids, let leader): outputs.append(.refused(ids, leader: leader))
        case .saveSnapshot(let metadata): self.storage.submit(.saveSnapshot(metadata, of: self.machine))
        case .storeSnapshotChunk(let chunk): self.storage.submit(.storeChunk(chunk))
        case .installSnapshot(let metadata): self.storage.submit(.installSnapshot(metadata))
        case .discardLog(let index): self.storage.submit(.discardLog(through: index))
        case .becameLeader(let term): outputs.append(.becameLeader(term))
        case .steppedDown(let term): outputs.append(.steppedDown(term))
        case .halt(.storageFailed): outputs.append(.failed("its storage failed", mayRestart: true))
        case .halt(.inconsistent(let what)): outputs.append(.failed(what, mayRestart: false))
        }
    }

    private func apply(_ entries: [LogEntry], _ outputs: inout [Output]) -> RaftReplica.Input? {
        for entry in entries {
            guard case .command(let command) = entry.payload else { continue }
            do {
                self.results[entry.index] = try self.machine.apply(command, at: entry.index)
            } catch {
                outputs += self.end(Self.advice(onUnreadable: entry.index), mayRestart: false)
                return nil
            }
        }
        return entries.last.map { .applied(through: $0.index) }
    }

    private static func advice(onUnreadable index: LogIndex) -> String {
        "entry \(index) of its log was written by a newer version of Weir; upgrade this node, and the replica will "
            + "resume from that entry"
    }
}
