internal import CRdkafka
internal import Synchronization

/// What a client's callbacks have to say, until its owner asks.
///
/// Isolation: callbacks come from the thread that polls; a lock keeps other threads apart all the same.
final class ClientNotices: Sendable {
    private struct State {
        var warning: KafkaFailure?
        var failure: KafkaFailure?
        var disturbanceCount = 0
        var reportCount = 0
        var undelivered: UndeliveredRecord?
        var returned: [ReturnedRecord] = []
    }

    private let state = Mutex(State())

    /// Whether records that can't be delivered are kept, so that they can be written again: as many as fit into a producer's queue.
    let keepsUndelivered: Bool

    init(keepsUndelivered: Bool = false) { self.keepsUndelivered = keepsUndelivered }

    /// The newest problem that librdkafka goes on trying to overcome.
    var warning: KafkaFailure? {
        self.state.withLock { $0.warning }
    }

    /// What ended the client.
    var failure: KafkaFailure? {
        self.state.withLock { $0.failure }
    }

    /// How often a broker or a topic went away, behind which logs may be others.
    var disturbanceCount: Int {
        self.state.withLock { $0.disturbanceCount }
    }

    /// The first record that couldn't be delivered.
    var undelivered: UndeliveredRecord? {
        self.state.withLock { $0.undelivered }
    }

    /// The records that were given up, in the order in which they were accepted.
    func takeReturned() -> [ReturnedRecord] {
        let returned = self.state.withLock { state in
            defer { state.returned = [] }
            return state.returned
        }
        return returned.sorted { $0.number < $1.number }
    }

    /// Records reported so far, delivered or not.
    var reportCount: Int {
        self.state.withLock { $0.reportCount }
    }

    func warn(_ warning: KafkaFailure) {
        self.state.withLock { state in
            // That no broker is left says less than why the last one went away.
            let isSummary = warning.code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN.rawValue
            if !isSummary || state.warning == nil { state.warning = warning }
            if warning.kind == .unreachable || warning.kind == .unknownTopic { state.disturbanceCount += 1 }
        }
    }

    /// Forgets the warning: what it warned of is over.
    func clearWarning() {
        self.state.withLock { $0.warning = nil }
    }

    func fail(_ failure: KafkaFailure) {
        self.state.withLock { $0.failure = $0.failure ?? failure }
    }

    /// Counts a record that Kafka has acknowledged, or given up.
    func report(_ undelivered: UndeliveredRecord?, returned: ReturnedRecord? = nil) {
        self.state.withLock { state in
            state.reportCount += 1
            if let returned { state.returned.append(returned) }
            if let undelivered {
                state.undelivered = state.undelivered ?? undelivered
            } else {
                state.warning = nil
            }
        }
    }
}

/// A record that a producer gave back.
struct ReturnedRecord: Hashable, Sendable {
    /// Its place among those that the producer accepted.
    let number: Int
    let key: [UInt8]?
    let value: [UInt8]?
    let timestamp: Int64?

    /// Encoded as `MessageHeaders`.
    var headers: [UInt8] = []
}

/// A record that Kafka didn't take, as messages describe it.
struct UndeliveredRecord: Hashable, Sendable {
    private static let keyPrefixLimit = 32

    let failure: KafkaFailure
    let byteCount: Int

    /// The beginning of its key, readable; nil where it has none.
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

    /// "a record of 12 bytes with key 'a'".
    var summary: String {
        "a record of \(self.byteCount) bytes \(self.keyPrefix.map { "with key '\($0)'" } ?? "without a key")"
    }
}
