/// A tournament tree that tracks the minimum of a set of timestamps, with O(log n) updates.
///
/// Source: Knuth, The Art of Computer Programming, volume 3, 5.4.1.
package struct TournamentTree: Sendable {
    /// The placeholder for an entry that is excluded from the minimum.
    package static let absent = Int64.max

    /// The tree, with the root at 1 and the children of `n` at `2n` and `2n + 1`.
    ///
    /// The last `capacity` nodes are the times.
    private var nodes = [Self.absent, Self.absent]
    private var capacity = 1
    private var count = 0

    package init() {}

    package var smallest: Int64 { self.nodes[1] }

    /// The first index that has the minimum time, or nil if all entries are absent.
    package var indexOfSmallest: Int? {
        guard self.smallest != Self.absent else { return nil }
        var node = 1
        while node < self.capacity { node = self.nodes[2 * node] == self.smallest ? 2 * node : 2 * node + 1 }
        return node - self.capacity
    }

    /// Accesses a time by its index in insertion order.
    package subscript(place: Int) -> Int64 {
        get { self.nodes[self.capacity + place] }
        set {
            var node = self.capacity + place
            self.nodes[node] = newValue
            while node > 1 {
                node /= 2
                let winner = min(self.nodes[2 * node], self.nodes[2 * node + 1])
                guard self.nodes[node] != winner else { return }
                self.nodes[node] = winner
            }
        }
    }

    package mutating func append(_ time: Int64) {
        if self.count == self.capacity { self.grow() }
        self.count += 1
        self[self.count - 1] = time
    }

    private mutating func grow() {
        let times = self.nodes[self.capacity...]
        self.capacity *= 2
        self.nodes = Array(repeating: Self.absent, count: 2 * self.capacity)
        for (place, time) in times.enumerated() { self[place] = time }
    }
}
