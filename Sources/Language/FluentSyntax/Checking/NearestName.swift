import CoreTypes

/// Finds what somebody probably meant.
package enum NearestName {
    /// Every shorter name is near to some other one, and longer ones aren't compared.
    private static let lengths = 3...64

    /// The candidate with the smallest edit distance to `name`, if it is small enough to be a slip; of several, the
    /// first in alphabetical order.
    package static func find(_ name: String, among candidates: some Sequence<String>) -> String? {
        let length = name.utf8.count
        guard Self.lengths.contains(length) else { return nil }
        let others = candidates.lazy.filter { $0 != name }
        return EditDistance.nearest(to: name, among: others, limit: length / 3) { Array($0.utf8) }
    }
}

extension String {
    /// What somebody probably meant who wrote this; nil where no candidate is near.
    package func nearest(among candidates: [String]) -> String? { NearestName.find(self, among: candidates) }
}
