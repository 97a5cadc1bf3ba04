/// A destination for the output of a streaming job.
public protocol StreamSink: Sendable {
    /// The name of the sink in plans, summaries and messages.
    ///
    /// It must not contain secrets.
    var summary: String { get }

    /// The form in which the sink's writers expect records.
    var recordForm: OutputForm { get }

    /// Whether written records may be visible before they are committed.
    ///
    /// The default is true.
    var showsAtOnce: Bool { get }

    /// Checks that the sink is writable before the job starts.
    ///
    /// It may block on the external system, with its own timeout.
    func prepareStream() throws(ConnectorError)

    /// Prepares the sink like ``prepareStream()`` for a job that resumes from a checkpoint, keeping its earlier output.
    ///
    /// `tokens` identifies the output that the checkpoint includes, and is then passed to ``commitEpoch(_:)``.
    func resumeStream(keeping tokens: [String]) throws(ConnectorError)

    /// Returns the newest checkpoint whose output is visible, ignoring the output identified by `tokens`.
    ///
    /// The result is nil if there is no such checkpoint or the sink cannot determine it.
    func newestEpoch(besides tokens: [String]) throws(ConnectorError) -> Int64?

    /// Commits the output identified by the given tokens, after its checkpoint has completed.
    ///
    /// The tokens come from ``StreamWriter/endEpoch(_:)``. Calls occur in checkpoint order and are repeated after a
    /// crash. Output that is already committed must be left unchanged.
    func commitEpoch(_ tokens: [String]) throws(ConnectorError)

    /// Notifies the sink that the job has finished and all output is committed.
    func endStream() throws(ConnectorError)

    /// Removes uncommitted output on a best-effort basis after the job has failed or been cancelled without a
    /// checkpoint.
    func abortStream()

    /// Creates the writer for one subtask.
    ///
    /// The writer calls `wake`, from any thread and any number of times, when it may have free capacity again or a
    /// flush may have completed.
    func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter
}

extension StreamSink {
    public var showsAtOnce: Bool { true }
    public func resumeStream(keeping tokens: [String]) throws(ConnectorError) { try self.prepareStream() }
    public func newestEpoch(besides tokens: [String]) throws(ConnectorError) -> Int64? { nil }
    public func commitEpoch(_ tokens: [String]) throws(ConnectorError) {}
    public func endStream() throws(ConnectorError) {}
    public func abortStream() {}
}

/// The form in which records are passed to a sink.
public enum OutputForm: Hashable, Sendable {
    /// Each record is a complete line, including its terminator, and has no key.
    case lines
    /// Each record has a separate key and value.
    case messages
}

/// A writer that delivers the records of one subtask.
///
/// ## Call sequence
/// `write` and `flush` may be called in any order, and `close` is called last, exactly once. All calls come from one
/// thread, one at a time, and must not block on anything except a local disk.
public protocol StreamWriter: AnyObject {
    /// Accepts records in order, starting at index `first`.
    ///
    /// - Returns: The number of records accepted. A full writer accepts fewer and wakes the subtask when it has
    ///   capacity.
    /// - Throws: An error if any record from this call or an earlier one cannot be delivered.
    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int

    /// Flushes all records that were accepted so far.
    ///
    /// - Returns: Whether all of them have been delivered. If not, this method is called again after the writer wakes
    ///   the subtask.
    /// - Throws: The same errors as ``write(_:from:)``.
    func flush() throws(ConnectorError) -> Bool

    /// Marks the end of the given checkpoint's output.
    ///
    /// This is called after ``flush()`` has returned true. Later records belong to the next checkpoint.
    ///
    /// - Returns: The tokens that the sink needs to commit this output, or an empty array if it is already visible.
    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String]

    /// A description of a non-fatal problem that currently delays delivery, or nil if there is none.
    var warning: String? { get }

    /// Closes the writer, abandoning anything that has not been delivered.
    func close()
}

extension StreamWriter {
    public func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] { [] }
    public var warning: String? { nil }
}

/// A contiguous buffer of records for a sink.
///
/// One subtask owns a block and reuses it.
@safe
public final class OutputBlock {
    /// The location of a record: its key, its value, and its headers, which extend to the start of the next record.
    private struct Entry {
        var start: Int
        /// The length of the key, or -1 if there is none.
        let keyCount: Int
        /// The length of the value, or -1 for a tombstone.
        let valueCount: Int
        /// The timestamp, an event time plus ``hiddenTimeBase``, or `Int64.min` if there is neither.
        var timestamp: Int64
    }

    /// The block's arrays.
    ///
    /// They are grouped in one struct because each exclusivity check on a class property costs as much as adding a
    /// record.
    private struct Storage {
        var bytes: [UInt8] = []
        var entries: [Entry] = []
        var hasHeaders = false

        mutating func append(
            key: UnsafeRawBufferPointer?,
            value: UnsafeRawBufferPointer?,
            timestamp: Int64?
        ) {
            let entry = unsafe Entry(
                start: self.bytes.count,
                keyCount: key?.count ?? -1,
                valueCount: value?.count ?? -1,
                timestamp: timestamp ?? .min
            )
            if let key = unsafe key { unsafe self.bytes.append(contentsOf: key) }
            if let value = unsafe value { unsafe self.bytes.append(contentsOf: value) }
            self.entries.append(entry)
        }

        mutating func append(values: UnsafeRawBufferPointer, counts: [Int], timestamp: Int64) {
            var start = self.bytes.count
            unsafe self.bytes.append(contentsOf: values)
            for count in counts {
                self.entries.append(Entry(start: start, keyCount: -1, valueCount: count, timestamp: timestamp))
                start += count
            }
        }
    }

