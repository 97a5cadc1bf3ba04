/// A minimiser that removes elements from a failing test input while preserving the failure (delta debugging).
///
/// Source: Zeller, Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002.
package struct ListReduction {
    /// The maximum number of candidate lists to test.
    package let tryLimit: Int
    package private(set) var tryCount = 0

    package init(tryLimit: Int) {
        self.tryLimit = tryLimit
    }

    /// Returns the smallest sublist found for which `fails` still returns true.
    ///
    /// Unless `tryLimit` is reached, no single element can be removed from the result without losing the failure.
    package mutating func reduce<Element>(_ list: [Element], fails: ([Element]) -> Bool) -> [Element] {
        var list = list
        var partCount = 2
        while !list.isEmpty, self.tryCount < self.tryLimit {
            let size = (list.count + partCount - 1) / partCount
            if let smaller = self.withoutOnePart(list, size, fails) {
                list = smaller
                partCount = max(2, partCount - 1)
            } else if size == 1 {
                break
            } else {
                partCount = min(list.count, 2 * partCount)
            }
        }
        return list
    }

    private mutating func withoutOnePart<Element>(
        _ list: [Element],
        _ size: Int,
        _ fails: ([Element]) -> Bool
    ) -> [Element]? {
        var start = 0
        while start < list.count, self.tryCount < self.tryLimit {
            var smaller = list
            smaller.removeSubrange(start..<min(list.count, start + size))
            self.tryCount += 1
            if fails(smaller) { return smaller }
            start += size
        }
        return nil
    }
}
