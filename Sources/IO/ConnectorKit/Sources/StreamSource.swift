public import CoreTypes

/// A source of streaming data, such as a topic or a growing log.
///
/// Its splits, such as topic partitions, have stable names and positions from which reading can resume.
public protocol StreamSource: Source {
    /// Lists the current splits, each with the position at which a new job starts reading it.
    ///
    /// It is called when a job starts without a checkpoint. It may block on the external system, with its own timeout.
    ///
    /// - Throws: An error if there are no splits or the system is unreachable. A failed call has no side effects.
    func discoverSplits() throws(ConnectorError) -> [StreamSplit]

    /// Lists the current splits like ``discoverSplits()``, for a job that is already running or has been restored.
    ///
    /// A split that the job has not read before is new, so it is read from its first record, regardless of the start
    /// position for new jobs.
    func discoverLaterSplits() throws(ConnectorError) -> [StreamSplit]

    /// Whether the source is finite, such as piped input.
    var isBounded: Bool { get }

    /// The interval in milliseconds between checks for new splits.
    var discoveryMilliseconds: Int64 { get }

    /// Restores the splits and positions of an earlier run.
    ///
    /// This is called before any splits are listed.
    func recall(_ splits: [StreamSplit])

    /// Returns a copy of the source that reports status messages while split discovery is waiting.
    ///
    /// The copy may call `tell` from any thread, any number of times. Each message is a sentence without a full stop.
    func telling(_ tell: @escaping @Sendable (String) -> Void) -> any StreamSource

    /// Creates the reader for one subtask, which reads nothing until splits are added to it.
    ///
    /// The reader calls `wake`, from any thread and any number of times, when there may be new data to poll.
    func makeStreamReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any StreamReader

    /// Creates a checker that detects whether previously read records have been replaced in the source.
    ///
    /// The result is nil if positions always remain valid.
    func makeWitness() -> (any StreamWitness)?

    /// Returns the human-readable name of a split.
    func title(ofSplit name: String) -> String
}

extension StreamSource {
    public var isBounded: Bool { false }
    public var discoveryMilliseconds: Int64 { 30_000 }
    public func recall(_ splits: [StreamSplit]) {}
    public func telling(_ tell: @escaping @Sendable (String) -> Void) -> any StreamSource { self }
    public func makeWitness() -> (any StreamWitness)? { nil }
    public func title(ofSplit name: String) -> String { name }

    public func discoverLaterSplits() throws(ConnectorError) -> [StreamSplit] {
        try self.discoverSplits()
    }
}

/// An ordered partition of a stream, together with a read position.
public struct StreamSplit: Hashable, Sendable {
    /// The stable name of the split in checkpoints and messages, such as `clicks/3`.
    public let name: String

    /// The position of the next record to read.
    public let position: Int64

    /// The timestamp of the last record read, just before `position`, or nil if it has none or no record was read.
    ///
    /// A source can use it to detect that the records have been replaced.
    public let recordTime: Int64?

    /// The number of positions, starting at `position`, that are known to hold no record.
    package private(set) var gap: Int64 = 0

    /// The name under which the checkpoint has the split, if its source has renamed it.
    package private(set) var formerName: String?

    package func renamed(_ name: String) -> StreamSplit {
        var split = StreamSplit(name: name, position: self.position, recordTime: self.recordTime, gap: self.gap)
        split.formerName = self.formerName ?? self.name
        return split
    }

    package init(name: String, position: Int64, recordTime: Int64? = nil, gap: Int64) {
        self.init(name: name, position: position, recordTime: recordTime)
        self.gap = gap
    }

    public init(name: String, position: Int64, recordTime: Int64? = nil) {
        self.name = name
        self.position = position
        self.recordTime = recordTime
    }
}

/// A checker for verifying that previously read records are still at the same positions in the source.
///
/// All calls come from one thread, one at a time, and `close` is called last.
public protocol StreamWitness: AnyObject {
    /// Verifies that the last record read from each split is unchanged.
    ///
    /// This may block on the external system, with its own timeout.
    ///
    /// - Returns: True if the records were found or have evidently been removed by the system's retention policy, and
    ///   false if the result cannot be determined yet.
    /// - Throws: An error if different records are at those positions.
    func check(_ splits: [StreamSplit]) throws(ConnectorError) -> Bool

    func close()
}

/// A reader of any number of splits for one subtask.
///
/// ## Call sequence
/// `add` and `poll` may be called in any order, and `close` is called last, exactly once. All calls come from one
/// thread, one at a time, and must not block on the external system.
public protocol StreamReader: AnyObject {
    /// Starts reading the given splits, each from its position.
    ///
    /// Splits are numbered in the order in which they are added, and a ``StreamMessage`` refers to its split by that
    /// number.
    func add(_ splits: [StreamSplit]) throws(ConnectorError)

