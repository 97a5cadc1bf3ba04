/// The order in which `top` ranks records, each of which is the last element of a list that starts with its sort keys.
struct RecordOrder: Sendable {
    /// The direction of each sort key.
    let descending: [Bool]

    /// Returns the indices of the entries from first to last.
    ///
    /// Ties are broken by the records themselves, so that the result does not depend on the order of arrival.
    func ranking(_ entries: [Value]) throws -> [Int] {
        try entries.indices.sorted { left, right in try self.compare(entries[left], entries[right]) < 0 }
    }

    private func compare(_ left: Value, _ right: Value) throws -> Int {
        var walk = ValueWalk()
        // Only damaged state contains anything but such lists.
        guard self.isEntry(left), self.isEntry(right) else { return try Value.compare(left, right, walk: &walk) }
        for index in 0...self.descending.count {
            let order = try Value.compare(left.elements[index], right.elements[index], walk: &walk)
            if order != 0 { return index < self.descending.count && self.descending[index] ? -order.signum() : order }
        }
        return 0
    }

    private func isEntry(_ value: Value) -> Bool { value.has(.list) && value.count == self.descending.count + 1 }

    /// Returns the record of an entry.
    func record(of entry: Value) -> Value { self.isEntry(entry) ? entry.elements[self.descending.count] : entry }
}
