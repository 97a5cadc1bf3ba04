/// An optimisation that `SET disabled_optimisations` can switch off without changing any result.
package enum Optimisation: String, CaseIterable, Sendable {
    case filterPushdown = "filter_pushdown"
    case workerKeyFilters = "worker_key_filters"
    case memberPushdown = "member_pushdown"
    case dictionaries
    case statistics
    case topThreshold = "top_threshold"
    case joinOrder = "join_order"
    case joinFilters = "join_filters"
    case rangeJoin = "range_join"
    case disjunctiveJoin = "disjunctive_join"
    case subqueryFilters = "subquery_filters"
    case sharedPlans = "shared_plans"
    case eagerAggregation = "eager_aggregation"
    case groupingSets = "grouping_sets"
    case distinctAggregates = "distinct_aggregates"
    case windowAggregates = "window_aggregates"
}
