/// The order of the appends to each list, as inferred from the longest read of that list.
///
/// This records the transaction that appended each element, and the anomalies that are evident from the lists alone.
struct VersionOrder: Sendable {
    /// The marker for an unknown or aborted transaction.
    static let noTransaction: Int32 = -1

    /// For each operation, the list index of the value that it appended, or -1 if that value was never read.
    private(set) var places: [Int32]

    /// The offset of each key's list in ``writers``, followed by the total length.
    private let starts: [Int]

    /// The transaction that appended each list element, with all lists concatenated.
    private var writers: [Int32]

    /// For each list element, whether the same transaction appended more values to the list afterwards.
    private var isIntermediate: [Bool]

    /// For each key, whether its list is inconsistent, so that nothing can be concluded from it.
    private(set) var isBroken: [Bool]

    /// The last transaction that read each key.
    private(set) var lastReaders: [Int32]

    /// For each transaction, whether it definitely took effect.
    private(set) var hasHappened: [Bool]

    /// The anomalies found, at most one of each kind.
    private(set) var anomalies: [TransactionAnomaly] = []

    /// A list element that no read should have returned.
    private struct Flaw {
        let key: Int
        let place: Int
    }

    init(_ history: TransactionHistory) {
        let lists = history.lists
        self.places = Array(repeating: -1, count: history.operations.count)
        self.starts = lists.reduce(into: [0]) { starts, list in starts.append(starts[starts.count - 1] + list.count) }
        self.writers = Array(repeating: Self.noTransaction, count: self.starts[lists.count])
        self.isIntermediate = Array(repeating: false, count: self.writers.count)
        self.isBroken = lists.indices.map { history.contradictions[$0] != nil }
        self.lastReaders = Array(repeating: Self.noTransaction, count: lists.count)
        self.hasHappened = history.transactions.map { $0.outcome == .committed }
        self.findPlaces(history)
        self.findWriters(history)
        self.findContradiction(history)
    }

    /// Returns the length of a key's list.
    func count(_ key: Int) -> Int { self.starts[key + 1] - self.starts[key] }

    /// Returns the transaction that appended the value at an index, or nil if it is unknown or was aborted.
    func writer(_ key: Int, _ place: Int) -> Int? {
        guard place >= 0, place < self.count(key) else { return nil }
        let writer = self.writers[self.starts[key] + place]
        return writer == Self.noTransaction ? nil : Int(writer)
    }

    /// Returns whether a read that ends at this list index observes only some of a transaction's appends.
    func isIntermediate(_ key: Int, _ place: Int) -> Bool { self.isIntermediate[self.starts[key] + place] }

    // MARK: Building

    private mutating func findPlaces(_ history: TransactionHistory) {
        var garbage: Flaw?
        var duplicate: Flaw?
        for (key, list) in history.lists.enumerated() {
            for (place, value) in list.enumerated() {
                guard let append = history.appends[ListValue(value, key: key)] else {
                    garbage = garbage ?? Flaw(key: key, place: place)
                    self.isBroken[key] = true
                    continue
                }
                guard self.places[Int(append)] < 0 else {
                    duplicate = duplicate ?? Flaw(key: key, place: place)
                    self.isBroken[key] = true
                    continue
                }
                self.places[Int(append)] = Int32(place)
            }
        }
        if let (value, reader) = Self.reading(garbage, history) {
            self.anomalies.append(.garbageRead(value, reader: reader))
        }
        if let (value, reader) = Self.reading(duplicate, history) {
            self.anomalies.append(.duplicateAppend(value, reader: reader))
        }
    }

    private mutating func findWriters(_ history: TransactionHistory) {
        var refused: (flaw: Flaw, writer: Int)?
        /// For each key, the last transaction that appended to it and the position of that append.
        var appended = Array(repeating: (writer: Self.noTransaction, slot: -1), count: history.lists.count)
        for number in history.transactions.indices {
            let isRefused = history.transactions[number].outcome == .refused
            for index in history.operations(of: number) {
                switch history.operations[index] {
                case .read(let count, let key): if count >= 0 { self.lastReaders[Int(key)] = Int32(number) }
                case .append(_, let key):
                    let (key, place) = (Int(key), Int(self.places[index]))
                    if appended[key].writer == Int32(number), appended[key].slot >= 0 {
                        self.isIntermediate[appended[key].slot] = true
                    }
                    appended[key] = (Int32(number), place < 0 ? -1 : self.starts[key] + place)
                    guard place >= 0 else { continue }
                    if isRefused {
                        refused = refused ?? (Flaw(key: key, place: place), number)
                    } else {
                        self.writers[self.starts[key] + place] = Int32(number)
                        self.hasHappened[number] = true
                    }
                }
            }
        }
        guard let (flaw, writer) = refused, let (value, reader) = Self.reading(flaw, history) else { return }
        self.anomalies.append(.abortedRead(value, reader: reader, writer: writer))
        let next = (flaw.place..<self.count(flaw.key)).first { self.writer(flaw.key, $0) != nil }
        guard let next, let nextWriter = self.writer(flaw.key, next) else { return }
        let nextValue = ListValue(history.lists[flaw.key][next], key: flaw.key)
        self.anomalies.append(.dirtyUpdate(value, writer: writer, next: nextValue, nextWriter: nextWriter))
    }

    private mutating func findContradiction(_ history: TransactionHistory) {
        guard let (key, contradiction) = history.contradictions.min(by: { $0.value.operation < $1.value.operation })
        else { return }
        let (list, longest) = (contradiction.list, history.lists[key])
        let shared = zip(list, longest).prefix { $0 == $1 }.count
        guard let (_, other) = Self.reading(Flaw(key: key, place: shared), history) else { return }
        let reader = history.transaction(of: contradiction.operation)
        self.anomalies.append(.incompatibleOrder(key: key, readers: [other, reader]))
    }

    /// Returns the invalid list element, and the first transaction that read it.
    private static func reading(_ flaw: Flaw?, _ history: TransactionHistory) -> (ListValue, reader: Int)? {
        guard let flaw else { return nil }
        let read = history.operations.firstIndex { operation in
            guard case .read(let count, let key) = operation else { return false }
            return Int(key) == flaw.key && Int(count) > flaw.place
        }
        guard let read else { return nil }
        let value = ListValue(history.lists[flaw.key][flaw.place], key: flaw.key)
        return (value, history.transaction(of: read))
    }
}
