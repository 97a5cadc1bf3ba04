/// Hints for builtins that are called in a context that does not allow them.
extension Builtin {
    /// The hint for a call in a function of a job.
    var adviceInJob: String {
        if self.handler == .http { return Self.httpAdviceInJob }
        if self.handler == .environment {
            return "define its value at the top level: functions of a job may run again, and must give the same then"
        }
        if self.handler == .actors, self.context != .topLevel {
            return "write to actors at the top level, with what the job has found: functions of a job may run again"
        }
        if self.dataForm != nil || self.handler == .transaction {
            return "do it at the top level, with what the job has found: functions of a job may run again"
        }
        return self.handler == .output
            ? "emit what is to be seen: functions of a job run in many places at once, and only its output is collected"
            : "wait for the job at the top level and hand on its results"
    }

    /// The hint for a call in a transaction.
    package var adviceInTransaction: String {
        switch self {
        case .withLock: "leave it out: a transaction counts as if nobody else did anything meanwhile"
        case .scanMap: "do it before the transaction, and get the entries again in it: others may add some meanwhile"
        case .httpGet, .httpPost, .httpRequest: Self.httpAdviceInTransaction
        case .leaseItem: "write (dequeue! queue): an item comes back where the transaction doesn't count"
        default: "do it behind the transaction, with what that answers: it runs again where others were faster"
        }
    }

    /// The hint for a call in a request handler, an operation, a health check or a consumer.
    var adviceInTask: String {
        switch self {
        case .withLock: "use distributed-transaction, or send the work to a singleton actor"
        case .leaseItem: "use consume, which leases and acknowledges items, or dequeue!"
        default: "call it at the top level, and use its result in the service"
        }
    }

    /// The hint for a call in an actor.
    var adviceInActor: String {
        switch self {
        case .await:
            "only clauses of an actor with :durable false wait; (? other (get)) here sends the answer to the clause "
                + "((answer (get) value) …)"
        case .httpGet, .httpPost, .httpRequest: Self.httpAdviceInActor
        case .withLock, .leaseItem: self.adviceInTransaction
        case .remoteCall, .withCircuitBreaker:
            "a durable actor's step may be retried; use :durable false, or enqueue! the work and consume the queue"
        default: "do it at the top level, and send the actor what comes of it"
        }
    }
}
