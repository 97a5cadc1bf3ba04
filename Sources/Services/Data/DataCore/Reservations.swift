internal import WireFormat

extension DataTransaction {
    /// A request for priority, which prevents the starvation of a transaction that keeps conflicting.
    ///
    /// If the transaction conflicts again, the store reserves the keys that it read.
    package struct Priority: Hashable, Sendable {
        /// A number that identifies the transaction across its attempts.
        package let owner: UInt64

        /// How long the reservation lasts if the transaction is not retried.
        package let milliseconds: Int64

        /// The minimum elapsed time before a transaction requests priority, with one value for its second attempt and
        /// another for later attempts.
        private static let delayMilliseconds: (second: Int64, later: Int64) = (1_000, 100)
        private static let marginMilliseconds: Int64 = 250
        static let millisecondsLimit: Int64 = 30_000

        /// Creates a priority request, or returns nil if the transaction does not yet qualify for priority.
        ///
        /// `attempt` starts at 1. `elapsedMilliseconds` is the duration of the earlier attempts, and is used to make
        /// the reservation last long enough for the next attempt.
        package init?(owner: UInt64, attempt: Int, elapsedMilliseconds: Int64) {
            let timeout = attempt == 2 ? Self.delayMilliseconds.second : Self.delayMilliseconds.later
            guard attempt >= 2, elapsedMilliseconds >= timeout else { return nil }
            // An estimate from a single earlier attempt is less reliable than one from several.
            let estimate = min(elapsedMilliseconds, Self.millisecondsLimit) * (attempt == 2 ? 2 : 1)
            self.owner = owner
            self.milliseconds = min(estimate + Self.marginMilliseconds, Self.millisecondsLimit)
        }

        func write(to writer: inout MessageWriter) {
            writer.write(self.owner)
            writer.write(self.milliseconds)
        }

        init(from reader: inout MessageReader) throws(MessageError) {
            self.owner = try reader.read()
            self.milliseconds = Int64(try reader.readCount(limit: Int(Self.millisecondsLimit)))
        }
    }

    /// The map entries and queues that the transaction has read.
    fileprivate var reservableKeys: [DataKey] {
        let queues = self.operations.compactMap { if case .expect(let key, _, _) = $0 { key } else { nil } }
        return (self.reads.map(\.key) + queues).filter(\.isReservable)
    }

    /// Returns whether the transaction was rejected because another one had changed a map entry or a queue.
    fileprivate func isOvertaken(_ outcome: DataOutcome) -> Bool {
        switch outcome {
        case .conflict(let read): self.reads[read].key.isReservable
        case .missing(let place): self.operations[place].key?.isReservable ?? false
        default: false
        }
    }
}

/// The key reservations held by prioritised transactions
/// (`docs/decisions/0103-starving-transactions-reserve-their-reads.md`).
///
/// A transaction is deferred only by reservations that are older than its own, so the oldest one always proceeds.
struct Reservations: Sendable {
    private struct Reservation: Sendable {
        var priority: DataTransaction.Priority
        var keys: Set<DataKey>

        /// The store version of the transaction's most recent attempt.
        var version: UInt64

        /// The time when the reservation expires, or nil until a tick has started the countdown.
        var end: Int64?
    }

    /// The reservations, oldest first.
    private var all: [Reservation] = []

    /// The maximum number of reservations.
    ///
    /// At this limit, other transactions retry without a reservation until a slot is free.
    private static let countLimit = 32

    var isEmpty: Bool { self.all.isEmpty }

    /// Returns whether the transaction would change a key that an older reservation protects.
    func blocks(_ transaction: DataTransaction) -> Bool {
        let older = self.all.prefix { $0.priority.owner != transaction.priority?.owner }
        guard !older.isEmpty else { return false }
        return transaction.operations.contains { operation in
            if case .expect = operation { return false }
            return operation.key.map { key in older.contains { $0.keys.contains(key) } } ?? false
        }
    }

    /// Creates, renews or releases the reservation of a transaction after an attempt.
    mutating func update(for transaction: DataTransaction, after outcome: DataOutcome, at version: UInt64) {
        guard let priority = transaction.priority, outcome != .deferred else { return }
        let place = self.all.firstIndex { $0.priority.owner == priority.owner }
        guard transaction.isOvertaken(outcome) else {
            if let place { self.all.remove(at: place) }
            return
        }
        let reservation = Reservation(priority: priority, keys: Set(transaction.reservableKeys), version: version)
        if let place {
            self.all[place] = reservation
        } else if self.all.count < Self.countLimit {
            self.all.append(reservation)
        }
    }

    func needsTick(at time: Int64) -> Bool { self.all.contains { ($0.end ?? time) <= time } }

    mutating func expire(seen: UInt64, now: Int64) {
        for place in self.all.indices where self.all[place].end == nil && self.all[place].version <= seen {
            self.all[place].end = now + self.all[place].priority.milliseconds
        }
        self.all.removeAll { ($0.end ?? .max) <= now }
    }
}

extension Reservations {
    func write(to writer: inout MessageWriter) {
        writer.write(self.all) { reservation, writer in
            reservation.priority.write(to: &writer)
            writer.write(reservation.keys.sorted()) { key, writer in writer.write(key.bytes) }
            writer.write(reservation.version)
            writer.write(reservation.end) { end, writer in writer.write(end) }
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.all = try reader.readArray { reader throws(MessageError) in
            Reservation(
                priority: try DataTransaction.Priority(from: &reader),
                keys: Set(try reader.readArray { reader throws(MessageError) in try reader.readKey() }),
                version: try reader.read(),
                end: try reader.readOptional { reader throws(MessageError) in try reader.read() }
            )
        }
    }
}

extension DataKey {
    /// Whether the key can be reserved.
    ///
    /// Rows used for deduplication, such as journals and actor states, cannot be reserved.
    fileprivate var isReservable: Bool {
        self.isOfMap || KeySpace.queue.contains(self.space) || KeySpace.queueFailures.contains(self.space)
    }
}

extension DataTransaction.Operation {
    /// The key of the row that the operation modifies, or of the queue whose order it modifies or checks.
    fileprivate var key: DataKey? {
        switch self {
        case .set(let key, _, _), .replace(let key, _), .remove(let key), .append(let key, _, _), .take(let key, _, _),
            .dequeue(let key), .lease(let key, _, _, _), .expect(let key, _, _):
            key
        case .renew, .renewLease, .clear, .feed, .removeNamed, .skipVersions: nil
        }
    }
}
