import DataCore
import EventLoops
import HTTPTypes
import Locks
import NIOCore
import Platform

/// A queue that batches this node's transactions on contended keys, which would conflict repeatedly if committed
/// separately.
///
/// The first caller commits its own transaction together with the queued ones, and then lets the next caller do the
/// same.
///
/// Isolation: any thread.
final class TransactionLine: Sendable {
    typealias Member = TransactionBatch.Member
    typealias Reply = TransactionBatch.Reply

    private enum Turn: Sendable {
        /// The caller must commit its own transaction together with the waiting ones.
        case first
        case done(Result<Reply, any Error>)
    }

    private struct Waiting: Sendable {
        let member: Member
        let continuation: CheckedContinuation<Turn, Never>
    }

    private enum Round {
        case told(Result<Reply, any Error>)
        /// The batch conflicted with another transaction.
        case overtaken
        /// The batch was rejected, possibly because of another client's transaction in it.
        case refusedTogether
    }

    private struct State {
        var isBusy = false
        var waiting: [Waiting] = []

        /// The most recently contended keys.
        ///
        /// They are treated as contended until `end`.
        var keys: Set<DataKey> = []
        var end = ContinuousClock.Instant.current
    }

    private let data: DataAccess
    private let state = Mutex(State())

    /// The maximum number of queued transactions.
    ///
    /// Additional transactions are rejected.
    private static let waitingLimit = 16_384
    private static let batchLimit = 256
    private static let memory = Duration.seconds(1)

    /// The range of the random delay before each commit attempt.
    ///
    /// Without this jitter, nodes that are farther from the leader would be starved.
    private static let pauseMicroseconds: ClosedRange<Int64> = 0...3_000

    init(_ data: DataAccess) { self.data = data }

    /// Returns whether the transaction reads a key that was recently contended.
    func isContended(_ member: Member) -> Bool {
        self.state.withLock { state in
            !state.keys.isEmpty && state.end > .current && member.requested.reads.contains { state.keys.contains($0) }
        }
    }

    func commit(_ own: Member) async throws -> Reply {
        let turn = await withCheckedContinuation { continuation in
            let turn = self.state.withLock { state -> Turn? in
                guard state.isBusy else {
                    state.isBusy = true
                    return .first
                }
                guard state.waiting.count < Self.waitingLimit else {
                    return .done(
                        .failure(
                            Problem(
                                .tooManyRequests,
                                "too many transactions are waiting for the same keys; nothing was changed"
                            )
                        )
                    )
                }
                state.waiting.append(Waiting(member: own, continuation: continuation))
                return nil
            }
            if let turn { continuation.resume(returning: turn) }
        }
        if case .done(let result) = turn { return try result.get() }
        defer { self.handOver() }
        return try await self.commitFirst(own)
    }

    private func handOver() {
        let next = self.state.withLock { state in
            state.isBusy = !state.waiting.isEmpty
            return state.isBusy ? state.waiting.removeFirst() : nil
        }
        next?.continuation.resume(returning: .first)
    }

    // MARK: Committing

    private func commitFirst(_ own: Member) async throws -> Reply {
        var random = SystemRandomNumberGenerator()
        var isAlone = false
        let (owner, begin) = (random.next(), ContinuousClock.Instant.current)
        for attempt in 1...DataAccess.attemptLimit {
            let pause = TimeAmount.microseconds(Int64.random(in: Self.pauseMicroseconds, using: &random))
            try await Loops.shared.scheduleTask(in: pause) {}.futureResult.get()
            let elapsed = Int64((ContinuousClock.Instant.current - begin) / .milliseconds(1))
            let priority = DataTransaction.Priority(owner: owner, attempt: attempt, elapsedMilliseconds: elapsed)
            switch await self.commit(own, isAlone ? [] : self.takeWaiting(with: own), priority) {
            case .told(let result): return try result.get()
            case .overtaken: continue
            case .refusedTogether: isAlone = true
            }
        }
        throw Problem(DataOutcome.conflict(read: 0))
    }

    private func takeWaiting(with own: Member) -> [Waiting] {
        self.state.withLock { state in
            let others = Array(state.waiting.prefix(Self.batchLimit - 1))
            state.waiting.removeFirst(others.count)
            state.keys = Set(([own] + others.map(\.member)).flatMap(\.requested.reads))
            state.end = .current + Self.memory
            return others
        }
    }

    /// Commits one batch.
    ///
    /// Each of the other transactions either receives its result or is put back in the queue.
    private func commit(_ own: Member, _ others: [Waiting], _ priority: DataTransaction.Priority?) async -> Round {
        let members = [own] + others.map(\.member)
        var seen: Set<DataKey> = []
        let keys = members.flatMap(\.reads).filter { seen.insert($0).inserted }
        var batch: TransactionBatch
        var count = 0
        var outcome = DataOutcome.done(version: 0, items: [])
        do {
            batch = TransactionBatch(keys, try await self.data.rows(keys))
            while count < members.count, batch.add(members[count]) { count += 1 }
            var transaction = batch.transaction
            transaction.priority = priority
            if !transaction.operations.isEmpty {
                outcome = try await self.data.commit(transaction)
            } else if priority != nil {
                // Release the reservation made by an earlier attempt.
                transaction.reads = []
                _ = try? await self.data.commit(transaction)
            }
        } catch {
            // The outcome of the other transactions in the batch is unknown too.
            for other in others { other.continuation.resume(returning: .done(.failure(error))) }
            return .told(.failure(error))
        }
        guard case .done(let version, let items) = outcome else {
            self.waitAgain(others[...])
            switch outcome {
            case .conflict: return .overtaken
            case _ where count > 1: return .refusedTogether
            case .missing: return .told(.failure(Problem.missingItem))
            default: return .told(.failure(Problem(outcome)))
            }
        }
        let replies = (0..<count).map { place in
            Result<Reply, any Error> { try batch.reply(place, version: version == 0 ? nil : version, items: items) }
        }
        for (other, reply) in zip(others, replies.dropFirst()) { other.continuation.resume(returning: .done(reply)) }
        self.waitAgain(others.dropFirst(count - 1))
        return .told(replies[0])
    }

    private func waitAgain(_ others: ArraySlice<Waiting>) {
        self.state.withLock { $0.waiting.insert(contentsOf: others, at: 0) }
    }
}
