/// A stream sink that can also deliver the output of each checkpoint exactly once.
///
/// The engine retains a checkpoint's records until they are delivered, and delivers checkpoints in order. The sink
/// stores a *marker* with the number of the last delivered checkpoint, and commits the marker and the output
/// atomically.
public protocol ExactlyOnceSink: StreamSink {
    /// Whether the program requested exactly-once delivery, or nil if it leaves the choice to the engine.
    var wantsExactlyOnce: Bool? { get }

    /// Whether the sink is a log whose readers expect its records in order of event time.
    ///
    /// The engine then orders the output of each checkpoint, but never reorders records with the same key. The default
    /// is false.
    var wantsTimeOrder: Bool { get }

    /// Creates a delivery session for the given identity, without opening a connection.
    func makeDelivery(_ identity: DeliveryIdentity) throws(ConnectorError) -> any StreamDelivery
}

extension ExactlyOnceSink {
    public var wantsTimeOrder: Bool { false }
}

/// The identity under which a sink delivers output.
///
/// It is unique to one sink and stable across runs of the job.
public struct DeliveryIdentity: Hashable, Sendable {
    /// The ID used for fencing.
    ///
    /// Once a writer claims this ID, the external system rejects the writer that held it before.
    public let transactionalID: String

    /// The group in the external system that stores the delivery marker, which is the number of the last delivered
    /// checkpoint.
    public let markerGroup: String

    public init(transactionalID: String, markerGroup: String) {
        self.transactionalID = transactionalID
        self.markerGroup = markerGroup
    }
}

/// A session that delivers the output of each checkpoint to a sink exactly once.
///
/// ## Call sequence
/// `open`, `deliver` and `renew` may be called in any order, and `close` is called last, exactly once. All calls except
/// `interrupt` come from one thread at a time. They block on the external system, subject to the connector's timeouts.
///
/// - Important: After an error, it is unknown whether the checkpoint was delivered. It is safe to deliver it again from
///   any process, because the marker prevents duplicates.
public protocol StreamDelivery: AnyObject {
    /// Fences off the previous holder of this identity, aborting its unfinished delivery, and then reads the marker.
    ///
    /// `deliver` calls this automatically if necessary.
    ///
    /// - Returns: The last delivered checkpoint, or nil if there is none or the marker has expired in the external
    ///   system.
    func open() throws(ConnectorError) -> Int64?

    /// Atomically delivers a checkpoint's records and advances the marker to it.
    ///
    /// Checkpoints are numbered from 1. `recorded` is the newest checkpoint that the engine knows was delivered, or nil
    /// if there is none or it need not be verified. `records` returns the next block of records, or nil at the end, and
    /// may reuse the same block. It is not called if nothing needs to be delivered.
    func deliver(
        checkpoint: Int64,
        recorded: Int64?,
        records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> DeliveryOutcome

    /// Rewrites the marker with its current value, because external systems expire unused markers and identities.
    ///
    /// It does nothing if no checkpoint has ever been delivered.
    func renew() throws(ConnectorError)

    /// Makes the current call and all later calls fail promptly.
    ///
    /// It may be called from any thread.
    func interrupt()

    /// Closes the delivery, abandoning anything that has not been delivered.
    func close()
}

/// The result of delivering a checkpoint's output.
///
/// Records were written only if the result is `delivered`.
public enum DeliveryOutcome: Hashable, Sendable {
    case delivered

    /// The checkpoint had already been delivered, according to the sink's marker.
    case wasDelivered

    /// The engine has recorded a delivery, but the external system's delivery marker is missing or older.
    ///
    /// Either the marker has expired or the sink now points to a different system.
    case markerMissing

    /// A later checkpoint was already delivered, which means that the job was restored from an older state.
    case markerAbove(Int64)
}
