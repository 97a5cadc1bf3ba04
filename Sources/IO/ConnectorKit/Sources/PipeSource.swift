/// A source whose paths may refer to pipes.
///
/// Pipes are rejected by default, because only one process can read them.
package protocol PipeSource: Source {
    /// A variant of this source that accepts pipes, for a job that runs entirely in this process.
    var readingPipes: any Source { get }

    /// A stream source that delivers the pipe's records as they arrive.
    ///
    /// This is nil unless this source accepts pipes and refers to exactly one pipe.
    var pipeStream: (any StreamSource)? { get }
}
