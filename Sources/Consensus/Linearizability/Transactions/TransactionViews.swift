/// A tracker of a transaction's view of each key as its operations are replayed.
struct TransactionViews {
    /// The length of a key's list as read by the transaction, excluding its own appends.
    struct Finding: Hashable {
        let key: Int
        let count: Int
    }

    /// The transaction's view of one key.
    private struct View {
        /// The ID of the replay that created this view, which is needed because a transaction may be replayed twice.
        var pass = 0
        /// The length of the list at the last read, or -1 if the transaction has not read it.
        var count = Int32(-1)
        /// The number of the transaction's own appends since the last read.
        var appendCount = Int32(0)
        /// The list index of the last appended value, or -1 if that value was never read.
        var lastPlace = Int32(-1)
        var hasAppended = false
        /// Whether the appends since the last read are consecutive in the list.
        var isRun = true
    }

    private var views: [View]
    private var pass = 0

    /// The list length that the transaction observed for each key, excluding its own appends.
    private(set) var findings: [Finding] = []

    /// For each key, the first of the transaction's appended values that was never read.
    private(set) var unread: [ListValue] = []

    /// A key whose read result contradicts the transaction's own earlier reads or appends, or nil if there is none.
    private(set) var inconsistentKey: Int?

    init(keyCount: Int) {
        self.views = Array(repeating: View(), count: keyCount)
    }

    /// Replays a transaction and updates the results.
    ///
    /// Keys without a valid version order are skipped.
    mutating func follow(_ number: Int, _ history: TransactionHistory, _ order: VersionOrder) {
        self.findings.removeAll(keepingCapacity: true)
        self.unread.removeAll(keepingCapacity: true)
        self.inconsistentKey = nil
        self.pass += 1
        for index in history.operations(of: number) {
            switch history.operations[index] {
            case .append(let value, let key) where !order.isBroken[Int(key)]:
                self.append(value, to: Int(key), place: order.places[index])
            case .read(let count, let key) where count >= 0 && !order.isBroken[Int(key)]:
                self.read(count, of: Int(key))
            case .append, .read: break
            }
        }
    }

    private func view(_ key: Int) -> View {
        let view = self.views[key]
        return view.pass == self.pass ? view : View(pass: self.pass)
    }

    private mutating func append(_ value: Int64, to key: Int, place: Int32) {
        var view = self.view(key)
        if place < 0 {
            if !view.hasAppended || view.lastPlace >= 0 { self.unread.append(ListValue(value, key: key)) }
            view.isRun = false
        } else {
            if view.hasAppended, view.lastPlace < 0 || view.lastPlace > place { self.inconsistentKey = key }
            if view.appendCount > 0, view.lastPlace + 1 != place { view.isRun = false }
        }
        view.hasAppended = true
        view.appendCount += 1
        view.lastPlace = place
        self.views[key] = view
    }

    private mutating func read(_ count: Int32, of key: Int) {
        var view = self.view(key)
        let found = count - view.appendCount
        if view.appendCount > 0, !view.isRun || view.lastPlace + 1 != count { self.inconsistentKey = key }
        if view.count < 0 {
            if found >= 0 { self.findings.append(Finding(key: key, count: Int(found))) }
        } else if found != view.count {
            self.inconsistentKey = key
        }
        view.count = count
        view.appendCount = 0
        view.isRun = true
        self.views[key] = view
    }
}
