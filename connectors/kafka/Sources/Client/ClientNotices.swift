internal import CRdkafka
internal import Synchronization

/// The errors and delivery reports from a Kafka client's callbacks, stored until the client's owner reads them.
///
/// Isolation: callbacks run on the polling thread, but a lock also protects against other threads.
final class ClientNotices: Sendable {
    private struct State {
        var warning: KafkaFailure?
        var failure: KafkaFailure?
        var groupDenial: KafkaFailure?
        var disturbanceCount = 0
        var reportCount = 0
        var undelivered: UndeliveredRecord?
        var returned: [ReturnedRecord] = []
        var offsets = AppendedOffsets()
    }

    private let state = Mutex(State())
    let throttle = FetchThrottle()

    /// Whether undeliverable records are kept so that they can be written again.
    ///
    /// Their number is bounded by the producer's queue.
    let keepsUndelivered: Bool

    private let reportDenial: @Sendable (KafkaFailure) -> Void

    init(keepsUndelivered: Bool = false, reportDenial: @escaping @Sendable (KafkaFailure) -> Void = { _ in }) {
        self.keepsUndelivered = keepsUndelivered
        self.reportDenial = reportDenial
    }

    /// The brokers' refusal to let this client use its consumer group.
    ///
    /// librdkafka reports it once, and requests about the group then time out. It does not prevent reading, so it is
    /// not a ``warning``.
    var groupDenial: KafkaFailure? {
        self.state.withLock { $0.groupDenial }
    }

    /// The most recent problem that librdkafka is still retrying.
    var warning: KafkaFailure? {
        self.state.withLock { $0.warning }
    }

    /// The fatal error that stopped the client.
    var failure: KafkaFailure? {
        self.state.withLock { $0.failure }
    }

    /// The number of times that a broker or topic has become unavailable.
    ///
    /// After each such event, a partition's log may have been replaced.
    var disturbanceCount: Int {
        self.state.withLock { $0.disturbanceCount }
    }

    /// The first record that could not be delivered.
    var undelivered: UndeliveredRecord? {
        self.state.withLock { $0.undelivered }
    }

    /// Removes and returns the undelivered records, in the order in which the producer accepted them.
    func takeReturned() -> [ReturnedRecord] {
        let returned = self.state.withLock { state in
            defer { state.returned = [] }
            return state.returned
        }
        return returned.sorted { $0.number < $1.number }
    }

    /// The number of delivery reports so far, successful or not.
    var reportCount: Int {
        self.state.withLock { $0.reportCount }
    }

    func warn(_ warning: KafkaFailure) {
        guard warning.kind != .groupNotAuthorized else {
            self.state.withLock { $0.groupDenial = warning }
            return self.reportDenial(warning)
        }
        if warning.code == RD_KAFKA_RESP_ERR__WAIT_COORD.rawValue, self.groupDenial != nil { return }
        self.state.withLock { state in
            // "All brokers are down" is less informative than the reason why the last one failed.
            let isSummary = warning.code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN.rawValue
            if !isSummary || state.warning == nil { state.warning = warning }
            if warning.kind == .unreachable || warning.kind == .unknownTopic { state.disturbanceCount += 1 }
        }
    }

    /// Clears the warning once its cause has been resolved.
    func clearWarning() {
        self.state.withLock { $0.warning = nil }
    }

    func fail(_ failure: KafkaFailure) {
        self.state.withLock { $0.failure = $0.failure ?? failure }
    }

    /// The offsets of the acknowledged records, which a producer takes over from the one that it replaces.
    var offsets: AppendedOffsets {
        get { self.state.withLock { $0.offsets } }
        set { self.state.withLock { $0.offsets = newValue } }
    }

    /// Returns whether the offsets have moved backwards since the last call.
    func takeRewind() -> Bool { self.state.withLock { exchange(&$0.offsets.hasRewound, with: false) } }

    func takeChangedEnds() -> [(partition: Int, end: Int64)] { self.state.withLock { $0.offsets.takeChangedEnds() } }

    /// Stores the delivery report for an acknowledged record.
    func acknowledge(_ offset: Int64, in partition: Int32) {
        self.state.withLock { state in
            state.reportCount += 1
            state.warning = nil
            state.offsets.add(offset, in: Int(partition))
        }
    }

    /// Stores the delivery report for an undeliverable record.
    func report(_ undelivered: UndeliveredRecord, returned: ReturnedRecord? = nil) {
        self.state.withLock { state in
            state.reportCount += 1
            if let returned { state.returned.append(returned) }
            // A record that was only dropped may be reported before the record that caused the failure.
            let isCause = state.undelivered?.failure.kind == .dropped && undelivered.failure.kind != .dropped
            if state.undelivered == nil || isCause { state.undelivered = undelivered }
        }
    }
}

/// An undelivered record that a producer has handed back so that it can be resent.
struct ReturnedRecord: Hashable, Sendable {
    /// A number that increases with each record that the producer accepts, and is odd if the job chose the partition.
    let number: Int
    let key: [UInt8]?
    let value: [UInt8]?
    let timestamp: Int64?

    /// The headers, encoded as `MessageHeaders`.
    var headers: [UInt8] = []
}

/// A description of a record that Kafka did not accept, for error messages.
struct UndeliveredRecord: Hashable, Sendable {
    private static let keyPrefixLimit = 32

    let failure: KafkaFailure
    let byteCount: Int

    /// A printable prefix of the key, or nil if the record has no key.
    let keyPrefix: String?

    init(_ failure: KafkaFailure, key: UnsafeRawBufferPointer?, byteCount: Int) {
        self.failure = failure
        self.byteCount = byteCount
        self.keyPrefix = unsafe key.map { key in
            let bytes = unsafe key.prefix(Self.keyPrefixLimit)
            let text = unsafe String(decoding: bytes, as: UTF8.self).map { character in
                character.isASCII && !(" "..."~").contains(character) ? "." : String(character)
            }
            return text.joined() + (unsafe key.count > bytes.count ? "…" : "")
        }
    }

    /// A description such as "a record of 12 bytes with key 'a'".
    var summary: String {
        "a record of \(self.byteCount) bytes \(self.keyPrefix.map { "with key '\($0)'" } ?? "without a key")"
    }
}
