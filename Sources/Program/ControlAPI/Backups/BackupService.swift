import APIClient
import BackupCore
import BackupStorage
import ClusterService
import CoreTypes
import DataCore
import Environment
import FoundationEssentials
import HTTPTypes
import Hummingbird
import Locks
import ObjectStorage
import Platform
import ProgramRuntime

/// The shell of ``BackupSchedule``, which keeps the shared status and its lease in two rows of the store.
///
/// Isolation: any thread. One poll runs at a time, and each attempt has its own thread.
final class BackupService: NodeService {
    private struct State {
        var schedule: BackupSchedule
        var status: BackupStatus?

        /// The reason why this node cannot read or write the status.
        var problem: String?
        var pollAt = Duration.zero
        var isPolling = false
        var isCancelled = false
        var isStopped = false
    }

    /// The key space of the rows, which a snapshot omits because its name has no colon.
    private static let space = "backup"
    private static let voterPollInterval = Duration.seconds(1)
    private static let observerPollInterval = Duration.seconds(15)

    private let data: DataAccess
    private let external: ExternalSpaces
    private let runtime: RuntimeConfiguration
    private let settings: BackupSettings
    private let keys: (status: DataKey, lease: DataKey)
    private let state: Mutex<State>

    /// Returns nil if the node has no backup location.
    init?(data: DataAccess, external: ExternalSpaces, runtime: RuntimeConfiguration) {
        guard let settings = runtime.backups, let status = DataKey(Self.space, "status \(settings.location)".utf8),
            let lease = DataKey(Self.space, "lease \(settings.location)".utf8)
        else { return nil }
        (self.data, self.runtime, self.settings, self.keys) = (data, runtime, settings, (status, lease))
        self.external = external
        let name = String(SystemEntropy().next() | 1 << 63, radix: 16)
        let schedule = BackupSchedule(name: name, intervalMilliseconds: settings.intervalMilliseconds)
        self.state = Mutex(State(schedule: schedule))
    }

    /// The reason why backups are failing, or nil if they are not.
    var problem: String? { self.state.withLock { $0.problem ?? $0.status?.problem } }

    func stop() { self.state.withLock { $0.isStopped = true } }

    func ticked(_ node: isolated ClusterNode) {
        let now = SystemMonotonicClock().now
        guard self.state.withLock({ !$0.isPolling && !$0.isStopped && $0.pollAt <= now }) else { return }
        // Only a node with a replica of the store can copy it.
        let isVoter = node.status.nodes.contains { $0.id == node.id.node && $0.votes }
        // A founder is not listed as a voter at first, and must not delay the first backup.
        let pause =
            isVoter || self.state.withLock({ $0.status == nil }) ? Self.voterPollInterval : Self.observerPollInterval
        self.state.withLock { ($0.isPolling, $0.pollAt) = (true, now + pause) }
        Task {
            let before = self.problem
            var problem: String?
            do { try await self.poll(mayWrite: isVoter) } catch {
                problem = "cannot access the schedule in the store: \((error as? Problem)?.detail ?? "\(error)")"
            }
            self.state.withLock { ($0.isPolling, $0.problem) = (false, problem) }
            guard self.problem != before else { return }
            self.data.node.note(self.problem.map { "backups are failing: \($0)" } ?? "backups have recovered")
        }
    }

    private func read() async throws -> (status: BackupStatus?, version: UInt64, isLeased: Bool) {
        let rows = try await self.data.rows([self.keys.status, self.keys.lease])
        guard rows.count == 2 else { throw Problem.otherVersions }
        let status = try rows[0].map { try JSONDecoder().decode(BackupStatus.self, from: Data($0.value)) }
        return (status, rows[0]?.version ?? 0, rows[1] != nil)
    }

