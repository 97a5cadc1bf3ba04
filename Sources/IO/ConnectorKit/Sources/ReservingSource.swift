/// A source that reserves lasting resources in its external system, such as replication slots.
package protocol ReservingSource: Source {
    /// Removes what the source has reserved for the jobs whose owner name ends with `owner`.
    ///
    /// It does nothing if there is no such resource, and throws if one is still in use.
    func release(owner: String) throws(ConnectorError)
}
