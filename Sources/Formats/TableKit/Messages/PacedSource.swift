/// A source that can adapt its requests to the needs of a materialized view.
package protocol PacedSource {
    /// Sets the view's freshness before any reader is created, and later reports whether it has long had no input.
    ///
    /// Unless the view is resting, the source also checks the end of its input immediately.
    func pace(freshnessMilliseconds: Int64, isResting: Bool)
}
