import ClusterCore
import CoreTypes
import DataCore
import Simulation

extension SimulatedService {
    /// The transactional store of a cluster.
    static let data = SimulatedService(name: "data", bugs: DataBug.allCases.map(\.rawValue)) { swarm, bugs in
        DataWorkload(swarm, Set(bugs.compactMap { DataBug(rawValue: $0) }))
    }
}

/// The clients of the transactional store.
///
/// Each has a session, numbers its requests, and retries them until it gets a response.
struct DataWorkload: SimulatedWorkload {
    private enum Stage {
        case looking
        case opening(DataTransaction)
        case committing
        case renewing
    }

    private struct Client {
        var session: SessionID?
        var sessionCount = 0
        var requestNumber: UInt64 = 0
        var scenario = 0
        var stage = Stage.looking
    }

    private let bugs: Set<DataBug>
    private let sessionMilliseconds: Int64

    /// Whether commands are batched into shared log entries, as on real nodes.
    ///
    /// Versions then run ahead of the log index.
    private let sendsBatches: Bool
    private let usesClocks: Bool
    private var random: SplitMix64
    private var clients: [Client]
    private var scenarios: [any DataScenario]
    private var lostSessionCount = 0

    /// The first impossible outcome.
    private var strangeOutcome: String?

    private static let renewalPercent = 8

    init(_ swarm: Swarm, _ bugs: Set<DataBug>) {
        self.bugs = bugs
        var random = SplitMix64(seed: ~swarm.seed)
        self.clients = Array(repeating: Client(), count: swarm.clientCount)
        let clocks = ClockAllowance(driftPercent: swarm.driftPercent)
        let all: [any DataScenario] = [
            ListScenario(), AccountScenario(), QueueScenario(), JobScenario(clocks), LockScenario(clocks),
            RegisterScenario(), PriorityScenario(clocks),
        ]
        let chosen = all.filter { _ in random.chance(percent: 50) }
        self.scenarios = chosen.isEmpty ? [all[random.next(in: 0..<all.count)]] : chosen
        self.sessionMilliseconds = [500, 5_000, 60_000][random.next(in: 0..<3)]
        self.sendsBatches = random.chance(percent: 50)
        self.usesClocks = random.chance(percent: 75)
        self.random = random
    }

    func makeMachine() -> any SimulatedMachine { DataMachine(self.bugs, usesClocks: self.usesClocks) }

    // MARK: Operations

    mutating func begin(_ client: Int, at now: Int64) -> SimulatedRequest {
        if let session = self.clients[client].session, self.random.chance(percent: Self.renewalPercent) {
            self.clients[client].stage = .renewing
            return self.request(.renewSession(session))
        }
        let scenario = self.random.next(in: 0..<self.scenarios.count)
        self.clients[client].scenario = scenario
        let step = self.scenarios[scenario].begin(client, at: now, &self.random)
        guard let request = self.request(for: step, of: client) else {
            preconditionFailure("an operation cannot start with its end")
        }
        return request
    }

    private mutating func request(for step: DataStep, of client: Int) -> SimulatedRequest? {
        switch step {
        case .end: return nil
        case .inspect(let query):
            self.clients[client].stage = .looking
            return .inspect(query.encoded)
        case .read(let query):
            self.clients[client].stage = .looking
            return .read(query.encoded)
        case .commit(var transaction):
            guard let session = self.clients[client].session else { return self.open(client, for: transaction) }
            self.clients[client].requestNumber += 1
            let number = self.clients[client].requestNumber
            transaction.request = SessionRequest(session, number: number, firstOpen: number)
            self.clients[client].stage = .committing
            return self.request(.transact(transaction))
        }
    }

    private mutating func open(_ client: Int, for transaction: DataTransaction) -> SimulatedRequest {
        self.clients[client].sessionCount += 1
        self.clients[client].requestNumber = 0
        self.clients[client].stage = .opening(transaction)
        let name = [UInt8](numbers: [Int64(client), Int64(self.clients[client].sessionCount)])
        guard let birth = IdempotencyKey(bytes: name) else { preconditionFailure("eight bytes are always a valid key") }
        return self.request(.openSession(birth: birth, milliseconds: self.sessionMilliseconds))
    }

    /// Returns the request for a command.
    ///
    /// In a batch, the command follows duplicates of itself, and must take effect only once.
    private mutating func request(_ command: DataCommand) -> SimulatedRequest {
        guard self.sendsBatches else { return .command(command.encoded) }
        var batch = DataBatch()
        for _ in 0..<self.random.next(in: 1..<4) { _ = batch.add(command.encoded) }
        return .command(batch.encoded)
    }

    mutating func take(_ reply: [UInt8], by client: Int, at now: Int64) -> SimulatedRequest? {
        let scenario = self.clients[client].scenario
        if case .looking = self.clients[client].stage {
            let step = self.scenarios[scenario].take(.found(reply), by: client, at: now)
            return self.request(for: step, of: client)
        }
        guard let outcome = DataOutcome(DataBatch.parts(of: reply)?.last ?? reply) else {
            preconditionFailure("every command has an outcome")
        }
        switch (self.clients[client].stage, outcome) {
        case (.opening(let transaction), .opened(let session)):
            self.clients[client].session = session
            return self.request(for: .commit(transaction), of: client)
        case (.renewing, .opened): return nil
        case (.committing, .noSession), (.renewing, .noSession):
            // If the commit was sent more than once, it may have taken effect before the session ended.
            if case .committing = self.clients[client].stage { self.scenarios[scenario].giveUp(client, at: now) }
            self.clients[client].session = nil
            self.lostSessionCount += 1
            return nil
        case (.committing, .done), (.committing, .conflict), (.committing, .missing), (.committing, .deferred):
            let step = self.scenarios[scenario].take(.outcome(outcome), by: client, at: now)
            return self.request(for: step, of: client)
        default:
            self.strangeOutcome = self.strangeOutcome ?? "client \(client) got the unexpected outcome \(outcome)"
            return nil
        }
    }

    mutating func giveUp(_ client: Int, at now: Int64) {
        if case .renewing = self.clients[client].stage { return }
        self.scenarios[self.clients[client].scenario].giveUp(client, at: now)
    }

    // MARK: Verdict

    func verdict(_ machine: any SimulatedMachine) -> WorkloadVerdict {
        guard let machine = machine as? DataMachine else { preconditionFailure("the machine must be a DataMachine") }
        if let strangeOutcome { return .wrong(strangeOutcome) }
        return self.scenarios.lazy.compactMap { $0.problem(machine) }.first.map { .wrong($0) } ?? .right
    }

    var coverage: [(name: String, count: Int)] {
        self.scenarios.flatMap(\.coverage) + [("sessions lost", self.lostSessionCount)]
    }

    var digest: UInt64 { self.scenarios.reduce(0) { $0 &* 31 &+ $1.digest } }
}

/// The guaranteed real duration of an interval that was measured by other clocks, which may run fast.
struct ClockAllowance {
    let driftPercent: Int

    /// The margin in microseconds, which allows for the millisecond resolution of clocks.
    private static let margin: Int64 = 5_000

    /// Returns the guaranteed duration in microseconds.
    func certain(milliseconds: Int64) -> Int64 {
        max(0, 100_000 * milliseconds / Int64(100 + self.driftPercent) - Self.margin)
    }
}
