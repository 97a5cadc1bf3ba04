/// Version skipping, which keeps versions unique across restores so that an old `ETag` never matches a different value.
///
/// The original store may have issued more versions after the backup was taken. A restored store therefore skips all
/// versions that the original could have used since then.
extension DataStore {
    /// The average transaction rate that is assumed when computing how many versions to skip.
    private static let versionsPerMillisecond: UInt64 = 64

    /// The upper bound on version skipping, regardless of clock readings.
    ///
    /// It is half of the version range.
    private static let skipLimit = UInt64(Stamp.indexLimit / 2)

    /// The start of 2025 in milliseconds since 1970.
    ///
    /// No store was created before this time.
    private static let epoch: Int64 = 1_735_689_600_000

    /// The minimum number of versions to skip beyond the version in the backup.
    ///
    /// This margin protects a restore on a machine whose clock is wrong.
    package static let restoreMargin: UInt64 = 1 << 32

    /// Returns a version higher than any that the backed-up store has issued.
    ///
    /// `saved` is 0 if the backup records no version.
    package static func firstVersion(restoring saved: UInt64, millisecondsSince1970 clock: Int64) -> UInt64 {
        let age = UInt64(min(max(clock, self.epoch) - self.epoch, Timetable.longest))
        return max(age * self.versionsPerMillisecond, min(saved, self.skipLimit) + self.restoreMargin)
    }

    mutating func skipVersions(to version: UInt64) {
        self.changes.begin(max(self.changes.newest, min(version, Self.skipLimit)))
    }

    /// Skips versions after downtime, because a store cannot distinguish downtime from a restore of its directory.
    mutating func skipVersions(forDowntime milliseconds: Int64) {
        self.skipVersions(to: self.changes.newest + UInt64(max(milliseconds, 0)) * Self.versionsPerMillisecond)
    }
}
