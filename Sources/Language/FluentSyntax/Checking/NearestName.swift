import CoreTypes

/// Spelling suggestions for misspelt names.
package enum NearestName {
    /// The name lengths that get suggestions.
    ///
    /// Shorter names are close to too many others, and longer ones are not compared.
    private static let lengths = 3...64

    /// Returns the candidate with the smallest edit distance to `name`, if it is close enough to be a typo.
    ///
    /// Ties are broken alphabetically.
    package static func find(_ name: String, among candidates: some Sequence<String>) -> String? {
        let length = name.utf8.count
        guard Self.lengths.contains(length) else { return nil }
        let others = candidates.lazy.filter { $0 != name }
        return EditDistance.nearest(to: name, among: others, limit: length / 3) { Array($0.utf8) }
    }
}

extension String {
    /// Returns the candidate of which this string is probably a misspelling, or nil if none is close.
    package func nearest(among candidates: [String]) -> String? { NearestName.find(self, among: candidates) }
}
