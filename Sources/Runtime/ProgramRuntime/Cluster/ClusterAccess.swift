package import ClusterCore
package import ClusterService
package import JobExecution
package import JobsCore
package import RaftKV

/// An interface to a cluster's membership and Raft key-value groups.
///
/// The cluster may consist of a single node. Calls block, so they must not be made from an event loop.
package protocol GroupAccess: Sendable {
    /// Returns the cluster status as seen by the node that is contacted.
    func status() throws(ClusterError) -> NodeStatus

    /// Creates a replicated map unless one with this name exists.
    func makeGroup(_ name: String, times: GroupTimes?) throws(ClusterError)

    /// Returns the value and version of a key, or nil if it does not exist.
    ///
    /// If `isStale` is true, a stale value is acceptable.
    func item(of key: [UInt8], in group: String, isStale: Bool) throws(ClusterError) -> KeyValueStore.Item?
    func change(_ command: KeyValueCommand, in group: String) throws(ClusterError) -> KeyValueOutcome
    func entries(of group: String, after key: [UInt8]?) throws(ClusterError) -> KeyValuePage
}

/// A program's access to a cluster, either through a node in this process or over HTTP.
package protocol ClusterAccess: GroupAccess {
    /// Submits a job.
    ///
    /// `isStream` specifies whether it is a streaming job.
    ///
    /// - Returns: The human-readable job ID.
    func submit(_ program: JobSubmission, isStream: Bool) throws(ClusterError) -> String

    /// Returns a job's status.
    ///
    /// If `waits` is true, the call may block for a few seconds while the job is running.
    func job(_ id: String, waits: Bool) throws(ClusterError) -> SubmittedJobStatus
    func cancel(_ id: String) throws(ClusterError)

    /// Runs the body of a `POST /v1/sql`, and returns the body of the response.
    func query(_ request: [UInt8]) throws(ClusterError) -> [UInt8]
}

/// The status of a job as reported by a cluster.
package struct SubmittedJobStatus: Sendable {
    package let hasEnded: Bool

    /// The job's state: `submitted`, `running`, `finished`, `failed` or `cancelled`.
    package let state: String

    /// The result, or nil until the job has ended.
    package let result: ProgramResult?

    package init(hasEnded: Bool, state: String, result: ProgramResult?) {
        self.hasEnded = hasEnded
        self.state = state
        self.result = result
    }
}
