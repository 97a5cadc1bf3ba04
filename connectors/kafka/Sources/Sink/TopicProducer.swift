internal import CRdkafka
internal import ConnectorKit
private import Glibc

/// The producer for one topic, which copies records into its queue and sends them in the background.
@safe
struct TopicProducer: ~Copyable {
    enum Acceptance: Hashable {
        case accepted
        /// The queue is full and the record was not accepted.
        ///
        /// Space becomes available as delivery reports arrive.
        case full
        case refused(UndeliveredRecord)
    }

    /// The number of arguments to `rd_kafka_produceva`.
    ///
    /// The last argument is the header list, which is omitted if the record has no headers.
    private static let argumentCount = 8

    /// The timeout for receiving the delivery reports of purged records.
    private static let purgeTimeout = Duration.seconds(5)
    private static let purgeMilliseconds: Int32 = 50

    let client: KafkaClient
    private let topic: OpaquePointer

    /// The arguments of a produce call, reused for every record.
    private let arguments: UnsafeMutablePointer<rd_kafka_vu_t>

    /// The number of records accepted.
    private(set) var acceptedCount = 0

    init(
        topic: String,
        _ configuration: KafkaConfiguration,
        properties: [(name: String, value: String)],
        keepsUndelivered: Bool = false,
        wake: @escaping @Sendable () -> Void = {}
    ) throws(ConnectorError) {
        let client = try KafkaClient(
            .producer,
            configuration,
            properties: properties,
            keepsUndelivered: keepsUndelivered,
            wake: wake
        )
        guard let handle = unsafe rd_kafka_topic_new(client.handle, topic, nil) else {
            throw KafkaFailure(rd_kafka_last_error()).error("write to topic \(topic)", configuration)
        }
        self.client = client
        unsafe self.topic = handle
        unsafe self.arguments = .allocate(capacity: Self.argumentCount)
        unsafe self.arguments.initialize(repeating: rd_kafka_vu_t(), count: Self.argumentCount)
        unsafe self.arguments[0].vtype = RD_KAFKA_VTYPE_RKT
        unsafe self.arguments[0].u.rkt = handle
        unsafe self.arguments[1].vtype = RD_KAFKA_VTYPE_MSGFLAGS
        unsafe self.arguments[1].u.i = RD_KAFKA_MSG_F_COPY
        unsafe self.arguments[2].vtype = RD_KAFKA_VTYPE_KEY
        unsafe self.arguments[3].vtype = RD_KAFKA_VTYPE_VALUE
        unsafe self.arguments[4].vtype = RD_KAFKA_VTYPE_TIMESTAMP
        unsafe self.arguments[5].vtype = RD_KAFKA_VTYPE_OPAQUE
        unsafe self.arguments[6].vtype = RD_KAFKA_VTYPE_PARTITION
        unsafe self.arguments[7].vtype = RD_KAFKA_VTYPE_HEADERS
    }

    deinit {
        // Queued records would block the library's shutdown.
        _ = unsafe rd_kafka_purge(self.client.handle, Self.everything)
        unsafe rd_kafka_topic_destroy(self.topic)
        unsafe self.arguments.deallocate()
    }

    private static let everything = RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT | RD_KAFKA_PURGE_F_NON_BLOCKING

    /// The number of accepted records that have no delivery report yet.
    var pendingCount: Int { self.acceptedCount - self.client.notices.reportCount }

    /// The fatal error of the producer, or nil if there is none.
    var fatalFailure: KafkaFailure? {
        if let failure = self.client.notices.failure { return failure }
        // Delivery reports may arrive before the report of the error that caused them.
        var code = RD_KAFKA_RESP_ERR_NO_ERROR
        let detail = unsafe NativeText.make(capacity: 512) { buffer, count in
            unsafe code = rd_kafka_fatal_error(self.client.handle, buffer, count)
        }
        return code == RD_KAFKA_RESP_ERR_NO_ERROR ? nil : KafkaFailure(code, detail: detail)
    }

