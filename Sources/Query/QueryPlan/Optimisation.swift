/// An optimisation that `SET disabled_optimisations` can switch off without changing any result.
package enum Optimisation: String, CaseIterable, Sendable {
    case filterPushdown = "filter_pushdown"
    case memberPushdown = "member_pushdown"
    case dictionaries
    case statistics
    case topThreshold = "top_threshold"
    case joinOrder = "join_order"
}
