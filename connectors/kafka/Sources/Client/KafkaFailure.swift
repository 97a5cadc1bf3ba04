internal import CRdkafka
internal import ConnectorKit
internal import CoreTypes

/// A failure reported by librdkafka.
struct KafkaFailure: Error, Hashable, Sendable {
    let code: Int32

    /// The library's detailed error text, or an empty string.
    ///
    /// It may contain secrets.
    let detail: String

    init(_ code: rd_kafka_resp_err_t, detail: String = "") {
        self.code = code.rawValue
        self.detail = detail
    }

    /// Takes ownership of an error object, or returns nil if there is no error.
    init?(consuming error: OpaquePointer?) {
        guard let error = unsafe error else { return nil }
        defer { unsafe rd_kafka_error_destroy(error) }
        let text = unsafe rd_kafka_error_string(error).map { unsafe String(cString: $0) } ?? ""
        self.init(unsafe rd_kafka_error_code(error), detail: text)
    }

    /// A description for use within a sentence, such as "Broker: Unknown topic or partition (UNKNOWN_TOPIC_OR_PART)".
    var reason: String {
        let code = rd_kafka_resp_err_t(rawValue: self.code)
        let text = unsafe rd_kafka_err2str(code).map { unsafe String(cString: $0) } ?? "error \(self.code)"
        let name = unsafe rd_kafka_err2name(code).map { unsafe String(cString: $0) } ?? "\(self.code)"
        // For most errors, the detail only repeats the standard error description.
        return self.detail.isEmpty || self.detail == text ? "\(text) (\(name))" : "\(self.detail) (\(name))"
    }

    var kind: FailureKind { FailureKind(rd_kafka_resp_err_t(rawValue: self.code)) }

    /// Returns an error that states what was attempted, why it failed and what to do.
    ///
    /// If `advice` is nil, the default advice for the kind of failure is used.
    func error(
        _ attempt: String,
        _ configuration: KafkaConfiguration,
        advice: String? = nil,
        file: String = #fileID,
        line: Int = #line
    ) -> ConnectorError {
        let kind = self.kind
        let advice = advice ?? self.advice(configuration)
        let message = "cannot \(attempt): \(configuration.redacted(self.reason)); \(advice)"
        return ConnectorError(kind.domain, retry: kind.retry, message, file: file, line: line)
            .with(kind == .positionOutOfRange ? .lostInput : .other)
    }

    /// The first librdkafka version whose SCRAM messages Kafka 4 accepts.
    private static let scramVersion: Int32 = 0x02_06_01

    /// Returns the default advice, for a librdkafka version of the form 0xMMmmrr.
    func advice(_ configuration: KafkaConfiguration, version: Int32 = rd_kafka_version() >> 8) -> String {
        let mechanism = configuration.value(of: "sasl.mechanisms") ?? configuration.value(of: "sasl.mechanism")
        guard self.kind == .notAuthenticated, self.code != RD_KAFKA_RESP_ERR__SSL.rawValue,
            mechanism?.hasPrefix("SCRAM") == true, version < Self.scramVersion
        else { return self.kind.advice }
        return "this is librdkafka \(version >> 16).\(version >> 8 & 0xff).\(version & 0xff), which cannot log in to "
            + "Kafka 4 with SCRAM even if the password is correct; use librdkafka 2.6.1 or later (see the manual), "
            + "or, if the brokers are older, \(self.kind.advice)"
    }
}

/// The category of an error code, which determines how the failure is handled.
///
/// Unlisted codes, such as those of newer library versions, are ``other``.
enum FailureKind: Hashable, Sendable {
    case unreachable
    case notAuthenticated
    case notAuthorized
    case groupNotAuthorized
    case unknownTopic
    case positionOutOfRange
    case tooLarge
    case largerThanQueue
    case timeRefused
    case invalidRecord
    case notAcknowledged
    case fenced
    /// The cluster is changing leaders or coordinators.
    case unsettled
    case corrupt
    case unsupported
    case wrongSetting
    case transactionTooLong
    /// The producer dropped the record because of another failure.
    case dropped
    case other

