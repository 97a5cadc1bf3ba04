package import Engine
package import JobsCore

/// An executor that runs the subtasks of a stream on the threads of one or more processes.
///
/// ## Order of calls
/// Call `start` once, then `join`, and then `close`. All other methods may be called from any thread before `join`, and do
/// not block.
package protocol StreamExecution: Sendable {
    /// Starts the subtasks with the given lookup tables, possibly after waiting for other processes to become ready.
    ///
    /// If the method throws, no subtask is running.
    func start(_ tables: [LookupTable]) throws

    /// Sends a message to a source subtask.
    func post(_ message: StreamMessageToSource, to source: Int)

    /// Notifies the subtasks that their snapshots for a checkpoint are no longer being read, and whether the checkpoint
    /// is complete.
    func settle(_ checkpoint: Int64, isStored: Bool)

    /// Switches a checkpoint in progress to unaligned mode, in which its barriers overtake in-flight elements.
    func unalign(_ checkpoint: Int64)

    /// The lowest event time of the splits that have unread records, or the maximum value if none has.
    var unreadTime: Int64 { get }

    /// Asks the other processes for their sampled records, which are added to those of this process when they arrive.
    func requestSample(_ request: SampleRequest)

    /// Makes every subtask abort at its next step.
    func cancelAll()

    /// Waits until every local subtask has ended.
    func join()

    /// Dismisses the other processes, which may have had to deliver the last output.
    func close()
}

extension StreamExecution {
    package func requestSample(_ request: SampleRequest) {}
    package func close() {}
}
