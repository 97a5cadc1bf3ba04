internal import ClusterService
internal import ConnectorKit
package import JobExecution
internal import JobsCore
internal import Locks
internal import Platform

extension JobsLink {
    /// The number of attempts of a call, each of which waits for a leader, after which the program fails.
    private static let attemptLimit = 3

    /// Returns the access of one run to its job.
    ///
    /// A worker does not know its `epoch`, and uses the one that the job has at the first read.
    package func ownJob(_ id: UInt64, epoch: UInt64? = nil) -> OwnJob {
        let epoch = Mutex(epoch)
        return OwnJob { () throws(ConnectorError) in
            let job = try Self.retrying { () throws(ClusterError) in try self.job(id) }
            epoch.withLock { $0 = $0 ?? job.epoch }
            return job
        } record: { output throws(ConnectorError) in
            let command = JobCommand.commit(id, epoch: epoch.withLock { $0 } ?? 0, outputs: [output])
            _ = try Self.retrying { () throws(ClusterError) in try self.perform(command) }
        }
    }

    private static func retrying<Value>(_ call: () throws(ClusterError) -> Value?) throws(ConnectorError) -> Value {
        var problem = ""
        for _ in 0..<self.attemptLimit {
            switch Result(catching: call) {
            case .success(let value?): return value
            case .success(nil): throw ConnectorError(.external, retry: .never, "another run has taken over the job")
            case .failure(let error): problem = "\(error)"
            }
            Wakeup().wait(milliseconds: 500)
        }
        throw ConnectorError(.external, retry: .after(.seconds(1)), "cannot reach the job catalog: \(problem)")
    }
}
