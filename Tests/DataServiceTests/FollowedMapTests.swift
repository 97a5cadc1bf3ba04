import DataCore
import DataService
import Testing

@Suite struct FollowedMapTests {
    /// The larger cache holds the whole map, and the smaller one a few entries.
    @Test(arguments: [1 << 20, 1_000])
    func `a lookup after a refresh returns the current value, even if changes race with misses`(limit: Int) throws {
        for seed in UInt64(1)...30 {
            let log = ScriptedLog(seed: seed)
            let map = FollowedMap(log.client, map: "m", limitBytes: limit) {}
            let keys = try (UInt8(0)..<12).map { try #require(DataKey(map: "m", [$0])) }
            var isRefreshing = false
            let refresh = {
                guard !isRefreshing else { return }
                isRefreshing = true
                try? map.refresh()
                isRefreshing = false
            }
            log.interleave = {
                let (key, value) = (keys[log.number(below: keys.count)], UInt8(log.number(below: 200)))
                log.apply([value < 50 ? .remove(key) : .set(key, [value], milliseconds: nil)])
                if log.number(below: 2) == 0 { refresh() }
            }
            for round in 0..<10 {
                log.hasFaults = true
                refresh()
                for key in keys { _ = try? map.value(of: Array(key.key)) }
                // A replica that starts from a snapshot has no history.
                if round == 5, seed % 10 == 0 { log.restart() }

                log.hasFaults = false
                try map.refresh()

                for key in keys.reversed() {
                    let cached = try map.value(of: Array(key.key))
                    #expect(cached == log.store[key]?.value, "seed \(seed)")
                }
            }
            log.interleave = {}
        }
    }
}
