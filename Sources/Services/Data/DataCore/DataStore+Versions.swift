/// Keeps versions unique across restores, so that an old `ETag` never matches another value.
///
/// The original of a restored store may have issued versions after the backup. The store therefore skips the versions that the
/// original could have used in the time since then.
extension DataStore {
    /// The average rate of transactions that the skipped ranges allow for.
    private static let versionsPerMillisecond: UInt64 = 64

    /// Skipping stops at half of all versions, whatever a clock claims.
    private static let skipLimit = UInt64(Stamp.indexLimit / 2)

    /// The start of 2025, in milliseconds since 1970: no store is older.
    private static let epoch: Int64 = 1_735_689_600_000

    /// The minimum distance to the saved version, which protects a restore on a machine whose clock is wrong.
    package static let restoreMargin: UInt64 = 1 << 32

    /// Returns a version above all that the source of a backup has issued; `saved` is 0 if the backup does not say.
    package static func firstVersion(restoring saved: UInt64, millisecondsSince1970 clock: Int64) -> UInt64 {
        let age = UInt64(min(max(clock, self.epoch) - self.epoch, Timetable.longest))
        return max(age * self.versionsPerMillisecond, min(saved, self.skipLimit) + self.restoreMargin)
    }

    mutating func skipVersions(to version: UInt64) {
        self.changes.begin(max(self.changes.newest, min(version, Self.skipLimit)))
    }

    /// A store cannot tell downtime from the restore of its directory, so it skips versions after both.
    mutating func skipVersions(forDowntime milliseconds: Int64) {
        self.skipVersions(to: self.changes.newest + UInt64(max(milliseconds, 0)) * Self.versionsPerMillisecond)
    }
}
