import DataCore

/// A batch of transactions from several clients that is committed as a single transaction.
///
/// Each transaction sees the effects of the preceding ones.
///
/// ## Order of calls
/// Call ``add(_:)`` for the transactions in order, until it returns false. After committing ``transaction``, call
/// ``reply(_:version:items:)`` for each one.
struct TransactionBatch: Sendable {
    struct Member: Sendable {
        let requested: RequestedTransaction

        /// The idempotency record, or nil if the request has no idempotency key.
        let remembered: RememberedRequest?

        var reads: [DataKey] { self.requested.reads + (self.remembered?.keys ?? []) }
    }

    /// The response to one client's transaction.
    struct Reply: Sendable {
        let text: String

        /// The commit's version, or nil if nothing was written.
        let version: UInt64?
    }

    private enum Outcome: Sendable {
        case done([RequestedTransaction.Reply])
        /// The stored response of an idempotent request.
        ///
        /// The version is nil if this is its first execution.
        case known(String, version: UInt64?)
        case refused(Problem)
    }

    private var course: RequestedTransaction.Course
    private var outcomes: [Outcome] = []
    private var isClosed = false

    /// The maximum write size of a batch, in bytes.
    ///
    /// No more transactions are added once it is reached.
    private static let bytesLimit = 4 << 20

    /// Creates a batch from the keys that its transactions read and the corresponding rows, which must come from one
    /// consistent snapshot.
    init(_ keys: [DataKey], _ rows: [DataStore.Row?]) { self.course = RequestedTransaction.Course(keys, rows) }

    /// The combined transaction, including its reads.
    ///
    /// It has no operations if nothing is written.
    var transaction: DataTransaction { self.course.transaction }

    /// Adds a transaction, or returns false if it must wait for the next batch.
    ///
    /// The first transaction is always accepted.
    mutating func add(_ member: Member) -> Bool {
        let requested = member.requested
        if !self.outcomes.isEmpty {
            let count = self.course.transaction.operations.count + requested.operations.count + 2
            guard !self.isClosed, !requested.needsItems,
                member.remembered == nil || !requested.readsUncommittedRow(of: self.course),
                count <= DataTransaction.portionLimit, self.course.byteCount < Self.bytesLimit
            else { return false }
        }
        self.isClosed = requested.needsItems
        self.outcomes.append(self.outcome(of: member))
        return true
    }

    private mutating func outcome(of member: Member) -> Outcome {
        // Work on a copy, so that a rejected transaction changes nothing.
        var course = self.course
        do {
            if let known = try member.remembered?.reply(in: course.value) {
                return .known(known.text, version: known.version)
            }
            let replies = try member.requested.carryOut(in: &course)
            defer { self.course = course }
            guard let remembered = member.remembered else { return .done(replies) }
            let text = RequestedTransaction.text(of: replies, version: nil, items: [])
            for row in remembered.rows(reply: text) {
                course.set(row.key, row.value, milliseconds: RememberedRequest.milliseconds)
            }
            return .known(text, version: nil)
        } catch {
            return .refused(error)
        }
    }

    /// Returns the response for the transaction at the given index, using the version and queue items that the commit
    /// returned.
    func reply(_ place: Int, version: UInt64?, items: [QueueItem?]) throws(Problem) -> Reply {
        switch self.outcomes[place] {
        case .done(let replies):
            Reply(text: RequestedTransaction.text(of: replies, version: version, items: items), version: version)
        case .known(let text, let own): Reply(text: text, version: own ?? version)
        case .refused(let problem): throw problem
        }
    }
}
