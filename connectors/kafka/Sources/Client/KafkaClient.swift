internal import CRdkafka
internal import ConnectorKit

/// A connection to a Kafka cluster with exactly one owner.
///
/// It holds the librdkafka handle, its queue, and the events that its callbacks report.
///
/// Threading: the library has its own threads. All calls come from the owner's thread, which also runs the callbacks.
@safe
struct KafkaClient: ~Copyable {
    enum Kind: Hashable {
        /// A client that queries topic metadata and cannot read messages.
        case observer
        /// A client that reads messages and has a consumer group.
        case consumer
        case producer
    }

    private static let messageCapacity = 512

    /// The underlying `rd_kafka_t`, which is valid for the lifetime of this value.
    let handle: OpaquePointer

    /// The `rd_kafka_queue_t` on which messages, delivery reports and errors arrive.
    let queue: OpaquePointer

    let notices: ClientNotices

    private let retainedNotices: Unmanaged<ClientNotices>
    private let retainedWake: Unmanaged<WakeSignal>

    /// Starts a client, which connects automatically.
    ///
    /// Throws if the properties are inconsistent or refer to a file that cannot be read.
    ///
    /// `wake` is called on the library's threads when an event arrives in an empty queue, and must return quickly.
    init(
        _ kind: Kind,
        _ configuration: KafkaConfiguration,
        properties: [(name: String, value: String)],
        keepsUndelivered: Bool = false,
        wake: @escaping @Sendable () -> Void = {}
    ) throws(ConnectorError) {
        let group = properties.first { $0.name == "group.id" }?.value
        let notices = ClientNotices(keepsUndelivered: keepsUndelivered) { denial in
            guard kind == .consumer, let group, group == configuration.group else { return }
            configuration.warnings.report(denial, group: group)
        }
        let retainedNotices = unsafe Unmanaged.passRetained(notices)
        let handle: OpaquePointer
        do {
            let native = unsafe try Self.configured(kind, configuration, properties, opaque: retainedNotices.toOpaque())
            unsafe handle = try Self.started(kind, configuration, native)
        } catch {
            unsafe retainedNotices.release()
            throw error
        }
        self.notices = notices
        unsafe self.retainedNotices = retainedNotices
        unsafe self.handle = handle
        unsafe self.queue = Self.mainQueue(kind, handle)
        unsafe self.retainedWake = Unmanaged.passRetained(WakeSignal(wake))
        unsafe rd_kafka_queue_cb_event_enable(
            self.queue,
            { _, opaque in
                guard let opaque = unsafe opaque else { return }
                unsafe Unmanaged<WakeSignal>.fromOpaque(opaque).takeUnretainedValue().wake()
            },
            self.retainedWake.toOpaque()
        )
    }

    /// Aborts pending operations.
    ///
    /// All messages and topics obtained from this client must already be released.
    deinit {
        unsafe rd_kafka_queue_cb_event_enable(self.queue, nil, nil)
        unsafe rd_kafka_queue_destroy(self.queue)
        unsafe ClientShutdown(self.handle, notices: self.notices).run()
        unsafe self.retainedNotices.release()
        unsafe self.retainedWake.release()
    }

    /// Runs pending callbacks, including those that arrive within the timeout.
    func serve(milliseconds: Int32 = 0) {
        _ = unsafe rd_kafka_poll(self.handle, milliseconds)
    }

    /// Requests the leaders of the assigned partitions without waiting for the reply.
    ///
    /// A client that connected before the assignment would otherwise wait for its periodic scan, for up to a second.
    func requestLeaders() {
        var reply: UnsafePointer<rd_kafka_metadata>?
        guard unsafe rd_kafka_metadata(self.handle, 0, nil, &reply, 0) == RD_KAFKA_RESP_ERR_NO_ERROR else { return }
        unsafe rd_kafka_metadata_destroy(reply)
    }

    /// Makes the threads of all brokers check whether the queue has room for another fetch.
    ///
    /// Setting the unchanged credentials is the only call that wakes them without a request or a discarded fetch.
    func wakeBrokers(_ configuration: KafkaConfiguration) {
        // The library removes the leading white space of every property.
        let values = ["sasl.username", "sasl.password"].map { name -> String in
            String((configuration.value(of: name) ?? "").drop { $0.isASCII && $0.isWhitespace })
        }
        _ = unsafe KafkaFailure(consuming: rd_kafka_sasl_set_credentials(self.handle, values[0], values[1]))
    }

    // MARK: - Starting

    private static func configured(
        _ kind: Kind,
        _ configuration: KafkaConfiguration,
        _ properties: [(name: String, value: String)],
        opaque: UnsafeMutableRawPointer
    ) throws(ConnectorError) -> NativeConfiguration {
        let native = NativeConfiguration()
        for (name, value) in properties {
            let verdict = native.set(name, value)
            guard verdict != .accepted else { continue }
            let reason = configuration.redacted("\(verdict)")
            let message = "cannot set \(name) for \(configuration): \(reason); check the properties"
            throw ConnectorError(.user, retry: .never, message)
        }
        let logs = configuration.value(of: "debug") != nil
        unsafe native.withPointer { pointer in
            unsafe rd_kafka_conf_set_opaque(pointer, opaque)
            unsafe rd_kafka_conf_set_error_cb(pointer, receiveError)
            // The library logs to standard error only if the user has set the `debug` property.
            if !logs { unsafe rd_kafka_conf_set_log_cb(pointer) { _, _, _, _ in } }
            if kind == .producer { unsafe rd_kafka_conf_set_dr_msg_cb(pointer, receiveReport) }
            if kind == .consumer, FetchThrottle.applies(to: properties) {
                unsafe FetchThrottle.install(in: pointer, opaque: opaque)
            }
            if kind == .consumer { unsafe rd_kafka_conf_set_offset_commit_cb(pointer, receiveCommit) }
        }
        return native
    }

