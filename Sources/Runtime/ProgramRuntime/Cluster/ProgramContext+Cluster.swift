internal import ClusterService
internal import FluentSyntax
internal import JobExecution
internal import Platform

extension ProgramContext {
    /// The maximum number of attempts for a request that fails with a transient error.
    private static var tries: Int { 40 }
    private static var pauseMilliseconds: Int64 { 250 }

    /// Whether the program has no cluster, and therefore acts as a single-node cluster.
    ///
    /// This is false in a worker process, which belongs to a cluster even though the program cannot access it.
    var isClusterOfOne: Bool {
        if case .nowhere = self.options.actors { false } else { self.membership.access == nil }
    }

    private func groups(at range: SourceRange) throws(EvaluationError) -> any GroupAccess {
        if let access = self.membership.access { return access }
        guard self.isClusterOfOne else {
            let message =
                "a worker process cannot use cluster:* or raft:* forms; use the same version of weir on all nodes"
            throw EvaluationError(.host(message: message), at: range)
        }
        let directory = self.options.streaming.stateDirectory.map { "\($0)/.raft" }
        do throws(ClusterError) {
            return try self.membership.ownGroups(in: directory) { [observer] in observer.log(.warning, $0) }
        } catch {
            throw EvaluationError(.host(message: error.description), at: range)
        }
    }

    /// Sends a request to the program's cluster.
    ///
    /// Transient failures are retried, so `body` must be idempotent.
    func askCluster<Reply>(
        _ range: SourceRange,
        _ body: (any GroupAccess) throws(ClusterError) -> Reply
    ) throws(EvaluationError) -> Reply {
        let access = try self.groups(at: range)
        let pause = Wakeup()
        var doubt: ClusterError?
        for _ in 0..<Self.tries {
            if self.wasCancelled { throw EvaluationError(.cancelled, at: range) }
            do throws(ClusterError) {
                return try body(access)
            } catch {
                // Once the outcome is unknown, a later error does not prove that the request had no effect.
                if error == .unknownOutcome || doubt != .unknownOutcome { doubt = error }
                guard error.isTransient else { break }
                pause.wait(milliseconds: Self.pauseMilliseconds)
            }
        }
        throw EvaluationError(.host(message: doubt?.description ?? ""), at: range)
    }
}
