/// What a job does after a statement whose changes of rows the server does not send.
enum UnsentResponse: String {
    /// The reader delivers a truncation and all rows as a part of the next transaction.
    case snapshot
    case ignore
    case stop
    /// The owner of a capture is notified, and makes a new copy of the table.
    case report
}

/// A pure state machine that decides when checkpoints may record a change that the reader answers with a snapshot.
///
/// The manager and the reader observe the catalogue separately. The reader publishes a position only within
/// ``probeAgeLimit`` of the start of its last observation, so a position that the log reaches later than that after a
/// change includes the snapshot. A job that resumes before then takes the snapshot again.
///
/// Times are milliseconds of a monotonic clock.
struct UnsettledChange {
    static let probeAgeLimit: Int64 = 2_000

    /// The latest fingerprint, which has no further changes.
    var fingerprint: CatalogFingerprint
    private let seenAt: Int64
    private var endOfLog: Int64?

    init(_ fingerprint: CatalogFingerprint, seenAt: Int64) { (self.fingerprint, self.seenAt) = (fingerprint, seenAt) }

    /// Notes the positions of a query that started at a time, and returns whether all checkpoints have the snapshot.
    mutating func settle(endOfLog: Int64, confirmed: Int64, at time: Int64) -> Bool {
        if self.endOfLog == nil, time - self.seenAt > Self.probeAgeLimit { self.endOfLog = endOfLog }
        return confirmed > self.endOfLog ?? .max
    }
}
