internal import ClusterService
internal import FluentSyntax
internal import Platform

extension ProgramContext {
    /// How often a request is made again that failed for now, and after how long.
    private static var tries: Int { 40 }
    private static var pauseMilliseconds: Int64 { 250 }

    /// Asks the program's cluster; what fails for now is asked again, and so must do no harm twice.
    func askCluster<Answer>(
        _ range: SourceRange,
        _ body: (any ClusterAccess) throws(ClusterError) -> Answer
    ) throws(EvaluationError) -> Answer {
        guard let access = self.membership.access else {
            let message = "this program has no cluster: run it with 'weir eval', or let it begin with (cluster:join …)"
            throw EvaluationError(.host(message: message), at: range)
        }
        let pause = Wakeup()
        var doubt: ClusterError?
        for _ in 0..<Self.tries {
            if self.wasCancelled { throw EvaluationError(.cancelled, at: range) }
            do throws(ClusterError) {
                return try body(access)
            } catch {
                // Once it may have been done, no other failure says that it wasn't.
                if error == .unknownOutcome || doubt != .unknownOutcome { doubt = error }
                guard error.isTransient else { break }
                pause.wait(milliseconds: Self.pauseMilliseconds)
            }
        }
        throw EvaluationError(.host(message: doubt?.description ?? ""), at: range)
    }
}
