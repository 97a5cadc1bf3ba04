/// The optional abilities of a source, each of which is nil or false if the source lacks it.
///
/// A wrapper starts from ``wrapped(_:)``, and replaces or removes the entries that it changes.
package struct SourceCapabilities: Sendable {
    package typealias Report = @Sendable (String) -> Void

    /// Modified copies of the source, which would bypass a wrapper around it.
    package struct Variants: Sendable {
        /// Decodes only the given fields, and fails if a required one is missing from every file.
        package var projected: (@Sendable (_ fields: [String], _ required: [String]) -> any Source)?

        /// Has read positions that a stream can store in checkpoints.
        package var streamed: (@Sendable () -> any Source)?

        /// Accepts pipes, which are rejected by default because only one process can read them.
        package var readingPipes: (@Sendable () -> any Source)?

        /// Delivers records as they arrive; the result is nil unless the source is exactly one accepted pipe.
        package var pipeStream: (@Sendable () -> (any StreamSource)?)?

        /// Reads a pipe to its end, so that its contents can be read more than once.
        package var spooled: (@Sendable () throws(ConnectorError) -> any Source)?

        /// Warns if the conversion to the records of FluentAI loses information.
        package var reportingLosses: (@Sendable (LossWarnings) -> any Source)?
    }

    package var variants = Variants()
    package var files: (any FileSource)?
    package var log: (any LogSource)?
    package var transactions: (any TransactionalSource)?

    /// Whether the records can change although the splits stay the same, so that a lookup table is read periodically.
    package var isDatabase: Bool = false
    package var inference: (any TypeInference)?

    /// Whether the source decodes a binary format itself, so that its positions are not offsets in a text file.
    package var decodesRecords = false

    /// Whether each split of the stream is a file or an object, most of which never change again.
    package var followsFiles = false

    /// Throws if the search for new splits has failed in a way that no reader reports.
    package var checkDiscovery: (@Sendable () throws(ConnectorError) -> Void)?

    /// Returns the splits that no longer exist and that a checkpoint names as finished, and then forgets them.
    ///
    /// The function's argument lists the checkpoint's names, and is called only if there are candidates.
    package var takeExpired: (@Sendable (_ checkpointed: () -> [String]) -> [(name: String, checkpointName: String)])?

    /// Returns the decoded record at a position of a resource, together with its 1-based row number.
    package var findRecord: (@Sendable (Int64, String) throws(ConnectorError) -> (row: Int64, text: [UInt8])?)?

    /// Returns whether a split belongs to a document, which can be read only from its start.
    package var isDocument: (@Sendable (Split) throws(ConnectorError) -> Bool)?

    /// Sets the callback for warnings about the records of a stream, which may be called from any thread.
    package var logWarnings: (@Sendable (@escaping Report) -> Void)?

    /// Sets the callback for splits that are read again after a replacement, without retracting their earlier records.
    package var reportReplacements: (@Sendable (@escaping Report) -> Void)?

    /// Sets a view's freshness before any reader is created, and later reports whether it has long had no input.
    ///
    /// Unless the view is resting, the source also checks the end of its input immediately. A source that follows files
    /// also receives a freshness of zero once for each refresh, which must not rely on notifications.
    package var pace: (@Sendable (_ freshnessMilliseconds: Int64, _ isResting: Bool) -> Void)?

    /// Releases the records before the positions of the final checkpoint, after the readers have closed.
    package var acknowledge: (@Sendable ([StreamSplit]) throws(ConnectorError) -> Void)?

    /// Removes the lasting resources, such as replication slots, of the jobs whose owner name has the given suffix.
    ///
    /// It throws if a resource is still in use.
    package var release: (@Sendable (_ owner: String) throws(ConnectorError) -> Void)?

    package init(_ configure: (inout Self) -> Void = { _ in }) { configure(&self) }

    /// Returns the entries that a wrapper preserves, with its own changes.
    package func wrapped(_ configure: (inout Self) -> Void = { _ in }) -> Self {
        var result = self
        result.variants = Variants()
        configure(&result)
        return result
    }
}

package protocol CapableSource: Source {
    var sourceCapabilities: SourceCapabilities { get }
}

extension Source {
    package var capabilities: SourceCapabilities { (self as? any CapableSource)?.sourceCapabilities ?? .init() }
}

/// The receiver of the warnings about information that the conversion to the records of FluentAI loses.
package struct LossWarnings: Sendable {
    /// The function that each reader calls once for each warning, on its own thread.
    package var report: @Sendable (String) -> Void = { _ in }

    /// Whether the job writes a topic without copying the keys of its input messages.
    package var dropsKeys = false

    package init() {}
}

/// The inference of the column types that all splits of a source share.
package protocol TypeInference: Sendable {
    /// Scans the given splits, and passes a warning to `note` if their types cannot be inferred.
    func infer(
        _ splits: [Split],
        isCancelled: @escaping @Sendable () -> Bool,
        noting note: (String) -> Void
    ) throws(ConnectorError)

    /// The encoded results of the scan, or nil until the files have been scanned.
    var evidence: [UInt8]? { get }

    /// Uses the results of a scan that another process performed.
    func adopt(_ evidence: [UInt8]?)
}
