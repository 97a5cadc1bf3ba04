/// The role of a connector in a job: source or sink, in batch or streaming mode.
public enum ConnectorRole: Hashable, Sendable, CaseIterable {
    /// A source that a batch job reads to the end.
    case batchSource
    /// A source that a streaming job reads for as long as it runs.
    case streamSource
    /// A sink that receives the complete output of a batch job.
    case batchSink
    /// A sink that a streaming job writes to for as long as it runs.
    case streamSink

    public var isSource: Bool { self == .batchSource || self == .streamSource }
}
