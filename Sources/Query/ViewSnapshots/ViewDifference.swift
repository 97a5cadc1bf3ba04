package import Columns

/// The changes between two snapshots, which are computed while they are read.
///
/// Isolation: one thread at a time.
package final class ViewDifference {
    private var retractions: RunSum?
    private var insertions: RunSum
    private var page: PageBuilder

    /// The rest of the current page in reverse order, whose text is still that of the runs.
    private var fragments: [ChangeBatch] = []

    init(from old: ViewSnapshot?, to new: ViewSnapshot) throws(QueryError) {
        precondition(old == nil || old?.layout.storages == new.layout.storages, "the snapshots must have equal columns")
        var (added, removed) = (new.runs, old?.runs ?? [])
        if old?.layout == new.layout {
            removed = removed.filter { run in
                guard let index = added.firstIndex(where: { $0 === run }) else { return true }
                added.remove(at: index)
                return false
            }
        } else {
            var sorted = SortedRuns(new.layout, in: new.space)
            for run in removed {
                for page in run.pages {
                    run.noteScan(of: page.count)
                    try sorted.add(page)
                }
            }
            try sorted.sort()
            removed = sorted.runs
        }
        self.page = PageBuilder(new.layout.storages)
        self.insertions = RunSum(new.layout, adding: added, subtracting: removed)
        if old != nil { self.retractions = self.insertions }
    }

    /// Returns the next batch with its weights, or nil at the end; all retractions precede the insertions.
    package func next() -> ChangeBatch? {
        if self.fragments.isEmpty {
            let hasRows =
                self.retractions?.fill(&self.page, weights: .min ... -1) == true
                || self.insertions.fill(&self.page, weights: 1 ... .max)
            if hasRows { self.fragments = self.page.takeBorrowingText(omitsUnitWeights: false).fragments().reversed() }
        }
        var changes = self.fragments.popLast()
        changes?.copyText()
        return changes
    }
}
