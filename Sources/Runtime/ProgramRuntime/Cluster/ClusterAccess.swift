package import ClusterCore
package import ClusterService
package import JobExecution
package import JobsCore
package import RaftKV

/// The members and the Raft key-value groups of a cluster, which may be a cluster of one.
///
/// Calls block, so they must not be made from an event loop.
package protocol GroupAccess: Sendable {
    /// What the node knows that is asked.
    func status() throws(ClusterError) -> NodeStatus

    /// Makes a replicated map where there is none of this name.
    func makeGroup(_ name: String, times: GroupTimes?) throws(ClusterError)

    /// `isStale`: Whether a value will do that is older than the newest one.
    func item(of key: [UInt8], in group: String, isStale: Bool) throws(ClusterError) -> KeyValueStore.Item?
    func change(_ command: KeyValueCommand, in group: String) throws(ClusterError) -> KeyValueOutcome
    func entries(of group: String, after key: [UInt8]?) throws(ClusterError) -> KeyValuePage
}

/// A cluster as a program acts on it: through a node in this process, or one that is asked over HTTP.
package protocol ClusterAccess: GroupAccess {
    /// `isStream`: Whether the job is one.
    ///
    /// - Returns: The job's id, as people name it.
    func submit(_ program: JobSubmission, isStream: Bool) throws(ClusterError) -> String

    /// `waits`: Whether the answer may be held back for some seconds while the job goes on.
    func job(_ id: String, waits: Bool) throws(ClusterError) -> SubmittedJobStatus
    func cancel(_ id: String) throws(ClusterError)
}

/// What a cluster says of a job.
package struct SubmittedJobStatus: Sendable {
    package let hasEnded: Bool

    /// `submitted`, `running`, `finished`, `failed` or `cancelled`.
    package let state: String

    /// Nil until it has ended.
    package let result: ProgramResult?

    package init(hasEnded: Bool, state: String, result: ProgramResult?) {
        self.hasEnded = hasEnded
        self.state = state
        self.result = result
    }
}
