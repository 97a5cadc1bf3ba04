/// A source whose paths may name pipes, which it refuses by default because only one process can read them.
package protocol PipeSource: Source {
    /// The same source for a job that runs entirely in this process, and may therefore read pipes.
    var readingPipes: any Source { get }

    /// A source that delivers records as they arrive, if this one reads pipes and names exactly one.
    var pipeStream: (any StreamSource)? { get }
}