    /// The offset of an event time that only orders its record, and is not the record's timestamp.
    ///
    /// The sum is negative, so earlier releases also write such a record to Kafka with the current time.
    private static let hiddenTimeBase = Int64.min / 4 * 3
    private static let hiddenTimeEnd = Int64.min / 2

    private var storage = Storage()

    /// The number of partitions of the sink, if the job chooses among them and the number is known.
    package var partitionCount: Int?

    public init() {}

    public var count: Int { self.storage.entries.count }

    /// The total size of all keys and values in bytes.
    public var byteCount: Int { self.storage.bytes.count }

    public func append(key: UnsafeRawBufferPointer?, value: UnsafeRawBufferPointer?, timestamp: Int64?) {
        unsafe self.storage.append(key: key, value: value, timestamp: timestamp)
    }

    /// Appends records without keys, whose values are stored consecutively with the lengths in `counts`.
    package func append(values: UnsafeRawBufferPointer, counts: [Int], timestamp: Int64) {
        unsafe self.storage.append(values: values, counts: counts, timestamp: timestamp)
    }

    /// Attaches headers, encoded as ``MessageHeaders``, to the last record.
    ///
    /// Only message sinks use them.
    package func appendHeaders(_ headers: UnsafeRawBufferPointer) {
        precondition(!self.storage.entries.isEmpty, "headers require a preceding record")
        guard headers.count > 0 else { return }
        unsafe self.storage.bytes.append(contentsOf: headers)
        self.storage.hasHeaders = true
    }

    /// Whether a record may have headers or a chosen partition.
    package var hasHeaders: Bool { self.storage.hasHeaders }

    /// Returns the partition that the job has chosen for a record, if any.
    package func chosenPartition(_ index: Int) -> Int64? {
        unsafe self.withHeaders(index) { unsafe MessageHeaders.separatingPartition($0).partition }
    }

    /// Calls `body` with the encoded headers of a record, which are empty if it has none.
    package func withHeaders<Result>(_ index: Int, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        let entry = self.storage.entries[index]
        let start = entry.start + max(entry.keyCount, 0) + max(entry.valueCount, 0)
        let end = index + 1 < self.count ? self.storage.entries[index + 1].start : self.storage.bytes.count
        return unsafe self.storage.bytes.withUnsafeBytes { bytes in
            unsafe body(UnsafeRawBufferPointer(rebasing: bytes[start..<end]))
        }
    }

    /// Gives the last record an event time by which it is ordered, unless it has a timestamp.
    package func setEventTime(microseconds: Int64) {
        let last = self.count - 1
        guard self.storage.entries[last].timestamp == .min else { return }
        self.storage.entries[last].timestamp = Self.hiddenTimeBase + microseconds / 1_000
    }

    /// Orders the records from `first`, none of which has a time, by the given one.
    package func setEventTimes(milliseconds: Int64, from first: Int) {
        let time = Self.hiddenTimeBase + milliseconds
        for index in first..<self.count { self.storage.entries[index].timestamp = time }
    }

    /// Returns the time in milliseconds by which a record is ordered, or `Int64.min` if it has none.
    package func eventTime(_ index: Int) -> Int64 {
        let time = self.storedTime(index)
        return time == .min || time >= Self.hiddenTimeEnd ? time : time - Self.hiddenTimeBase
    }

    /// Returns the value that restores a record's timestamp and event time if it is appended as a timestamp.
    package func storedTime(_ index: Int) -> Int64 { self.storage.entries[index].timestamp }

    /// Appends a copy of a record of another block.
    package func append(_ index: Int, of other: OutputBlock) {
        var entry = other.storage.entries[index]
        let end = index + 1 < other.count ? other.storage.entries[index + 1].start : other.byteCount
        let start = exchange(&entry.start, with: self.byteCount)
        self.storage.bytes.append(contentsOf: other.storage.bytes[start..<end])
        self.storage.entries.append(entry)
        if other.hasHeaders { self.storage.hasHeaders = true }
    }

    /// Discards all but the first `count` records.
    public func truncate(to count: Int) {
        guard count < self.storage.entries.count else { return }
        self.storage.bytes.removeLast(self.storage.bytes.count - self.storage.entries[count].start)
        self.storage.entries.removeLast(self.storage.entries.count - count)
    }

    public func removeAll() {
        self.storage.bytes.removeAll(keepingCapacity: true)
        self.storage.entries.removeAll(keepingCapacity: true)
        self.storage.hasHeaders = false
    }

    /// Calls `body` with the record at `index`.
    ///
    /// The bytes are valid until `body` returns.
    public func withRecord<Result>(
        _ index: Int,
        _ body: (_ key: UnsafeRawBufferPointer?, _ value: UnsafeRawBufferPointer?, _ timestamp: Int64?) -> Result
    ) -> Result {
        let entry = self.storage.entries[index]
        return unsafe self.storage.bytes.withUnsafeBytes { bytes in
            let keyEnd = entry.start + max(entry.keyCount, 0)
            let key = unsafe entry.keyCount < 0 ? nil : UnsafeRawBufferPointer(rebasing: bytes[entry.start..<keyEnd])
            let value =
                unsafe entry.valueCount < 0
                ? nil : UnsafeRawBufferPointer(rebasing: bytes[keyEnd..<keyEnd + entry.valueCount])
            return unsafe body(key, value, entry.timestamp < Self.hiddenTimeEnd ? nil : entry.timestamp)
        }
    }

    /// Calls `body` with the contiguous bytes of all records starting at `first`, for line-oriented sinks.
    public func withBytes<Result>(from first: Int, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        let start = first < self.storage.entries.count ? self.storage.entries[first].start : self.storage.bytes.count
        return unsafe self.storage.bytes.withUnsafeBytes { bytes in
            unsafe body(UnsafeRawBufferPointer(rebasing: bytes[start...]))
        }
    }
}
