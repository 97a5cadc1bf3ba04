package import ConnectorKit

/// A source whose database can change rows without logging them, which only its catalogue reveals.
///
/// The manager of a stream uses the first member of each group.
package protocol FingerprintedSource: TransactionalSource {
    /// The versions of the catalogue's entries that were last seen, which each checkpoint stores.
    var fingerprint: [String: UInt64] { get }

    /// Sets the restored fingerprint and the receiver of differences from it, before splits are discovered.
    func compare(with fingerprint: [String: UInt64], reporting report: @escaping @Sendable (String) -> Void)
}

/// A stream sink whose table has contents or constraints that can conflict with the job.
package protocol ConstrainedSink: StreamSink {
    /// Returns the warnings for a stream whose sinks have been prepared.
    func warnings(among sinks: [any ConstrainedSink], isNewJob: Bool) throws(ConnectorError) -> [String]
}
