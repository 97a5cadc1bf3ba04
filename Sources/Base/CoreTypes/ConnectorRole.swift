/// The way in which a job uses a source or a sink.
public enum ConnectorRole: Hashable, Sendable, CaseIterable {
    /// A source that a batch job reads to the end.
    case batchSource
    /// A source that a streaming job reads for as long as it runs.
    case streamSource
    /// A sink that a batch job writes as a whole.
    case batchSink
    /// A sink that a streaming job writes to for as long as it runs.
    case streamSink

    public var isSource: Bool { self == .batchSource || self == .streamSource }
}
