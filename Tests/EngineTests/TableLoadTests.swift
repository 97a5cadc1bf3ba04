import CoreTypes
import Testing

@testable import Engine

@Suite struct TableLoadTests {
    /// Returns the number of rows that are sent for 400,000 records with random keys.
    private func sentCount(keyCount: Int) -> (sent: Int, largest: Int) {
        var (load, random, keys) = (TableLoad(), SplitMix64(seed: 1), Set<Int>())
        var (held, sent, largest) = (0, 0, 0)
        for _ in 0..<400_000 {
            keys.insert(random.next(in: 0..<keyCount))
            load.add(records: 1)
            (held, largest) = (held + 1, max(largest, keys.count))
            guard load.isFutile(keyCount: keys.count) else { continue }
            load.remove(records: held)
            (sent, held, keys) = (sent + keys.count, 0, [])
        }
        return (sent + keys.count, largest)
    }

    @Test func `a table stays small if its keys do not repeat`() {
        #expect(self.sentCount(keyCount: 50_000_000).largest < 20_000)
    }

    @Test func `a table grows once the records have shown that its keys repeat`() {
        #expect(self.sentCount(keyCount: 40_000).sent < 130_000)
    }

    @Test func `a table with few keys is never sent early`() { #expect(self.sentCount(keyCount: 5_000).sent == 5_000) }
}
