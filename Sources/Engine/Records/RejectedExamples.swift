/// The first few skipped records, ordered by file and offset regardless of which subtask encountered them.
///
/// Keys for which the reduce function failed come after all records, ordered by their text.
package struct RejectedExamples: Sendable {
    /// The maximum number of examples.
    package static let countLimit = 5

    /// The examples in order, without the bytes of the records.
    package private(set) var records: [RejectedRecord] = []

    package init() {}

    package mutating func add(_ record: RejectedRecord) {
        let index = self.records.firstIndex { record.isBefore($0) } ?? self.records.count
        guard index < Self.countLimit else { return }
        let example = RejectedRecord(place: record.place, bytes: [], reason: record.reason, range: record.range)
        self.records.insert(example, at: index)
        if self.records.count > Self.countLimit { self.records.removeLast() }
    }
}

extension RejectedRecord {
    fileprivate func isBefore(_ other: RejectedRecord) -> Bool {
        if self.place.isGroup != other.place.isGroup { return other.place.isGroup }
        if self.place.resource != other.place.resource { return self.place.resource < other.place.resource }
        if self.place.offset != other.place.offset { return self.place.offset < other.place.offset }
        return self.reason < other.reason
    }
}

extension RecordPlace {
    private static let groupPrefix = "the values of key "

    /// Creates a location that identifies the group with the given key.
    ///
    /// The caller must truncate a key that is too long to display.
    init(ofKey key: String) {
        self.init(resource: Self.groupPrefix + key, offset: 0)
    }

    /// Whether this location identifies a key's group of values rather than a record in a file.
    package var isGroup: Bool { self.resource.hasPrefix(Self.groupPrefix) }
}
