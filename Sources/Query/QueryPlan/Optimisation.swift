/// An optimisation that `SET disabled_optimisations` can switch off without changing any result.
package enum Optimisation: String, CaseIterable, Sendable {
    case filterPushdown = "filter_pushdown"
    case workerKeyFilters = "worker_key_filters"
    case memberPushdown = "member_pushdown"
    case joinOrder = "join_order"
}
