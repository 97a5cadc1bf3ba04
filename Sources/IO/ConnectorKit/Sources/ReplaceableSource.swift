/// A source that reads a split again if its content is replaced, without retracting the earlier records.
package protocol ReplaceableSource {
    /// Sets the callback that receives a description of each replacement, on any thread.
    func reportReplacements(to report: @escaping @Sendable (String) -> Void)
}
