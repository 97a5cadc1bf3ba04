/// Hints for builtins that are called in a context that does not allow them.
extension Builtin {
    /// The error hint for calling this builtin in a job function.
    var adviceInJob: String {
        if self.handler == .http { return Self.httpAdviceInJob }
        if self.handler == .environment {
            return "define the value at the top level: a job's functions may be re-run, so they must be deterministic"
        }
        if self.handler == .actors, self.context != .topLevel {
            return "send messages to actors at the top level, using the job's results: a job's functions may be re-run"
        }
        if self.dataForm != nil || self.handler == .transaction {
            return "call it at the top level, using the job's results: a job's functions may be re-run"
        }
        return self.handler == .output
            ? "use emit to produce output: a job's functions run in parallel, and only emitted values are collected"
            : "wait for the job at the top level and use its results there"
    }

    /// The error hint for calling this builtin in a transaction.
    package var adviceInTransaction: String {
        switch self {
        case .withLock: "remove the lock: a transaction is already isolated from concurrent changes"
        case .scanMap:
            "scan before the transaction and read the entries again inside it: other clients may add entries "
                + "concurrently"
        case .httpGet, .httpPost, .httpRequest: Self.httpAdviceInTransaction
        case .leaseItem: "use (dequeue! queue): the item returns to the queue if the transaction aborts"
        default: "move this call after the transaction and use its result: transactions are retried on conflict"
        }
    }

    /// The error hint for calling this builtin in a request handler, an operation, a health check or a consumer.
    var adviceInTask: String {
        switch self {
        case .withLock: "use distributed-transaction, or send the work to a singleton actor"
        case .leaseItem: "use consume, which leases and acknowledges items, or dequeue!"
        default: "call it at the top level, and use its result in the service"
        }
    }

    /// The error hint for calling this builtin in an actor.
    var adviceInActor: String {
        switch self {
        case .await:
            "only an actor with :durable false can wait; in this actor, use (? other (get)), which delivers the reply "
                + "to the clause ((answer (get) value) …)"
        case .httpGet, .httpPost, .httpRequest: Self.httpAdviceInActor
        case .withLock, .leaseItem: self.adviceInTransaction
        case .remoteCall, .withCircuitBreaker:
            "a durable actor may process a message more than once; use :durable false, or add the work to a queue with "
                + "enqueue! and process it with consume"
        default: "call it at the top level, and send the result to the actor"
        }
    }
}
