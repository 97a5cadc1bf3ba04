internal import ConnectorKit

/// What the server reports about a replication slot, and the decisions that follow from it.
struct SlotState: Hashable {
    let name: String

    /// The position before which the server no longer sends transactions.
    var confirmed: Int64

    /// Whether the server has invalidated the slot.
    var isLost = false

    /// The cause of that, which servers before version 17 do not report.
    var invalidationReason = ""

    /// Whether the slot uses pgoutput and belongs to the current database.
    var isCompatible = true

    /// The server process that is reading the slot, if any.
    var process: Int?

    /// Returns the slot, or throws unless it can deliver every transaction after a position.
    ///
    /// The server does not check this: it silently skips to the confirmed position.
    @discardableResult
    static func check(
        _ slot: SlotState?,
        named name: String,
        resumingAt position: Int64,
        endOfLog: Int64
    ) throws(PostgresError) -> SlotState {
        guard let slot, slot.isCompatible else {
            throw PostgresError(
                needingSnapshot: "the replication slot \(name) no longer exists, so changes are missing"
            )
        }
        guard !slot.isLost else {
            let (cause, remedy) =
                switch slot.invalidationReason {
                case "", "wal_removed":
                    ("the server has removed the log that it needs", "raise max_slot_wal_keep_size, ")
                case "idle_timeout": ("it was not used for too long", "raise idle_replication_slot_timeout, ")
                default: ("the server has invalidated it (\(slot.invalidationReason))", "")
                }
            throw PostgresError(
                needingSnapshot: "the replication slot \(name) is lost, because \(cause)",
                help: "\(remedy)drop the slot with weir postgres slots --drop, and "
            )
        }
        guard slot.confirmed <= position else {
            throw PostgresError(
                needingSnapshot:
                    "the replication slot \(name) is at \(LogPosition.text(slot.confirmed)), ahead of the checkpoint at "
                    + "\(LogPosition.text(position)), so the changes in between are no longer available",
                help: "resume from a newer checkpoint, or "
            )
        }
        guard position <= endOfLog else {
            throw PostgresError(
                needingSnapshot:
                    "the server's log ends before the checkpoint, so the database has been restored to an earlier state"
            )
        }
        return slot
    }
}

/// A pure state machine that decides which status messages a connection sends.
struct SlotFeedback {
    struct Status: Hashable {
        let received: Int64

        /// The position before which the server may discard its log, or 0 to leave the slot as it is.
        let confirmed: Int64
        let wantsReply: Bool

        func message(wallMilliseconds: Int64) -> [UInt8] {
            let time = (wallMilliseconds - ChangeAssembler.epochMilliseconds) * 1_000
            let numbers: [UInt8] = [self.received, self.confirmed, self.confirmed, time].flatMap { number in
                (0..<8).reversed().map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
            }
            return [UInt8(ascii: "r")] + numbers + [self.wantsReply ? 1 : 0]
        }
    }

    static let intervalMilliseconds: Int64 = 5_000

    var confirmed: Int64
    private var sentAt: Int64?

    /// Whether a confirmation would make the connection a synchronous standby, for which all commits wait.
    private var mayBecomeStandby = false

    /// Starts at the slot's own position, which some versions of the server would otherwise move backwards.
    init(confirmed: Int64) { self.confirmed = confirmed }

    /// Throws if `synchronous_standby_names` leaves no harmless way to advance a temporary slot.
    static func checkTemporarySlot(standbyNames: String) throws(PostgresError) {
        guard standbyNames.contains("*") else { return }
        throw PostgresError(
            "synchronous_standby_names contains *, so the job's temporary slot could block the server's commits",
            help: "run the job with --state DIR, or list the standbys by name in that setting"
        )
    }

    mutating func noteStandbyNames(_ names: String, isTemporary: Bool) throws(PostgresError) {
        if isTemporary { try Self.checkTemporarySlot(standbyNames: names) }
        // The next status withdraws an earlier confirmation.
        if self.mayBecomeStandby != names.contains("*") { self.sentAt = nil }
        self.mayBecomeStandby = names.contains("*")
    }

    /// Returns whether the slot must be advanced by a statement, because no status may confirm the position.
    func needsAdvance(to released: Int64) -> Bool { self.mayBecomeStandby && released > self.confirmed }

    /// Returns the status that is due, given the position that the oldest retained checkpoint has released.
    mutating func tick(now: Int64, received: Int64, released: Int64) -> Status? {
        let isDue = self.sentAt.map { now - $0 >= Self.intervalMilliseconds } ?? true
        let released = self.mayBecomeStandby ? 0 : released
        guard isDue || released > self.confirmed else { return nil }
        (self.sentAt, self.confirmed) = (now, max(self.confirmed, released))
        return Status(received: received, confirmed: self.mayBecomeStandby ? 0 : self.confirmed, wantsReply: true)
    }

    /// Returns the reply to a keepalive.
    ///
    /// It confirms nothing, because a server that is shutting down would wait for that position to reach the log's end.
    func reply(received: Int64) -> Status { Status(received: received, confirmed: 0, wantsReply: false) }
}
