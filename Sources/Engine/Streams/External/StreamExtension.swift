package import ConnectorKit
package import Counters
package import Pieces
package import WireFormat

/// An extension that implements the external sources, stages and edges of a stream, which the engine does not run
/// itself.
///
/// Sources and stages are identified by their positions in the stream's graph.
///
/// Isolation: any thread. Each object that it creates is used by one thread.
package protocol StreamExtension: Sendable {
    /// The interval in milliseconds at which stages receive clock ticks, or nil if they need none.
    var tickMilliseconds: Int64? { get }
    /// Whether clock ticks are aligned like checkpoint barriers, so that every stage receives a tick at the same point
    /// in the input.
    var alignsTicks: Bool { get }
    /// Whether a source repeats its last tick whenever it has caught up, so that results need not wait for the next one.
    var repeatsTicks: Bool { get }
    /// The hint that is appended to the error message for a record that cannot be decoded.
    var skipAdvice: String { get }
    /// The windows that can gain or lose an aggregate, by the names of their stages.
    var aggregateShapes: [String: AggregateShape] { get }

    /// Returns the names of the fields that are read from a source's records, in the order of ``StepFlow/seenFields``.
    func expectedFields(of source: Int) -> [String]

    /// Returns whether a stage emits its results when the watermark passes their windows.
    func isWindow(stageNamed name: String) -> Bool

    /// The longest time in milliseconds by which joins output an unmatched row after its event time.
    var unmatchedDelay: Int64 { get }

    /// Whether a result of any stage is later replaced or retracted.
    var hasUpdates: Bool { get }

    /// Returns whether a stage can process late rows if it has a ``LateHistory``.
    func usesHistory(_ stage: Int) -> Bool

    /// Returns whether a side output receives each record once, instead of the changes of an updating result.
    func appendsRows(toSide side: Int) -> Bool

    /// Returns whether the time by which a side output is ordered is the event time of its records.
    func hasEventTime(atSide side: Int) -> Bool

    /// Returns the record framing that is used to read the given source's files.
    func framing(of source: Int) -> Framing
    /// Returns the kind of content that a side output receives, or nil if no external edge leads to it.
    func content(ofSide side: Int) -> SinkContent?
    /// Creates the decoder for one subtask of a source.
    ///
    /// The decoder sends its rows to `channel`.
    func makeSource(
        _ source: Int,
        subtask: Int,
        channel: ExternalChannel,
        tap: RecordTap
    ) throws(EngineError) -> any ExternalSource
    func makeOperator(
        _ stage: Int,
        subtask: Int,
        outputs: ExternalOutputs,
        aggregates: RestoredAggregates,
        history: LateHistory?
    ) throws(EngineError) -> any ExternalOperator
}

extension StreamExtension {
    package func isWindow(stageNamed name: String) -> Bool { false }
    package func appendsRows(toSide side: Int) -> Bool { true }
    package func hasEventTime(atSide side: Int) -> Bool { true }
}

/// A batch of rows on an external edge, which is passed by reference within a process.
package protocol ExternalBatch: AnyObject, Sendable {
    var rowCount: Int { get }
    /// The memory size of the rows in bytes, which counts towards a channel's capacity limit.
    var byteCount: Int { get }

    /// Serialises the rows for transfer to another process.
    func encoded() -> EncodedBatch
}

// SAFETY: the bytes are not changed after the initialiser has returned.
/// A serialised ``ExternalBatch`` in transit between processes.
///
/// The receiver must validate its contents.
package final class EncodedBatch: ExternalBatch, @unchecked Sendable {
    /// A single-row ``RecordBatch`` whose payload holds the serialised rows.
    package let carrier: RecordBatch
    package let rowCount: Int

    /// Creates a batch by copying the serialised form of `rowCount` rows.
    package init(_ bytes: UnsafeRawBufferPointer, rowCount: Int) {
        self.carrier = RecordBatch(form: .value, capacity: RecordBatch.rowBytes(keyBytes: 0, payloadBytes: bytes.count))
        self.rowCount = rowCount
        let payload = unsafe self.carrier.append(0, 0, key: nil, keyBytes: 0, payloadBytes: bytes.count)
        unsafe UnsafeMutableRawBufferPointer(start: payload, count: bytes.count).copyMemory(from: bytes)
    }

    /// Wraps a batch that was received from another process, or returns nil if it is not a valid container for
    /// serialised rows.
    package init?(carrier: RecordBatch, rowCount: Int64) {
        guard carrier.rowCount == 1, (0...Int64(UInt32.max)).contains(rowCount) else { return nil }
        self.carrier = carrier
        self.rowCount = Int(rowCount)
    }

    package var byteCount: Int { self.carrier.count }

    /// The serialised rows, which are valid for the lifetime of this object.
    package var content: UnsafeRawBufferPointer {
        let row = unsafe RecordRow(self.carrier.base)
        return unsafe UnsafeRawBufferPointer(start: row.payload, count: row.payloadBytes)
    }

    package func encoded() -> EncodedBatch { self }
}