    private static func started(
        _ kind: Kind,
        _ configuration: KafkaConfiguration,
        _ native: consuming NativeConfiguration
    ) throws(ConnectorError) -> OpaquePointer {
        let type = kind == .producer ? RD_KAFKA_PRODUCER : RD_KAFKA_CONSUMER
        let settings = unsafe native.release()
        var handle: OpaquePointer?
        let message = unsafe NativeText.make(capacity: Self.messageCapacity) { buffer, count in
            unsafe handle = rd_kafka_new(type, settings, buffer, count)
        }
        guard let handle = unsafe handle else {
            // The library takes ownership of the settings only if it succeeds. However, a failure also frees their list
            // of interceptors, so those of a consumer are leaked instead of being freed twice.
            if kind == .producer { unsafe rd_kafka_conf_destroy(settings) }
            let reason = configuration.redacted(message)
            throw ConnectorError(.user, retry: .never, "cannot use \(configuration): \(reason); check the properties")
        }
        return unsafe handle
    }

    private static func mainQueue(_ kind: Kind, _ handle: OpaquePointer) -> OpaquePointer {
        // Deliver callbacks on the consumer queue, if there is one, so that one queue carries all events.
        if kind != .producer { _ = unsafe rd_kafka_poll_set_consumer(handle) }
        guard kind == .consumer else { return unsafe rd_kafka_queue_get_main(handle) }
        guard let queue = unsafe rd_kafka_queue_get_consumer(handle) else {
            preconditionFailure("a consumer must have a queue, because it has a group.id")
        }
        return unsafe queue
    }
}

/// A wrapper that lets a C callback invoke a Swift closure.
private final class WakeSignal: Sendable {
    let wake: @Sendable () -> Void

    init(_ wake: @escaping @Sendable () -> Void) {
        self.wake = wake
    }
}

// MARK: - Callbacks

private func notices(_ opaque: UnsafeMutableRawPointer?) -> ClientNotices? {
    unsafe opaque.map { unsafe Unmanaged<ClientNotices>.fromOpaque($0).takeUnretainedValue() }
}

private func receiveError(
    _ handle: OpaquePointer?,
    _ code: Int32,
    _ reason: UnsafePointer<CChar>?,
    _ opaque: UnsafeMutableRawPointer?
) {
    guard let notices = unsafe notices(opaque) else { return }
    let text = unsafe reason.map { unsafe String(cString: $0) } ?? ""
    let code = rd_kafka_resp_err_t(rawValue: code)
    guard code == RD_KAFKA_RESP_ERR__FATAL else {
        notices.warn(KafkaFailure(code, detail: text))
        return
    }
    var cause = code
    let detail = unsafe NativeText.make(capacity: 512) { buffer, count in
        unsafe cause = rd_kafka_fatal_error(handle, buffer, count)
    }
    notices.fail(KafkaFailure(cause, detail: detail))
}

private func receiveReport(
    _ handle: OpaquePointer?,
    _ message: UnsafePointer<rd_kafka_message_t>?,
    _ opaque: UnsafeMutableRawPointer?
) {
    guard let notices = unsafe notices(opaque), let message = unsafe message else { return }
    guard unsafe message.pointee.err != RD_KAFKA_RESP_ERR_NO_ERROR else {
        unsafe notices.acknowledge(message.pointee.offset, in: message.pointee.partition)
        return
    }
    let key = unsafe message.pointee.key.map { key in
        unsafe UnsafeRawBufferPointer(start: key, count: message.pointee.key_len)
    }
    let byteCount = unsafe message.pointee.len + message.pointee.key_len
    let failure = unsafe KafkaFailure(message.pointee.err)
    let returned = unsafe notices.keepsUndelivered ? ReturnedRecord(message, key: key) : nil
    notices.report(unsafe UndeliveredRecord(failure, key: key, byteCount: byteCount), returned: returned)
}

extension ReturnedRecord {
    fileprivate init(_ message: UnsafePointer<rd_kafka_message_t>, key: UnsafeRawBufferPointer?) {
        var type = RD_KAFKA_TIMESTAMP_NOT_AVAILABLE
        let time = unsafe rd_kafka_message_timestamp(message, &type)
        let value = unsafe message.pointee.payload.map { value in
            unsafe UnsafeRawBufferPointer(start: value, count: message.pointee.len)
        }
        unsafe self.init(
            number: Int(bitPattern: message.pointee._private),
            key: key.map { unsafe Array($0) },
            value: value.map { unsafe Array($0) },
            timestamp: time < 0 ? nil : time
        )
        let partition = unsafe Int64(message.pointee.partition)
        if !self.number.isMultiple(of: 2) { MessageHeaders.start(&self.headers, partition: partition) }
        unsafe NativeHeaders.append(of: message, to: &self.headers)
    }
}

private func receiveCommit(
    _ handle: OpaquePointer?,
    _ code: rd_kafka_resp_err_t,
    _ positions: UnsafeMutablePointer<rd_kafka_topic_partition_list_t>?,
    _ opaque: UnsafeMutableRawPointer?
) {
    guard code != RD_KAFKA_RESP_ERR_NO_ERROR, code != RD_KAFKA_RESP_ERR__NO_OFFSET else { return }
    unsafe notices(opaque)?.warn(KafkaFailure(code, detail: "the consumer group's offsets were not committed"))
}
