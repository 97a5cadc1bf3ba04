import CoreTypes
import DataCore

/// A scenario in which jobs are leased to one client at a time until one completes them.
///
/// No job may be lost, leased to two clients at once, or completed twice.
struct JobScenario: DataScenario {
    private struct Loan {
        let client: Int
        let job: Int64
        let number: UInt64
        let attempt: UInt16

        /// The time at which the client learned of the lease.
        let from: Int64
        let until: Int64
    }

    private enum Task {
        case add(job: Int64)
        case lease(milliseconds: Int64, askedAt: Int64)
        case finish(Loan, askedAt: Int64)
    }

    private let clocks: ClockAllowance
    private var tasks: [Int: Task] = [:]
    private var jobCount: Int64 = 0

    /// The jobs that are known to be in the log.
    private var added: Set<Int64> = []

    /// The time at which each job's completion was acknowledged.
    ///
    /// `doubtful` holds the jobs whose outcome is unknown.
    private var done: [Int64: Int64] = [:]
    private var doubtful: Set<Int64> = []
    private var loans: [Loan] = []

    /// The outstanding lease of each client.
    private var open: [Int: Loan] = [:]
    private var contradiction: String?

    private static let queue = DataKey.of("queue:jobs")
    private static let failures = DataKey.of("failures:jobs")
    private static let attemptLimit: UInt16 = 4
    private static let spans: [Int64] = [50, 300, 2_000]

    init(_ clocks: ClockAllowance) { self.clocks = clocks }

    mutating func begin(_ client: Int, at now: Int64, _ random: inout SplitMix64) -> DataStep {
        if let loan = self.open.removeValue(forKey: client), random.chance(percent: 70) {
            self.tasks[client] = .finish(loan, askedAt: now)
            let take = DataTransaction.Operation.take(Self.queue, number: loan.number, attempt: loan.attempt)
            return .commit(DataTransaction(operations: [take]))
        }
        if random.chance(percent: 40) {
            self.jobCount += 1
            self.tasks[client] = .add(job: self.jobCount)
            let job = [UInt8](numbers: [self.jobCount])
            let delay: Int64 = random.chance(percent: 30) ? 100 : 0
            return .commit(DataTransaction(operations: [.append(Self.queue, job, milliseconds: delay)]))
        }
        let span = Self.spans[random.next(in: 0..<Self.spans.count)]
        self.tasks[client] = .lease(milliseconds: span, askedAt: now)
        let lease = DataTransaction.Operation.lease(
            Self.queue,
            milliseconds: span,
            attemptLimit: Self.attemptLimit,
            failures: Self.failures
        )
        return .commit(DataTransaction(operations: [lease]))
    }

    mutating func take(_ reply: DataReply, by client: Int, at now: Int64) -> DataStep {
        switch (self.tasks.removeValue(forKey: client), reply) {
        case (.add(let job), .outcome(.done)): self.added.insert(job)
        case (.lease(let span, let askedAt), .outcome(.done(_, let items))):
            guard let item = items[0] else { break }
            let loan = Loan(
                client: client,
                job: item.content.numbers[0],
                number: item.number,
                attempt: item.attempt,
                from: now,
                until: askedAt + self.clocks.certain(milliseconds: span)
            )
            self.compare(loan, askedAt: askedAt)
            self.loans.append(loan)
            self.open[client] = loan
        case (.finish(let loan, let askedAt), .outcome(.done)):
            if self.done.updateValue(now, forKey: loan.job) != nil {
                self.report("job \(loan.job) was completed twice")
            }
            let next = self.loans.first { $0.job == loan.job && $0.attempt > loan.attempt && $0.from < askedAt }
            if let next { self.report("client \(client) completed a job that is leased to client \(next.client)") }
        default: break
        }
        return .end
    }

    private mutating func compare(_ loan: Loan, askedAt: Int64) {
        if let end = self.done[loan.job], end < askedAt {
            self.report("job \(loan.job) was leased after it was completed")
        }
        for other in self.loans where other.job == loan.job {
            let (first, second) = other.attempt < loan.attempt ? (other, loan) : (loan, other)
            guard other.attempt == loan.attempt || second.from < first.until else { continue }
            self.report(
                "client \(second.client) leased job \(loan.job) while client \(first.client) held it (attempt "
                    + "\(second.attempt) from \(second.from), attempt \(first.attempt) from \(first.from) to \(first.until))"
            )
        }
    }

    private mutating func report(_ text: String) { self.contradiction = self.contradiction ?? "jobs: \(text)" }

    mutating func giveUp(_ client: Int, at now: Int64) {
        if case .finish(let loan, _) = self.tasks[client] { self.doubtful.insert(loan.job) }
    }

    func problem(_ machine: DataMachine) -> String? {
        if let contradiction { return contradiction }
        let left = (machine.contents(of: Self.queue) + machine.contents(of: Self.failures)).map { $0.numbers[0] }
        let unanswered = self.tasks.values.compactMap { task in
            if case .finish(let loan, _) = task { loan.job } else { nil }
        }
        let missing = self.added.subtracting(left + unanswered).subtracting(self.doubtful).subtracting(self.done.keys)
        return missing.min().map { "jobs: job \($0) is lost" }
    }

    var coverage: [(name: String, count: Int)] {
        [("jobs lent", self.loans.count), ("jobs lent again", self.loans.count { $0.attempt > 1 })]
    }

    var digest: UInt64 { self.loans.reduce(0) { $0 &* 31 &+ $1.number } }
}
