/// The last transaction that changed a job's tables, or else a position since which none has.
struct CommitMark: Hashable, Sendable {
    /// The stored form has a sign bit, the low bits of the position, and the digest.
    private static let digestBits: Int64 = 20
    private static let digestMask: Int64 = 1 << Self.digestBits - 1
    private static let positionMask = Int64.max >> Self.digestBits

    /// The start of the commit record.
    let position: Int64

    /// A digest of the commit time, or 0 if there is no transaction.
    private let digest: Int64

    var isTransaction: Bool { self.digest != 0 }

    init(position: Int64, microseconds: Int64? = nil) {
        self.position = position
        self.digest = microseconds.map { 1 + abs($0 % Self.digestMask) } ?? 0
    }

    /// Decodes the mark of a checkpoint at `end`, or returns nil for the timestamp that earlier versions stored.
    init?(stored: Int64?, before end: Int64) {
        guard let stored, stored < 0 else { return nil }
        self.position = end - ((end - stored >> Self.digestBits) & Self.positionMask)
        self.digest = stored & Self.digestMask
    }

    func stored(before end: Int64) -> Int64 {
        // The low bits of a position that is terabytes before the end would be ambiguous.
        let oldest = end - Self.positionMask / 2
        let mark = self.position < oldest ? CommitMark(position: oldest) : self
        return Int64.min | mark.position << Self.digestBits | mark.digest
    }
}

/// A pure state machine that compares the end of the log that a job has read with the log that the server has now.
///
/// The log that a slot has confirmed belongs to both histories. After that, the server must send the marked transaction,
/// and no later change of the tables before the job's position.
struct HistoryCheck {
    static let diverged = PostgresError(
        needingSnapshot:
            "the server's log differs from the one that the job has read, so the database has been restored to an earlier "
            + "state, or has lost transactions in a failover"
    )

    private let mark: CommitMark
    private let end: Int64
    private var expectsMark: Bool

    /// The position up to which the logs have been compared.
    private(set) var position: Int64

    /// Returns nil if the slot has nothing to send before `end`.
    init?(_ mark: CommitMark, confirmed: Int64, end: Int64) {
        (self.mark, self.end, self.position) = (mark, end, max(mark.position, confirmed))
        self.expectsMark = mark.isTransaction && confirmed <= mark.position
        guard self.position < end else { return nil }
    }

    mutating func noteTransaction(_ commit: CommitMark) {
        if commit == self.mark { self.expectsMark = false }
    }

    func noteChange(in commit: CommitMark) throws(PostgresError) {
        guard commit == self.mark else { throw Self.diverged }
    }

    /// Notes that all transactions before a position have arrived, and returns whether the check is complete.
    mutating func advance(to position: Int64) throws(PostgresError) -> Bool {
        self.position = max(self.position, position)
        if self.expectsMark, position > self.mark.position { throw Self.diverged }
        return position >= self.end
    }
}
