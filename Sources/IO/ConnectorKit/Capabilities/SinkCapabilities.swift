/// The optional abilities of a batch or stream sink, each of which is nil or false if the sink lacks it.
///
/// A wrapper starts from ``wrapped(_:)``, and replaces or removes the entries that it changes.
package struct SinkCapabilities: Sendable {
    /// Modified copies of the sink, which would bypass a wrapper around it.
    package struct Variants: Sendable {
        package var files: (any FileSink)?

        /// Writes the files of a stream in a binary format.
        package var encoded: (@Sendable (any PartEncoding) -> any StreamSink)?

        /// The conversion that precedes the destination, after which the engine places its outbox.
        package var transcoding: TranscodingSink?
    }

    package var variants = Variants()
    package var constraints: (any ConstrainedSink)?

    /// Lets the workers of a stream write their own output, which this sink commits.
    package var sharing: WriterSharing?

    /// Lets each worker deliver the checkpointed records of some partitions, with ``DeliveryCapabilities/confine``.
    package var partitioning: OutputPartitioning?

    /// Lets each worker prepare its checkpointed records for one commit, with ``DeliveryCapabilities/stage``.
    package var staging: DeliveryStaging?

    package var outputEnds: OutputEnds?
    package var writerMarkers: WriterMarkers?

    /// Whether a stream writes files under a path.
    package var writesFiles = false

    /// Throws a retryable error if the external system, for which writers can wait long, does not respond in time.
    package var probe: (@Sendable (_ timeout: Duration) throws(ConnectorError) -> Void)?

    /// Returns the checkpoint interval in milliseconds that suits expensive commits, given the one that the user chose.
    package var checkpointInterval: (@Sendable (_ requested: Int64?) -> Int64)?

    /// Rejects invalid records before they enter a checkpoint, whose output could otherwise never be delivered.
    package var validate: (@Sendable (OutputBlock, _ first: Int) throws(ConnectorError) -> Void)?

    /// Returns what a reader sees of the output up to the checkpoint with the given tokens, without changing anything.
    package var publishedOutput: (@Sendable (_ tokens: [String]) throws(ConnectorError) -> PublishedOutput)?

    /// Returns whether a record replaces the row that has its key.
    package var hasKey: (@Sendable () throws(ConnectorError) -> Bool)?

    package init(_ configure: (inout Self) -> Void = { _ in }) { configure(&self) }

    fileprivate init(of sink: some Sendable) { self = (sink as? any CapableSink)?.sinkCapabilities ?? Self() }

    /// Returns the entries that a wrapper preserves, with its own changes.
    package func wrapped(_ configure: (inout Self) -> Void = { _ in }) -> Self {
        var result = self
        result.variants = Variants()
        configure(&result)
        return result
    }
}

/// The record in a prepared stream sink of the run that has written each input to it, which outlasts that run's state.
///
/// An input is named by up to 16 letters and digits, and a run by a positive number.
package struct WriterMarkers: Sendable {
    /// Returns the run that has written an input, or nil if there is none or the sink is empty.
    package let writer: @Sendable (_ input: String) throws(ConnectorError) -> Int64?

    /// Records a run, at the latest together with its next output.
    package let record: @Sendable (_ input: String, _ writer: Int64) throws(ConnectorError) -> Void

    package init(
        writer: @escaping @Sendable (String) throws(ConnectorError) -> Int64?,
        record: @escaping @Sendable (String, Int64) throws(ConnectorError) -> Void
    ) {
        (self.writer, self.record) = (writer, record)
    }
}

/// The positions that a sink's partitions have reached, which checkpoints store so that a later run notices a loss.
package struct OutputEnds: Sendable {
    package let current: @Sendable () -> [Int64]
    package let restore: @Sendable ([Int64]) -> Void

    package init(current: @escaping @Sendable () -> [Int64], restore: @escaping @Sendable ([Int64]) -> Void) {
        (self.current, self.restore) = (current, restore)
    }
}

package protocol CapableSink {
    var sinkCapabilities: SinkCapabilities { get }
}

extension Sink {
    package var capabilities: SinkCapabilities { SinkCapabilities(of: self) }
}

extension StreamSink {
    package var capabilities: SinkCapabilities { SinkCapabilities(of: self) }
}

/// A stream sink whose table has contents or constraints that can conflict with the job.
package protocol ConstrainedSink: StreamSink {
    /// Returns the warnings for a stream whose sinks have been prepared.
    func warnings(among sinks: [any ConstrainedSink]) throws(ConnectorError) -> [String]
}

/// The state of a stream's output files.
package enum PublishedOutput: Sendable {
    case empty
    case complete
    /// Some files of the checkpoint have not been published.
    case undelivered
    /// Some files are hidden until they are merged.
    case unmerged
}

/// The optional abilities of a delivery session.
package struct DeliveryCapabilities {
    /// Returns the last delivered checkpoint without fencing another run, so the result may already be out of date.
    package var peek: (() throws(ConnectorError) -> Int64?)?

    /// Returns the checkpoint of which `open` found only a part, if a delivery takes several transactions.
    package var partialCheckpoint: (() -> Int64?)?

    /// Lets a delivery that has failed because it was fenced open again, and returns false after any other failure.
    ///
    /// The delivery must still fail if another run has committed in the meantime.
    package var reclaim: (() -> Bool)?

    /// Restricts the later deliveries to the partitions of one writer, or removes that restriction.
    package var confine: ((WriterPartitions?) -> Void)?

    /// Stores records without committing them, and returns a receipt for the delivery that issued the ticket.
    package var stage:
        ((_ ticket: String, _ records: () throws(ConnectorError) -> OutputBlock?) throws(ConnectorError) -> String)?

    /// Makes the later deliveries commit what other processes have staged too, or ends that.
    package var include: ((StagedParts?) -> Void)?

    package init(_ configure: (inout Self) -> Void = { _ in }) { configure(&self) }
}

package protocol CapableDelivery: StreamDelivery {
    var deliveryCapabilities: DeliveryCapabilities { get }
}

extension StreamDelivery {
    package var capabilities: DeliveryCapabilities { (self as? any CapableDelivery)?.deliveryCapabilities ?? .init() }
}
