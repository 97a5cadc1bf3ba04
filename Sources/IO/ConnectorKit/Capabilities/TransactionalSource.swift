/// A source that reads the changes of one table from a transaction log, which other sources of the job may share.
///
/// Each source has one split. One subtask reads the splits of all sources in a group, so that a checkpoint contains
/// either all changes of a transaction or none.
package protocol TransactionalSource: StreamSource {
    /// The name of the group, on whose first member the methods below are called.
    var group: String { get }

    /// The size of the log that the external system retained for the group when splits were last discovered.
    var retainedBytes: Int64? { get }

    /// The versions of the entries in the database's catalogue that were last seen, which each checkpoint stores.
    ///
    /// They reveal changes of rows that the database does not log.
    var fingerprint: [String: UInt64] { get }

    /// Sets the restored fingerprint and the receiver of differences from it, before splits are discovered.
    func compare(with fingerprint: [String: UInt64], reporting report: @escaping @Sendable (String) -> Void)

    /// Lets this member join a group that has resumed, and fail alone; it is called before splits are discovered.
    func separate(as table: any SeparateTable)

    /// Checks that the members can be read, and returns the split of each, without changing the external system.
    ///
    /// `known` holds each member's splits in the restored checkpoint. `owner` identifies the job across restarts, and is
    /// nil if the job takes no checkpoints.
    func discoverSplits(
        of members: [any TransactionalSource],
        known: [[StreamSplit]],
        owner: String?
    ) throws(ConnectorError) -> [StreamSplit]

    /// Returns whether one reader of the log can receive the changes of this table and those of the others.
    func canShareLog(with others: [any TransactionalSource]) throws(ConnectorError) -> Bool

    /// Creates one subtask's reader for each member, which may buffer large transactions in `scratchDirectory`.
    func makeReaders(
        of members: [any TransactionalSource],
        scratchDirectory: String?,
        wake: @escaping @Sendable () -> Void
    ) -> [any TransactionalReader]
}

extension TransactionalSource {
    package func canShareLog(with others: [any TransactionalSource]) throws(ConnectorError) -> Bool { true }
}

/// The reader of a ``TransactionalSource``.
package protocol TransactionalReader: RemoteStreamReader {
    /// Whether the messages that the group has delivered form complete transactions.
    ///
    /// If not, the remaining messages can be polled without waiting for the external system.
    var allowsBarrier: Bool { get }

    /// The position after the last transaction that has been delivered completely, or 0 until the snapshot has been.
    var position: Int64 { get }

    /// Whether the group has delivered its first snapshot, which a ``SeparateTable`` may lack.
    var hasSnapshot: Bool { get }

    /// A value that identifies the log before ``position``, and that a resumed split has as its `recordTime`.
    var historyMark: Int64? { get }

    /// Notes that a checkpoint may contain the current position.
    func noteCheckpoint()

    /// Allows the external system to discard the log before the position in the oldest retained checkpoint.
    func release(before position: Int64)
}

extension TransactionalReader {
    package var readerCapabilities: ReaderCapabilities {
        ReaderCapabilities(remote: self) {
            ($0.transactions, $0.coverage.knowledge) = (self, .polled)
            $0.coverage.age = { self.confirmEnds().flatMap { self.hasSnapshot ? $0 : nil } }
        }
    }
}

/// The advice for a failure that only a new snapshot can end.
package enum SnapshotAdvice {
    package static let text = "start the job without its checkpoints and with empty sinks, to take a new snapshot"
}
