package import ConnectorKit
package import WireFormat

/// The implementation of the external sources, stages and edges of a stream.
///
/// Sources and stages are identified by their positions in the stream's graph.
///
/// Isolation: any thread. Each object that it creates is used by one thread.
package protocol StreamExtension: Sendable {
    /// The interval in milliseconds at which stages receive the time, or nil if they do not need it.
    var tickMilliseconds: Int64? { get }
    /// Whether every stage must receive a tick after the same input, because ticks take the place of barriers.
    var alignsTicks: Bool { get }
    /// The advice in the error for a record that cannot be decoded.
    var skipAdvice: String { get }

    /// Returns the framing in which the files of a source are read.
    func framing(of source: Int) -> Framing
    /// Returns the content of a side output, or nil if no external edge leads to it.
    func content(ofSide side: Int) -> SinkContent?
    /// Creates one subtask's decoder of a source, which sends its rows to `channel`.
    func makeSource(_ source: Int, subtask: Int, channel: ExternalChannel) throws(EngineError) -> any ExternalSource
    func makeOperator(_ stage: Int, subtask: Int, outputs: ExternalOutputs) throws(EngineError) -> any ExternalOperator
}

/// The rows of an external edge, which are passed by reference within a process.
package protocol ExternalBatch: AnyObject, Sendable {
    var rowCount: Int { get }
    /// The memory that the rows occupy, by which channels are limited.
    var byteCount: Int { get }

    /// Returns the form in which the rows are sent to another process.
    func encoded() -> EncodedBatch
}

// SAFETY: the bytes are not changed after the initialiser has returned.
/// The bytes of an ``ExternalBatch`` on their way between processes, which the receiver must validate.
package final class EncodedBatch: ExternalBatch, @unchecked Sendable {
    /// A batch of one row, whose payload is the content.
    package let carrier: RecordBatch
    package let rowCount: Int

    /// Copies the encoding of `rowCount` rows.
    package init(_ bytes: UnsafeRawBufferPointer, rowCount: Int) {
        self.carrier = RecordBatch(form: .value, capacity: RecordBatch.rowBytes(keyBytes: 0, payloadBytes: bytes.count))
        self.rowCount = rowCount
        let payload = unsafe self.carrier.append(0, 0, key: nil, keyBytes: 0, payloadBytes: bytes.count)
        unsafe UnsafeMutableRawBufferPointer(start: payload, count: bytes.count).copyMemory(from: bytes)
    }

    /// Accepts a batch from another process, or returns nil if it cannot be the carrier of encoded rows.
    package init?(carrier: RecordBatch, rowCount: Int64) {
        guard carrier.rowCount == 1, (0...Int64(UInt32.max)).contains(rowCount) else { return nil }
        self.carrier = carrier
        self.rowCount = Int(rowCount)
    }

    package var byteCount: Int { self.carrier.count }

    /// The encoding of the rows, which is valid as long as this object is.
    package var content: UnsafeRawBufferPointer {
        let row = unsafe RecordRow(self.carrier.base)
        return unsafe UnsafeRawBufferPointer(start: row.payload, count: row.payloadBytes)
    }

    package func encoded() -> EncodedBatch { self }
}

/// The places to which one subtask of an external stage writes.
///
/// The subtask is not stepped again until everything in them has been passed on.
package struct ExternalOutputs {
    /// The channel of each external edge to a stage, in the order of the graph's edges.
    package var channels: [ExternalChannel] = []
    /// The pending records of each external edge to a sink, and the form that the sink expects.
    package var sinks: [(block: OutputBlock, form: OutputForm)] = []
    /// The records for the edges that apply a function, or nil if the stage has none.
    package var records: EmittedRecords?
    /// The pending lines for the dead-letter sink.
    package var deadLetters: OutputBlock?

    package init() {}
}

/// One subtask of an external stage.
///
/// ## Order of calls
/// After each `take`, `advance`, `tick` or `flush`, `step` is called until it returns false. `freeze` follows a
/// completed `flush`, and the previous checkpoint has then been settled. If there is state to restore, `restore` and
/// `finishRestoring` precede all other calls.
package protocol ExternalOperator: AnyObject {
    /// Accepts the rows of an external edge.
    ///
    /// `port` is the position of the edge among those into the stage.
    func take(_ batch: any ExternalBatch, port: Int) throws(EngineError)
    /// Accepts the records of an edge that applies a function, which are valid until `step` returns false.
    func take(_ records: EmittedRecords, port: Int) throws(EngineError)
    /// Accepts the combined watermark of all ports, which has increased.
    func advance(to watermark: Int64) throws(EngineError)
    /// Requests the rows that wait to fill a batch, because ``StreamExtension/tickMilliseconds`` have passed or the
    /// input has become idle.
    ///
    /// It may directly follow `advance`.
    func tick() throws(EngineError)
    /// Requests all output that can be sent, before a barrier or the end of the output.
    func flush() throws(EngineError)
    /// Performs a bounded amount of work, and returns false if none is left.
    func step() throws(EngineError) -> Bool
    /// The watermark of all outputs, which is valid when `step` has returned false.
    var watermark: Int64 { get }

    /// Returns the pieces of the state, in the order in which they are restored.
    ///
    /// Pieces with the same name must be adjacent, and in the order in which they were written.
    func freeze(_ checkpoint: Int64) throws(EngineError) -> [StatePiece]
    /// Releases the pieces that `freeze` has returned for a checkpoint.
    func settle(_ checkpoint: Int64, isStored: Bool)
    /// Restores the keys of a chunk that this subtask owns, whichever subtask wrote it.
    func restore(_ chunk: [UInt8], piece: String) throws(EngineError)
    /// Ends a restore, with the stored pieces that later checkpoints may refer to.
    func finishRestoring(keeping pieces: [StatePiece]) throws(EngineError)

    var metrics: ExternalMetrics { get }
    var rejectedExamples: [RejectedRecord] { get }
}

/// The cumulative counters and the current state size of an ``ExternalOperator``.
package struct ExternalMetrics: Hashable, Sendable {
    package var firingCount = 0
    package var lateCount = 0
    package var rejectedCount = 0
    /// The number of retractions that were dropped because their row was not stored.
    package var unknownRetractionCount = 0
    package var expiredKeyCount = 0
    package var keyCount = 0
    package var memoryBytes = 0
    package var diskBytes: Int64 = 0

    package init() {}
}
