import DataCore
import HTTPTypes
import Hummingbird
import WireFormat

/// The route `POST /v1/transactions`, which applies operations on maps and queues atomically to a consistent snapshot.
///
/// | `op` | Effect | Result |
/// | --- | --- | --- |
/// | `get` | reads a key | `{"value": …, "version": 7}`, or null |
/// | `put`, `remove` | sets or removes a key | null |
/// | `add` | adds `value` to a number | the sum |
/// | `append` | appends `value` to a list | null |
/// | `test` | fails the transaction with 412 unless the key has this `value` or `version` | null |
/// | `enqueue`, `dequeue`, `finish` | as in ``QueueRoutes`` | null, or the item |
struct TransactionRoutes {
    let data: DataAccess
    private let line: TransactionLine

    /// The maximum size of the body, including all values.
    private static let bodyBytesLimit = 8 << 20

    init(data: DataAccess) {
        self.data = data
        self.line = TransactionLine(data)
    }

    func add(to router: Router<ControlContext>) {
        router.post("/v1/transactions") { request, _ in try await self.perform(request) }
    }

    private func perform(_ request: Request) async throws -> Response {
        let body = try await request.wholeBody(upTo: Self.bodyBytesLimit)
        let requested = try RequestedTransaction(json: body)
        let remembered = try await RememberedRequest(request, "transaction", body: .value(body), in: self.data)
        guard remembered == nil || !requested.takesItems else {
            throw Problem(
                .badRequest,
                "a transaction with dequeue does not support Idempotency-Key; lease the item, and finish it in the "
                    + "transaction"
            )
        }
        try await self.checkSize(of: requested.reads)
        let member = TransactionBatch.Member(requested: requested, remembered: remembered)
        var reply: TransactionBatch.Reply?
        if requested.isReading || !self.line.isContended(member) { reply = try await self.commitAlone(member) }
        if reply == nil { reply = try await self.line.commit(member) }
        let document = JSONValue([
            "results": .encoded(reply?.text ?? "[]"), "version": reply?.version.map { .count($0) },
        ])
        return MapRoutes.response(document.text)
    }

    /// Refuses rows that are too large together, before one reply of the store has to hold them all.
    private func checkSize(of keys: [DataKey]) async throws {
        let safeCount = RequestedTransaction.readBytesLimit / DataStore.valueBytesLimit
        guard keys.count > safeCount else { return }
        let known = await self.data.known
        var byteCount = 0
        for start in stride(from: 0, to: keys.count, by: safeCount) {
            let part = Array(keys[start...].prefix(safeCount))
            let rows = if let known { part.map { known[$0] } } else { try await self.data.rows(part) }
            byteCount += rows.reduce(0) { $0 + ($1?.value.count ?? 0) }
            guard byteCount <= RequestedTransaction.readBytesLimit else { throw RequestedTransaction.excessiveReads }
        }
    }

    /// Commits a transaction without batching.
    ///
    /// Returns nil if it conflicts.
    private func commitAlone(_ member: TransactionBatch.Member) async throws -> TransactionBatch.Reply? {
        let keys = member.reads
        var batch = TransactionBatch(keys, try await self.data.rows(keys))
        _ = batch.add(member)
        // A read-only transaction has already seen a consistent snapshot and needs no commit.
        guard !batch.transaction.operations.isEmpty else { return try batch.reply(0, version: nil, items: []) }
        switch try await self.data.commit(batch.transaction) {
        case .done(let version, let items): return try batch.reply(0, version: version, items: items)
        case .conflict: return nil
        case .missing: throw Problem.missingItem
        case let outcome: throw Problem(outcome)
        }
    }
}

extension Problem {
    /// The error returned if a client acknowledges a queue item after losing its lease.
    static var missingItem: Problem {
        Problem(
            .preconditionFailed,
            "cannot finish an item in the transaction: it is already finished, or its lease expired and another client "
                + "received it; nothing was changed"
        )
    }
}
