/// A source whose paths may name pipes, which it rejects by default because only one process can read them.
package protocol PipeSource: Source {
    /// A variant of this source that accepts pipes, for a job that runs entirely in this process.
    var readingPipes: any Source { get }

    /// A source that delivers records as they arrive, or nil unless this source accepts pipes and names exactly one.
    var pipeStream: (any StreamSource)? { get }
}