/// The output buffers of one subtask of an external stage.
///
/// The subtask does not run its next step until all of them have been drained.
package struct ExternalOutputs {
    /// The channel for each external edge that leads to another stage, in the graph's edge order.
    package var channels: [ExternalChannel] = []
    /// The pending records for each external edge that leads to a sink, and the format that the sink expects.
    package var sinks: [(block: OutputBlock, form: OutputForm)] = []
    /// The output records for edges that apply a user function, or nil if the stage has no such edges.
    package var records: EmittedRecords?
    /// The pending lines for the dead-letter sink.
    package var deadLetters: OutputBlock?
    /// The tap to which the stage offers its rows.
    package var tap = RecordTap()

    package init() {}
}

/// One subtask of an external stage.
///
/// ## Order of calls
///
/// After each `take`, `advance`, `tick` or `flush`, `step` is called until it returns false. `freeze` is called only
/// after `flush` has completed and `settle` has been called for the previous checkpoint. If there is state to restore,
/// `restore` and `finishRestoring` precede all other calls.
package protocol ExternalOperator: AnyObject {
    /// Receives a batch of rows from an external edge.
    ///
    /// `port` is the index of that edge among the stage's inputs.
    func take(_ batch: any ExternalBatch, port: Int) throws(EngineError)
    /// Receives records from an edge that applies a user function.
    ///
    /// The records are valid until `step` returns false.
    func take(_ records: EmittedRecords, port: Int) throws(EngineError)
    /// Receives a new, higher watermark, combined across all input ports.
    func advance(to watermark: Int64) throws(EngineError)
    /// Asks the operator to emit its partially filled batches, because ``StreamExtension/tickMilliseconds`` have
    /// elapsed or the input has become idle.
    ///
    /// This may be called directly after `advance`.
    func tick() throws(EngineError)
    /// Reports that the preceding `tick` came from the clock, so that ``StreamExtension/alignsTicks`` applies to it.
    func passClock()
    /// Frees the memory above a limit that has been lowered, after `step` has returned false.
    func shrink() throws(EngineError)
    /// Asks the operator to emit all pending output, before a checkpoint barrier or the end of the stream.
    func flush() throws(EngineError)
    /// Performs a bounded amount of work, and returns false if no work remains.
    func step() throws(EngineError) -> Bool
    /// The output watermark, which is valid once `step` has returned false.
    var watermark: Int64 { get }

    /// Returns the earliest event time of a row that the operator has held back, or the maximum value.
    func earliestOutput() throws(EngineError) -> Int64

    /// Snapshots the state for a checkpoint, and returns its pieces in restore order.
    ///
    /// Pieces with the same name must be adjacent, and in the order in which they were written.
    func freeze(_ checkpoint: Int64) throws(EngineError) -> [StatePiece]
    /// Releases the state pieces that `freeze` returned, once the checkpoint has completed or been aborted.
    func settle(_ checkpoint: Int64, isStored: Bool)
    /// Restores the keys that this subtask owns from a checkpoint chunk, which any subtask may have written.
    func restore(_ chunk: [UInt8], piece: String) throws(EngineError)
    /// Finishes restoring.
    ///
    /// `pieces` lists the stored state pieces that later incremental checkpoints may reuse.
    func finishRestoring(keeping pieces: [StatePiece]) throws(EngineError)

    var metrics: ExternalMetrics { get }
    var rejectedExamples: [RejectedRecord] { get }
}

extension ExternalOperator {
    package func earliestOutput() -> Int64 { .max }
}

/// The cumulative counters and the current state size of an ``ExternalOperator``.
package struct ExternalMetrics: Hashable, Sendable {
    package var firingCount = 0
    package var receivedCount = 0
    package var steps = StepCounts()
    package var lateCount = 0
    package var rejectedCount = 0
    package var counts = QueryCounts()
    package var keyCount = 0
    package var memoryBytes = 0
    package var diskBytes: Int64 = 0

    package init() {}
}
