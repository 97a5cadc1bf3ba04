/// The options and error hints for `http-get`, `http-post` and `http-request`.
extension Builtin {
    package static let httpOptionNames = ["headers", "query", "timeout", "max-bytes", "redirects", "decode"]

    static let httpAdviceInJob =
        "send the results of a stream to (http-sink URL), or call it at the top level: a job's functions may be re-run"
    static let httpAdviceInTransaction = "call it before or after the transaction, which may be retried"
    static let httpAdviceInActor =
        "enqueue the work and process it with (consume …), or use :durable false: a durable actor's clauses may be "
        + "retried"
}