    /// Purges all unacknowledged records, so that they are reported as undelivered.
    ///
    /// Returns whether all reports arrived in time.
    mutating func purge() -> Bool {
        _ = unsafe rd_kafka_purge(self.client.handle, Self.everything)
        let limit = TimeLimit(Self.purgeTimeout)
        while self.pendingCount > 0, !limit.isOver { self.client.serve(milliseconds: Self.purgeMilliseconds) }
        return self.pendingCount == 0
    }

    /// Enqueues one record, taking ownership of `headers`.
    ///
    /// The timestamp is replaced by the current time if it is nil, before 1970 (which Kafka cannot store) or after
    /// `now` (which Kafka rejects).
    mutating func accept(
        key: UnsafeRawBufferPointer?,
        value: UnsafeRawBufferPointer?,
        timestamp: Int64?,
        headers: OpaquePointer? = nil,
        partition: Int32 = -1,
        isChosen: Bool = false,
        now: Int64 = WallTime.now
    ) -> Acceptance {
        let time = timestamp ?? 0
        unsafe Self.fill(&self.arguments[2], key)
        unsafe Self.fill(&self.arguments[3], value)
        unsafe self.arguments[4].u.i64 = time <= 0 || time > now ? now : time
        let number = 2 * (self.acceptedCount + 1) + (isChosen ? 1 : 0)
        // An undelivered record comes back with this ``ReturnedRecord/number``.
        unsafe self.arguments[5].u.ptr = UnsafeMutableRawPointer(bitPattern: number)
        unsafe self.arguments[6].u.i32 = partition
        unsafe self.arguments[7].u.headers = headers
        let count = unsafe headers == nil ? Self.argumentCount - 1 : Self.argumentCount
        let error = unsafe rd_kafka_produceva(self.client.handle, self.arguments, count)
        guard let failure = unsafe KafkaFailure(consuming: error) else {
            self.acceptedCount += 1
            return .accepted
        }
        if let headers = unsafe headers { unsafe rd_kafka_headers_destroy(headers) }
        // A record that does not fit in an empty queue can never be enqueued.
        if failure.code == RD_KAFKA_RESP_ERR__QUEUE_FULL.rawValue, self.pendingCount > 0 { return .full }
        let byteCount = unsafe (key?.count ?? 0) + (value?.count ?? 0)
        return .refused(unsafe UndeliveredRecord(failure, key: key, byteCount: byteCount))
    }

    /// Enqueues the records of a block starting at `index`, and advances `index` to the first record that was not
    /// accepted.
    ///
    /// The library chooses a record's partition unless the job has chosen it or `partitions` has one for each record.
    mutating func accept(_ records: OutputBlock, from index: inout Int, partitions: [Int32] = []) -> Acceptance {
        let now = WallTime.now
        while index < records.count {
            var chosen: Int64?
            let headers = unsafe records.withHeaders(index) { bytes -> OpaquePointer? in
                guard bytes.count > 0 else { return nil }
                let parts = unsafe MessageHeaders.separatingPartition(bytes)
                chosen = unsafe parts.partition
                return unsafe parts.headers.count == 0 ? nil : NativeHeaders.make(parts.headers)
            }
            let partition: Int32 = chosen.map { Int32(clamping: $0) } ?? (partitions.isEmpty ? -1 : partitions[index])
            let acceptance = unsafe records.withRecord(index) { key, value, timestamp in
                unsafe self.accept(
                    key: key,
                    value: value,
                    timestamp: timestamp,
                    headers: headers,
                    partition: partition,
                    isChosen: chosen != nil,
                    now: now
                )
            }
            guard acceptance == .accepted else { return acceptance }
            index += 1
        }
        return .accepted
    }

    private static func fill(_ argument: inout rd_kafka_vu_t, _ bytes: UnsafeRawBufferPointer?) {
        guard let bytes = unsafe bytes else {
            unsafe argument.u.mem.ptr = nil
            unsafe argument.u.mem.size = 0
            return
        }
        // A null address would mean a missing value. The address of an empty value is never read.
        let address = unsafe bytes.baseAddress ?? UnsafeRawPointer(bitPattern: 1)
        unsafe argument.u.mem.ptr = unsafe UnsafeMutableRawPointer(mutating: address)
        unsafe argument.u.mem.size = bytes.count
    }
}
