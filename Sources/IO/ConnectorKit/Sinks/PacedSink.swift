/// A stream sink whose commits are expensive, and which therefore influences how often checkpoints are taken.
package protocol PacedSink: StreamSink {
    /// Returns the checkpoint interval in milliseconds, given the one that the user has requested, if any.
    func checkpointInterval(requested: Int64?) -> Int64
}

extension StreamSink {
    /// The sink that finally receives the records, if it influences the checkpoint interval.
    package var paced: (any PacedSink)? { (self as? TranscodingSink)?.base.paced ?? self as? any PacedSink }
}