    init(_ code: rd_kafka_resp_err_t) {
        self = Self.kinds[code.rawValue] ?? .other
    }

    var domain: ConnectorError.Domain {
        switch self {
        case .notAuthenticated, .notAuthorized, .groupNotAuthorized, .unknownTopic, .tooLarge, .largerThanQueue,
            .timeRefused, .invalidRecord, .wrongSetting, .transactionTooLong:
            .user
        case .unreachable, .positionOutOfRange, .notAcknowledged, .fenced, .unsettled, .corrupt, .unsupported, .dropped,
            .other:
            .external
        }
    }

    var retry: ConnectorError.Retry {
        switch self {
        case .notAuthenticated, .notAuthorized, .groupNotAuthorized, .unknownTopic, .positionOutOfRange, .tooLarge,
            .largerThanQueue, .timeRefused, .invalidRecord, .fenced, .unsupported, .wrongSetting, .transactionTooLong:
            .never
        case .unreachable, .notAcknowledged, .unsettled, .corrupt, .dropped, .other:
            .after(.seconds(5))
        }
    }

    var advice: String {
        switch self {
        case .unreachable:
            "check that the brokers are running, that :brokers lists them, that this machine can reach them, and that "
                + "security.protocol matches theirs"
        case .notAuthenticated:
            "check security.protocol and the sasl.… and ssl.… settings in the properties against those of the brokers"
        case .notAuthorized:
            "grant this user the required permission (an ACL on the topic, the transactional id or the cluster)"
        case .groupNotAuthorized:
            "grant this user permission to read the consumer group, or specify another group with "
                + ":group"
        case .unknownTopic: "check the name, or create the topic"
        case .positionOutOfRange:
            "these records were deleted before the job read them, or the topic was recreated; increase retention.ms, "
                + "and start the job without its checkpoints, with :from 'earliest or 'latest"
        case .tooLarge:
            "raise message.max.bytes in the properties and max.message.bytes on the topic, or write smaller records; "
                + "the topic's limit applies to a whole batch, so if the record is smaller than that limit, set batch.size "
                + "in the properties below it"
        case .invalidRecord:
            "a compacted topic accepts only records with a key, so give every record a key or change the topic's "
                + "cleanup.policy; for other causes, see the brokers' logs"
        case .largerThanQueue: "raise queue.buffering.max.kbytes in the properties, or write smaller records"
        case .timeRefused:
            "raise message.timestamp.before.max.ms or message.timestamp.after.max.ms on the topic, or check the clocks "
                + "of its brokers"
        case .notAcknowledged:
            "check that the brokers are running and enough replicas are in sync; message.timeout.ms sets how long Weir "
                + "waits"
        case .fenced: "another run of the same job has taken over; stop one of them"
        case .unsettled: "the cluster is changing leaders; retry shortly"
        case .corrupt: "check the broker's disk and network; the read can be retried"
        case .unsupported: "upgrade the broker or librdkafka"
        case .wrongSetting: "check the properties"
        case .transactionTooLong:
            "lower transaction.timeout.ms in the properties, or raise transaction.max.timeout.ms on the brokers"
        case .dropped, .other: "see the brokers' logs"
        }
    }

    private static let kinds: [Int32: FailureKind] = {
        var kinds: [Int32: FailureKind] = [:]
        for (kind, codes) in FailureKind.codes {
            for code in codes { kinds[code.rawValue] = kind }
        }
        return kinds
    }()

    /// The error for the other records in the batch of an invalid record, which older headers do not declare.
    private static let invalidDifferentRecord = rd_kafka_resp_err_t(rawValue: -138)

