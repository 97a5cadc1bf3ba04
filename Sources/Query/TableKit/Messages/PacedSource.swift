/// A source that can adapt its requests to the needs of a materialized view.
package protocol PacedSource {
    /// Sets the view's freshness before any reader is created, and later reports when the view enters or leaves a
    /// long period without input.
    func pace(freshnessMilliseconds: Int64, isResting: Bool)
}
