/// The ranking order for the `top` aggregate.
///
/// Each ranked entry is a list that consists of the sort keys followed by the record.
struct RecordOrder: Sendable {
    /// The direction of each sort key.
    let descending: [Bool]

    /// Returns the indices of the entries in rank order.
    ///
    /// Ties are broken by the records themselves, so that the result does not depend on the order of arrival.
    func ranking(_ entries: [Value]) throws -> [Int] {
        try entries.indices.sorted { left, right in try self.compare(entries[left], entries[right]) < 0 }
    }

    private func compare(_ left: Value, _ right: Value) throws -> Int {
        var walk = ValueWalk()
        // An entry can be malformed only if the state is corrupt.
        guard self.isEntry(left), self.isEntry(right) else { return try Value.compare(left, right, walk: &walk) }
        for index in 0...self.descending.count {
            let order = try Value.compare(left.elements[index], right.elements[index], walk: &walk)
            if order != 0 { return index < self.descending.count && self.descending[index] ? -order.signum() : order }
        }
        return 0
    }

    private func isEntry(_ value: Value) -> Bool { value.has(.list) && value.count == self.descending.count + 1 }

    /// Returns the first sort key of an entry.
    func key(of entry: Value) -> Value { self.isEntry(entry) && !self.descending.isEmpty ? entry.elements[0] : .nil }

    /// Returns the record in an entry, without its sort keys.
    func record(of entry: Value) -> Value { self.isEntry(entry) ? entry.elements[self.descending.count] : entry }
}