    /// Replaces the given version of the status, and returns false if it is no longer the current one.
    private func write(_ status: BackupStatus, over version: UInt64, leaseMilliseconds: Int64?) async throws -> Bool {
        let bytes = Array(try JSONEncoder().encode(status))
        var operations: [DataTransaction.Operation] = [.set(self.keys.status, bytes, milliseconds: nil)]
        if let leaseMilliseconds { operations.append(.set(self.keys.lease, [1], milliseconds: leaseMilliseconds)) }
        let reads = [DataTransaction.Read(self.keys.status, version: version)]
        let outcome: DataOutcome = try await self.data.commit(DataTransaction(reads: reads, operations: operations))
        self.state.withLock { $0.pollAt = .zero }
        switch outcome {
        case .done: return true
        case .conflict: return false
        default:
            self.state.withLock { $0.pollAt = SystemMonotonicClock().now + Self.voterPollInterval }
            throw Problem(outcome)
        }
    }

    private func poll(mayWrite: Bool) async throws {
        let (status, version, isLeased) = try await self.read()
        let now = Int64(SystemMonotonicClock().now / .milliseconds(1))
        let effect = self.state.withLock { state in
            state.status = status
            return state.schedule.step(.read(status, isLeased: isLeased, now: now))
        }
        switch effect {
        case .write(let next, let lease) where mayWrite:
            _ = try await self.write(next, over: version, leaseMilliseconds: lease)
        case .start(let status): self.start(status)
        case .cancel: self.state.withLock { $0.isCancelled = true }
        case .write, nil: break
        }
    }

    private func start(_ status: BackupStatus) {
        self.state.withLock { $0.isCancelled = false }
        let writer = BackupWriter(
            data: self.data,
            external: self.external,
            runtime: self.runtime,
            settings: self.settings
        ) {
            self.state.withLock { $0.isCancelled || $0.isStopped }
        }
        self.data.node.note("backup \(status.attempt) has started")
        do { try DetachedThread.start(name: "weir-backup") { self.end(status.attempt, writer.run(status)) } } catch {
            self.end(status.attempt, .failed("\(error)"))
        }
    }

    private func end(_ attempt: Int, _ outcome: BackupSchedule.Outcome) {
        let text =
            switch outcome {
            case .complete(let url, _): "is complete: \(url)"
            case .empty: "was skipped, because the cluster has no data and no streams, actors or services"
            case .behind: "was skipped, because the bucket has a later one"
            case .failed(let reason): "failed: \(reason)"
            }
        self.data.node.note("backup \(attempt) \(text)")
        self.state.withLock { state in
            _ = state.schedule.step(.ended(outcome))
            state.pollAt = .zero
        }
    }

    func count(into metrics: inout NodeMetrics) {
        let (status, failing) = (self.state.withLock { $0.status }, self.problem == nil ? 0 : 1)
        metrics.add("backup_failing", "Whether the latest backup failed.", .gauge, [("", failing)])
        metrics.add("backup_failures_total", "The number of failed backups.", .counter, [("", status?.failures ?? 0)])
        metrics.add(
            "backup_last_success_timestamp_seconds",
            "The start of the newest complete backup, or 0 if there is none.",
            .gauge,
            [("", (status?.newestAt ?? 0) / 1_000)]
        )
    }

    // MARK: Routes

    /// Adds `GET /v1/backups`, which returns the status, and `POST /v1/backups`, which also requests a backup.
    static func addRoutes(of service: BackupService?, to router: Router<ControlContext>) {
        for method in [HTTPRequest.Method.get, .post] {
            router.on("/v1/backups", method: method) { _, _ -> Response in
                guard let service else {
                    throw Problem(.notFound, "this node takes no backups; start the nodes with --backup-to")
                }
                let status = method == .get ? try await service.read().status : try await service.request()
                let document = BackupsDocument(location: service.settings.location.text, status: status)
                return try .json(document, status: method == .get ? .ok : .accepted)
            }
        }
    }

    private func request() async throws -> BackupStatus? {
        for _ in 0..<DataAccess.attemptLimit {
            let (stored, version, _) = try await self.read()
            // The first attempt starts without a request.
            guard var status = stored else { return nil }
            status.isRequested = true
            if try await self.write(status, over: version, leaseMilliseconds: nil) { return status }
        }
        throw Problem(.serviceUnavailable, "cannot request a backup: the schedule keeps changing; try again")
    }
}
