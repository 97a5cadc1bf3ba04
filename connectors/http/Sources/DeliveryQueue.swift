internal import CoreTypes

/// A state machine that batches one writer's records and decides when to send or retry a batch.
///
/// Only one request is in flight at a time, and a batch is dequeued only after the server has accepted it. Records are
/// therefore delivered in order and at least once.
struct DeliveryQueue {
    enum Framing: String {
        /// A JSON array of records.
        case array
        case lines
        /// A single record, without its line break.
        case single
    }

    struct Limits {
        var batchRecordCount = 500

        /// The maximum size of a batch.
        ///
        /// A larger record is sent in a batch of its own.
        var batchBytes = 1 << 20
        var lingerMilliseconds: Int64 = 0
        var backoffMilliseconds: Int64 = 30_000

        /// The maximum time to keep retrying a batch before the stream fails.
        var retryMilliseconds: Int64 = 300_000
    }

    enum Outcome: Hashable {
        case accepted
        case transient(String, retryAfterMilliseconds: Int64?)
        case permanent(String)
    }

    enum Input: Hashable {
        /// Records were added with ``append(_:)``.
        case appended
        case flush
        case lingerElapsed
        case backoffElapsed
        /// A request has completed at the given monotonic time.
        case completed(Outcome, milliseconds: Int64)
    }

    enum Effect: Hashable {
        /// Sends a batch.
        ///
        /// A retry has the same number and the same body.
        case send(number: UInt64, body: [UInt8])
        case linger(milliseconds: Int64)
        case backOff(milliseconds: Int64, reason: String)
        case fail(String, isPermanent: Bool)
        /// Wakes the writer, because the queue has free capacity or a flush has finished.
        case wake
    }

    private enum Phase { case idle, sending, backingOff, failed }

    /// The maximum number of finalised batches waiting in the queue.
    ///
    /// A full queue rejects records, which applies backpressure to the stream.
    static let sealedLimit = 4
    private static let firstBackoffMilliseconds: Int64 = 100

    /// The maximum `Retry-After` delay that is honoured.
    ///
    /// Longer delays are capped at this value.
    static let retryAfterMillisecondsLimit: Int64 = 3_600_000

    private let framing: Framing
    private let limits: Limits
    private let recordLimit: Int
    private var random: SplitMix64
    private var phase = Phase.idle

    /// The batch to which records are being added.
    private var open: [UInt8] = []
    private var openCount = 0
    private var isOpenDue = false
    private var isLingering = false

    /// The finalised request bodies.
    ///
    /// The first one is being sent.
    private var sealed: [[UInt8]] = []
    private var acceptedCount: UInt64 = 0
    private var failureCount = 0
    private var firstFailureMilliseconds: Int64 = 0

    init(framing: Framing, limits: Limits, seed: UInt64) {
        self.framing = framing
        self.limits = limits
        self.recordLimit = framing == .single ? 1 : limits.batchRecordCount
        self.random = SplitMix64(seed: seed)
    }

    /// Whether the server has accepted every record that was added to the queue.
    var isEmpty: Bool { self.openCount == 0 && self.sealed.isEmpty }

    /// Adds a newline-terminated record.
    ///
    /// Returns false if the queue is full.
    mutating func append(_ line: UnsafeRawBufferPointer) -> Bool {
        // An array replaces each line break with a separator, and needs one more byte for its closing bracket.
        let bytes = self.open.count + line.count + (self.framing == .array ? 1 : 0)
        if self.openCount == self.recordLimit || self.openCount > 0 && bytes > self.limits.batchBytes {
            guard self.sealed.count < Self.sealedLimit else { return false }
            self.seal()
        }
        if self.framing == .array { self.open.append(UInt8(ascii: self.openCount == 0 ? "[" : ",")) }
        unsafe self.open.append(contentsOf: line)
        if self.framing != .lines, self.open.last == UInt8(ascii: "\n") { self.open.removeLast() }
        self.openCount += 1
        return true
    }

    private mutating func seal() {
        if self.framing == .array { self.open.append(UInt8(ascii: "]")) }
        self.sealed.append(exchange(&self.open, with: []))
        self.openCount = 0
        self.isOpenDue = false
    }

    mutating func step(_ input: Input) -> [Effect] {
        guard self.phase != .failed else { return [] }
        switch input {
        case .appended: break
        case .flush: self.isOpenDue = self.openCount > 0
        case .lingerElapsed: (self.isLingering, self.isOpenDue) = (false, self.openCount > 0)
        case .backoffElapsed: self.phase = .idle
        case .completed(.accepted, _):
            self.sealed.removeFirst()
            self.acceptedCount += 1
            self.failureCount = 0
            self.phase = .idle
            return self.advance() + [.wake]
        case .completed(.permanent(let reason), _):
            self.phase = .failed
            return [.fail(reason, isPermanent: true), .wake]
        case .completed(.transient(let reason, let retryAfter), let now):
            return self.retry(reason, retryAfter: retryAfter, now: now)
        }
        return self.advance()
    }

    private mutating func advance() -> [Effect] {
        var effects: [Effect] = []
        let isDue = self.isOpenDue || self.limits.lingerMilliseconds == 0 || self.openCount == self.recordLimit
        if self.phase == .idle {
            if self.sealed.isEmpty, self.openCount > 0, isDue { self.seal() }
            if let body = self.sealed.first {
                self.phase = .sending
                effects.append(.send(number: self.acceptedCount, body: body))
            }
        }
        if self.openCount > 0, !isDue, !self.isLingering {
            self.isLingering = true
            effects.append(.linger(milliseconds: self.limits.lingerMilliseconds))
        }
        return effects
    }

    private mutating func retry(_ reason: String, retryAfter: Int64?, now: Int64) -> [Effect] {
        if self.failureCount == 0 { self.firstFailureMilliseconds = now }
        self.failureCount += 1
        let elapsed = now - self.firstFailureMilliseconds
        guard elapsed < self.limits.retryMilliseconds else {
            self.phase = .failed
            let attempts =
                "delivery of a batch was abandoned at attempt \(self.failureCount), after \(elapsed / 1_000) s (see "
                + ":retry-for)"
            return [.fail("\(attempts): \(reason)", isPermanent: false), .wake]
        }
        self.phase = .backingOff
        let doubled = Self.firstBackoffMilliseconds << min(self.failureCount - 1, 32)
        let ceiling = min(doubled, self.limits.backoffMilliseconds)
        // The jitter keeps the writers of a stream from retrying at the same moment.
        let backoff = ceiling - Int64(self.random.next(in: 0..<Int(ceiling / 2) + 1))
        let requested = min(retryAfter ?? 0, Self.retryAfterMillisecondsLimit)
        return [.backOff(milliseconds: max(backoff, requested), reason: reason)]
    }
}
