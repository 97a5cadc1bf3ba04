import CoreTypes

/// Spelling suggestions for misspelt names.
package enum NearestName {
    /// The range of name lengths for which suggestions are made.
    ///
    /// Shorter names resemble too many other names, and longer names are not compared.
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
    /// Returns the most likely intended spelling among the candidates, or nil if no candidate is close.
    package func nearest(among candidates: [String]) -> String? { NearestName.find(self, among: candidates) }
}

extension String {
    /// Returns the candidate that differs from this field name only by case, punctuation or one slip of a letter.
    ///
    /// It is stricter than a suggestion, because it refuses a job: `date` is not `rate`, and `line1` is not `line2`.
    package func respelling(among candidates: some Sequence<String>) -> String? {
        let units = { (name: String) in Array(name.lowercased().filter { $0.isLetter || $0.isNumber }) }
        let own = units(self)
        guard !own.isEmpty else { return nil }
        let comparable = candidates.filter { candidate in
            let other = units(candidate)
            return candidate != self && other.filter(\.isNumber) == own.filter(\.isNumber)
                && (Swift.max(own.count, other.count) > 4 || other.sorted() == own.sorted())
        }
        return EditDistance.nearest(to: self, among: comparable, limit: own.count > 3 ? 1 : 0, units: units)
    }
}
