/// A destination for batch output that commits a job's results atomically.
///
/// ## Call sequence
/// `checkSpares` and then `prepare` are called once each. Writers are opened next, with at most one live writer per
/// partition and attempt. Finally, either `commit` is called with one part for each finished partition, or `abort` is
/// called. `commit` must be idempotent, because it is repeated after a crash. `abort` may follow `commit` if another
/// sink of the same job failed to commit.
public protocol Sink: Sendable {
    /// The name of the sink in plans, summaries and messages, such as a path.
    var summary: String { get }

    /// Checks that writing to this sink does not destroy any of the job's input.
    ///
    /// The engine calls this before ``prepare()``, passing the ``Split/resource`` of each source split.
    func checkSpares(_ resources: [String]) throws(ConnectorError)

    /// Checks that the destination is writable, and removes any output left by a killed run.
    func prepare() throws(ConnectorError)

    /// A token with which other processes can write output parts that this sink will commit, or nil if only this
    /// process can write.
    ///
    /// Calling ``prepare()`` does not change the token.
    var ticket: String? { get }

    /// Returns a sink for writing parts on behalf of the sink that issued the given ticket.
    ///
    /// The returned sink only opens writers. The issuing sink commits their parts.
    ///
    /// - Returns: Nil if this process would write to a different location, such as the same path on another machine.
    /// - Throws: An error if the ticket was not issued by a sink of this kind.
    func joined(by ticket: String) throws(ConnectorError) -> (any Sink)?

    /// Opens a writer for a partition, numbered from 0.
    ///
    /// `attempt` distinguishes retries of the same partition.
    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter

    /// Commits the given finished partitions, making them visible to readers.
    func commit(_ parts: [SinkPart]) throws(ConnectorError)

    /// Removes this run's output on a best-effort basis.
    ///
    /// This method never fails. Anything that cannot be removed is left for the next `prepare`.
    func abort()
}

extension Sink {
    /// Does nothing by default, because a sink that only appends cannot destroy input.
    public func checkSpares(_ resources: [String]) throws(ConnectorError) {}

    public var ticket: String? { nil }

    public func joined(by ticket: String) throws(ConnectorError) -> (any Sink)? {
        throw ConnectorError(.internal, retry: .never, "only one process can write to \(self.summary)")
    }
}

/// The format of the data that is passed to a writer.
public enum SinkContent: String, Hashable, Sendable {
    case text
    case json
    case csv
    case bytes
}

/// A writer for one partition, used from a single thread.
///
/// ## Call sequence
/// `write` is called any number of times, then `finish` at most once. `discard` may be called any number of times
/// before the commit, even after `finish` has succeeded or thrown. No other method is called after `discard`.
public protocol SinkWriter: AnyObject {
    /// Writes whole records.
    ///
    /// A writer may split its output at the boundary between two calls, but never within the data of one call.
    func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError)

    /// Finishes the partition and returns the part to pass to `commit`.
    func finish() throws(ConnectorError) -> SinkPart

    /// Abandons the partition and removes what was written, including a finished part.
    func discard()
}

extension SinkWriter {
    package func write(all bytes: [UInt8]) throws(ConnectorError) {
        try unsafe bytes.withUnsafeBufferPointer { bytes throws(ConnectorError) in
            try unsafe self.write(UnsafeRawBufferPointer(bytes))
        }
    }
}

/// A finished partition that has not been committed yet.
public struct SinkPart: Hashable, Sendable {
    public let partition: Int
    public let attempt: Int
    public let bytes: Int64

    /// The sink-specific identifier of the part, such as a file name.
    public let token: String

    /// The shape of the text that the engine has written to the part.
    package var shape = TextShape()

    public init(partition: Int, attempt: Int, bytes: Int64, token: String) {
        self.partition = partition
        self.attempt = attempt
        self.bytes = bytes
        self.token = token
    }
}