    private static let codes: [(FailureKind, [rd_kafka_resp_err_t])] = [
        (
            .unreachable,
            [
                RD_KAFKA_RESP_ERR__TRANSPORT, RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN, RD_KAFKA_RESP_ERR__RESOLVE,
                RD_KAFKA_RESP_ERR__TIMED_OUT, RD_KAFKA_RESP_ERR__TIMED_OUT_QUEUE, RD_KAFKA_RESP_ERR_REQUEST_TIMED_OUT,
                RD_KAFKA_RESP_ERR__WAIT_COORD, RD_KAFKA_RESP_ERR_NETWORK_EXCEPTION,
            ]
        ),
        (
            .notAuthenticated,
            [
                RD_KAFKA_RESP_ERR__AUTHENTICATION, RD_KAFKA_RESP_ERR_SASL_AUTHENTICATION_FAILED,
                RD_KAFKA_RESP_ERR__SSL, RD_KAFKA_RESP_ERR_UNSUPPORTED_SASL_MECHANISM,
                RD_KAFKA_RESP_ERR_ILLEGAL_SASL_STATE,
            ]
        ),
        (
            .notAuthorized,
            [
                RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED, RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED,
                RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED, RD_KAFKA_RESP_ERR_POLICY_VIOLATION,
            ]
        ),
        (.groupNotAuthorized, [RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED]),
        (
            .unknownTopic,
            [
                RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART, RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC,
                RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION, RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION,
            ]
        ),
        (
            .positionOutOfRange,
            [RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE, RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET]
        ),
        (.tooLarge, [RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE, RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE]),
        (.largerThanQueue, [RD_KAFKA_RESP_ERR__QUEUE_FULL]),
        (.timeRefused, [RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP]),
        (.invalidRecord, [RD_KAFKA_RESP_ERR_INVALID_RECORD, FailureKind.invalidDifferentRecord]),
        (.notAcknowledged, [RD_KAFKA_RESP_ERR__MSG_TIMED_OUT]),
        (
            .fenced,
            [
                RD_KAFKA_RESP_ERR__FENCED, RD_KAFKA_RESP_ERR_PRODUCER_FENCED,
                RD_KAFKA_RESP_ERR_INVALID_PRODUCER_EPOCH, RD_KAFKA_RESP_ERR_FENCED_INSTANCE_ID,
            ]
        ),
        (
            .unsettled,
            [
                RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE, RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION,
                RD_KAFKA_RESP_ERR_REPLICA_NOT_AVAILABLE, RD_KAFKA_RESP_ERR_BROKER_NOT_AVAILABLE,
                RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE, RD_KAFKA_RESP_ERR_COORDINATOR_LOAD_IN_PROGRESS,
                RD_KAFKA_RESP_ERR_NOT_COORDINATOR, RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS,
                RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS_AFTER_APPEND, RD_KAFKA_RESP_ERR_CONCURRENT_TRANSACTIONS,
                RD_KAFKA_RESP_ERR_UNSTABLE_OFFSET_COMMIT, RD_KAFKA_RESP_ERR_KAFKA_STORAGE_ERROR,
                RD_KAFKA_RESP_ERR_FENCED_LEADER_EPOCH, RD_KAFKA_RESP_ERR_UNKNOWN_LEADER_EPOCH,
                RD_KAFKA_RESP_ERR_OFFSET_NOT_AVAILABLE, RD_KAFKA_RESP_ERR_PREFERRED_LEADER_NOT_AVAILABLE,
            ]
        ),
        (.corrupt, [RD_KAFKA_RESP_ERR__BAD_MSG, RD_KAFKA_RESP_ERR_INVALID_MSG, RD_KAFKA_RESP_ERR__BAD_COMPRESSION]),
        (
            .unsupported,
            [
                RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE, RD_KAFKA_RESP_ERR_UNSUPPORTED_VERSION,
                RD_KAFKA_RESP_ERR__NOT_IMPLEMENTED, RD_KAFKA_RESP_ERR_UNSUPPORTED_FOR_MESSAGE_FORMAT,
                RD_KAFKA_RESP_ERR_UNSUPPORTED_COMPRESSION_TYPE,
            ]
        ),
        (.wrongSetting, [RD_KAFKA_RESP_ERR__INVALID_ARG, RD_KAFKA_RESP_ERR_INVALID_CONFIG]),
        (.transactionTooLong, [RD_KAFKA_RESP_ERR_INVALID_TRANSACTION_TIMEOUT]),
        (.dropped, [RD_KAFKA_RESP_ERR__PURGE_QUEUE, RD_KAFKA_RESP_ERR__PURGE_INFLIGHT]),
    ]
}