    /// Pauses or resumes a split, so that a split that is far ahead can wait for the others.
    ///
    /// Messages that were already fetched may still be delivered once after the split is paused.
    func setPaused(_ split: Int, _ isPaused: Bool) throws(ConnectorError)

    /// Replaces the block's contents with the messages that are available now, if any.
    ///
    /// The messages of a split are delivered in position order.
    func poll(into block: MessageBlock) throws(ConnectorError)

    /// Returns the position after the newest known record of a split, or nil if it is not known yet.
    ///
    /// For a split that has been read to its end, this is the position after the last polled message, or the start
    /// position. This is true even if the external system has internal entries after that message.
    func endPosition(of split: Int) -> Int64?

    /// Returns the reading progress of a split.
    ///
    /// A split without new records is idle only once it has caught up.
    func advance(of split: Int) -> SplitAdvance

    /// Whether a bounded source has delivered all of its records.
    var hasEnded: Bool { get }

    /// A description of a non-fatal problem that currently delays reading, such as an unreachable broker, or nil.
    ///
    /// It is shown in the diagnostics for a slow job.
    var warning: String? { get }

    /// Returns the value of the last header with the given name, or nil if the message has no such header.
    ///
    /// The message must come from the most recent poll. The bytes are valid as long as the message is.
    func header(_ name: UnsafeRawBufferPointer, of message: StreamMessage) -> UnsafeRawBufferPointer?

    /// Publishes a checkpoint's positions to the external system for monitoring.
    ///
    /// The reader logs any failure.
    func publish(_ positions: [StreamSplit])

    func close()
}

extension StreamReader {
    public var hasEnded: Bool { false }
    public var warning: String? { nil }
    public func header(_ name: UnsafeRawBufferPointer, of message: StreamMessage) -> UnsafeRawBufferPointer? { nil }
}

/// One record of a stream, stored in memory that its reader owns.
@safe
public struct StreamMessage {
    /// The value, or nil for a tombstone.
    public let value: UnsafeRawBufferPointer?

    /// The key, or nil if there is none.
    public let key: UnsafeRawBufferPointer?

    /// The timestamp in milliseconds since 1970, or nil if the system does not record one.
    public let timestamp: Int64?

    /// The position in the split.
    ///
    /// Positions are not necessarily consecutive.
    public let position: Int64

    /// The index of the split, in the order in which splits were added to the reader.
    public let split: Int

    /// An opaque pointer that the reader uses to look up the message later, or nil if it is not needed.
    public let handle: UnsafeMutableRawPointer?

    /// Whether the value is in the engine's internal encoding instead of the stream's format.
    package var isEncodedValue = false

    /// The length limit that the value exceeded if it was truncated, and 0 otherwise.
    package var exceededLimit: Int32 = 0

    public init(
        value: UnsafeRawBufferPointer?,
        key: UnsafeRawBufferPointer?,
        timestamp: Int64?,
        position: Int64,
        split: Int,
        handle: UnsafeMutableRawPointer? = nil
    ) {
        unsafe self.handle = handle
        unsafe self.value = value
        unsafe self.key = key
        self.timestamp = timestamp
        self.position = position
        self.split = split
    }
}

/// A batch of messages from a stream reader, which retains ownership of their bytes.
///
/// The bytes are valid until the reader's next `poll` into any block, or its `close`. Memory after the last byte of a
/// message must not be read.
///
/// One subtask owns a block and reuses it for every poll.
@safe
public final class MessageBlock {
    /// The storage for the messages, of which the first `count` are initialised.
    private let messages: UnsafeMutablePointer<StreamMessage>
    public let capacity: Int
    public private(set) var count = 0

    /// The reader that filled the block, if it can look up the headers of its messages.
    package weak var reader: (any StreamReader)?

    public init(capacity: Int) {
        precondition(capacity > 0, "the capacity of a block must be positive")
        self.capacity = capacity
        unsafe self.messages = .allocate(capacity: capacity)
    }

    deinit {
        unsafe self.messages.deallocate()
    }

    public var isFull: Bool { self.count == self.capacity }

    public subscript(index: Int) -> StreamMessage {
        precondition(index >= 0 && index < self.count, "message index out of range")
        return unsafe self.messages[index]
    }

    /// Adds a message.
    ///
    /// The block must not be full.
    public func append(_ message: StreamMessage) {
        precondition(self.count < self.capacity, "cannot append to a full block")
        unsafe (self.messages + self.count).initialize(to: message)
        self.count += 1
    }

    public func removeAll() {
        self.count = 0
    }
}
