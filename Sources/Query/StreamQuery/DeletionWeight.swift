package import Columns

/// The encoding of a deletion's event time in its weight, between a versioned table and its temporal joins.
///
/// A deletion has only its key, and the event time may be a computed column, so the row cannot carry that time. Upserts
/// use only the sign of a weight. The weight -1 remains for the old row of an update, which is not a deletion.
package enum DeletionWeight {
    /// The largest magnitude of a time in milliseconds, which is about 17,000 years.
    private static let limit: Int64 = 1 << 49

    package static func microseconds(of weight: Int64) -> Int64 { (weight &+ 2 * Self.limit) &* 1_000 }

    /// Returns the weight of a deletion whose time is known.
    package static func weight(atMilliseconds time: Int64) -> Int64 {
        min(max(time, -Self.limit), Self.limit) - 2 * Self.limit
    }

    /// Returns the changes of a source with the time of each deletion.
    ///
    /// A deletion without an event time takes effect when it was committed, which its weight or `committed` gives in
    /// milliseconds, and `eventTime` converts. Otherwise it follows the newest earlier record of its split by a
    /// millisecond, and `latest` returns that record's time as of the start of the batch.
    package static func dating(
        _ changes: ChangeBatch,
        keys: [Int],
        times: Column,
        records: Selection,
        split: (_ record: Int) -> Int,
        committed: (_ record: Int) -> Int64? = { _ in nil },
        eventTime: (_ commit: Int64) -> Int64 = { $0 },
        latest: (_ split: Int) -> Int64
    ) -> ChangeBatch {
        guard let signs = changes.weights?.int64s else { return changes }
        let hashes = RowHashes(of: keys.map { changes.rows.columns[$0] }, count: changes.count)
        defer { extendLifetime((hashes, changes)) }
        let weights = Column(.int64, count: changes.count)
        var newest: [Int64] = []
        for row in 0..<changes.count {
            let number = split(Int(records.rows[row]))
            while newest.count <= number { newest.append(latest(newest.count)) }
            let own = times.isNull(row) ? nil : times.int64s[row] / 1_000
            newest[number] = max(newest[number], own ?? .min)
            let isUpdate =
                row + 1 < changes.count && records.rows[row + 1] == records.rows[row]
                && hashes.values[row + 1] == hashes.values[row]
            let sign: Int64 = signs[row]
            guard sign <= 0, !isUpdate, own != nil || sign < 0 else {
                weights.int64s[row] = isUpdate && sign < 0 ? -1 : sign
                continue
            }
            let commit: Int64? =
                sign < -1 && sign != .min ? Self.microseconds(of: sign) / 1_000 : committed(Int(records.rows[row]))
            let time: Int64 = own ?? commit.map(eventTime) ?? newest[number] + 1
            weights.int64s[row] = Self.weight(atMilliseconds: time)
        }
        return ChangeBatch(changes.rows, weights: weights)
    }
}
