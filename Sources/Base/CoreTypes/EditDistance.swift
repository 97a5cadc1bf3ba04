/// The edit distance between strings, used to suggest corrections for misspelt names.
///
/// The functions are inlinable so that they are specialised for bytes and for characters.
package enum EditDistance {
    /// Returns the candidate with the smallest edit distance, up to `limit`.
    ///
    /// Ties are broken alphabetically.
    ///
    /// `units` splits a string into the units that an edit changes: bytes or characters.
    @inlinable
    package static func nearest<Unit: Equatable>(
        to name: String,
        among candidates: some Sequence<String>,
        limit: Int,
        units: (String) -> [Unit]
    ) -> String? {
        let target = units(name)
        var best: (distance: Int, name: String)?
        for candidate in candidates {
            let other = units(candidate)
            guard abs(other.count - target.count) <= limit else { continue }
            let distance = self.distance(target, other)
            guard distance <= limit else { continue }
            if let found = best, (found.distance, found.name) <= (distance, candidate) { continue }
            best = (distance, candidate)
        }
        return best?.name
    }

    /// Returns the number of insertions, deletions, substitutions and adjacent swaps that turn `left` into `right`.
    ///
    /// Source: Damerau 1964, in its restricted form.
    @inlinable
    package static func distance<Unit: Equatable>(_ left: [Unit], _ right: [Unit]) -> Int {
        var beforePrevious: [Int] = []
        var previous = Array(0...right.count)
        for row in left.indices {
            var current = [row + 1]
            current.reserveCapacity(right.count + 1)
            for column in right.indices {
                let cost = left[row] == right[column] ? 0 : 1
                var best = min(previous[column] + cost, previous[column + 1] + 1, current[column] + 1)
                let isSwap =
                    row > 0 && column > 0 && left[row] == right[column - 1] && left[row - 1] == right[column]
                if isSwap { best = min(best, beforePrevious[column - 1] + 1) }
                current.append(best)
            }
            beforePrevious = previous
            previous = current
        }
        return previous[right.count]
    }
}
