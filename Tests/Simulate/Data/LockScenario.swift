import CoreTypes
import DataCore

/// A scenario with an expiring lock.
///
/// No client acquires it while another may rely on it, and it eventually expires.
struct LockScenario: DataScenario {
    /// A period during which a client relies on the lock.
    private struct Hold {
        let client: Int
        let version: UInt64

        /// The time at which the client learned that it holds the lock.
        var from: Int64
        var until: Int64
    }

    private enum Task {
        case acquire(milliseconds: Int64, askedAt: Int64)
        case check
        case renew(milliseconds: Int64, askedAt: Int64)
        case release
    }

    private let clocks: ClockAllowance
    private var holds: [Hold] = []
    private var tasks: [Int: Task] = [:]
    private var contradiction: String?
    private var renewalCount = 0

    private static let key = DataKey.of("lock:one")
    private static let spans: [Int64] = [100, 400, 2_000]

    init(_ clocks: ClockAllowance) { self.clocks = clocks }

    /// Returns the index of a client's newest hold.
    private func hold(of client: Int) -> Int? { self.holds.lastIndex { $0.client == client } }

    private func isUnchanged(_ hold: Hold) -> [DataTransaction.Read] { [.init(Self.key, version: hold.version)] }

    mutating func begin(_ client: Int, at now: Int64, _ random: inout SplitMix64) -> DataStep {
        let span = Self.spans[random.next(in: 0..<Self.spans.count)]
        guard let place = self.hold(of: client), now < self.holds[place].until else {
            self.tasks[client] = .acquire(milliseconds: span, askedAt: now)
            return .inspect(.row(Self.key))
        }
        let hold = self.holds[place]
        switch random.next(in: 0..<3) {
        case 0:
            self.tasks[client] = .check
            return .read(.row(Self.key))
        case 1:
            self.tasks[client] = .renew(milliseconds: span, askedAt: now)
            // Until the response arrives, assume the shorter of the old and new leases.
            self.holds[place].until = min(hold.until, now + self.clocks.certain(milliseconds: span))
            let renewal = DataTransaction.Operation.renew(Self.key, milliseconds: span)
            return .commit(DataTransaction(reads: self.isUnchanged(hold), operations: [renewal]))
        default:
            self.tasks[client] = .release
            self.holds[place].until = now
            return .commit(DataTransaction(reads: self.isUnchanged(hold), operations: [.remove(Self.key)]))
        }
    }

    mutating func take(_ reply: DataReply, by client: Int, at now: Int64) -> DataStep {
        guard let task = self.tasks[client] else { preconditionFailure("client \(client) has no pending request") }
        switch (task, reply) {
        case (.acquire(let span, _), .found(let response)):
            guard DataStore.foundRow(response) == nil else { return .end }
            self.tasks[client] = .acquire(milliseconds: span, askedAt: now)
            let change = DataTransaction.Operation.set(
                Self.key,
                [UInt8](numbers: [Int64(client)]),
                milliseconds: span
            )
            return .commit(DataTransaction(reads: [.init(Self.key, version: 0)], operations: [change]))
        case (.acquire(let span, let askedAt), .outcome(.done(let version, _))):
            let end = askedAt + self.clocks.certain(milliseconds: span)
            self.add(Hold(client: client, version: version, from: now, until: end))
        case (.check, .found(let response)):
            guard let place = self.hold(of: client), now < self.holds[place].until else { break }
            if DataStore.foundRow(response)?.version != self.holds[place].version {
                self.report("client \(client) lost the lock too early")
            }
        case (.renew(let span, let askedAt), .outcome(.done)):
            guard let place = self.hold(of: client) else { break }
            self.renewalCount += 1
            self.holds[place].from = now
            self.holds[place].until = askedAt + self.clocks.certain(milliseconds: span)
            self.compare(self.holds[place])
        default: break
        }
        return .end
    }

    private mutating func add(_ hold: Hold) {
        self.compare(hold)
        self.holds.append(hold)
    }

    private mutating func compare(_ hold: Hold) {
        for other in self.holds where other.version != hold.version {
            let (first, second) = other.version < hold.version ? (other, hold) : (hold, other)
            guard second.from < first.until else { continue }
            self.report("client \(second.client) acquired the lock while client \(first.client) relied on it")
        }
    }

    private mutating func report(_ text: String) { self.contradiction = self.contradiction ?? "lock: \(text)" }

    mutating func giveUp(_ client: Int, at now: Int64) { self.tasks[client] = nil }

    func problem(_ machine: DataMachine) -> String? { self.contradiction }

    var coverage: [(name: String, count: Int)] {
        [("locks taken", self.holds.count), ("locks renewed", self.renewalCount)]
    }

    var digest: UInt64 { self.holds.reduce(0) { $0 &* 31 &+ $1.version } }
}
