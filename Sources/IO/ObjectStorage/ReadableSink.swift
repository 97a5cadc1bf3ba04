package import ConnectorKit

/// A stream sink of objects, which `weir verify` inspects before it reads them.
package protocol ReadableSink: StreamSink {
    /// Returns what a reader sees of the output up to the checkpoint with the given tokens, without changing anything.
    func output(including tokens: [String]) throws(ConnectorError) -> PublishedOutput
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
