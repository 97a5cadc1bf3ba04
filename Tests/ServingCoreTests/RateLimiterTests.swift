import ServingCore
import Testing

@Suite struct RateLimiterTests {
    private var limiter = RateLimiter(generationLimit: 3)

    private mutating func delay(_ key: UInt8, at now: Int64 = 0) -> Int64? {
        self.limiter.delay(forKey: [UInt8](repeating: 0, count: 200) + [key], limit: 1, perMilliseconds: 100, at: now)
    }

    @Test mutating func `rejected requests do not extend the window`() {
        let delays = ([0, 40, 99, 100] as [Int64]).map { self.delay(1, at: $0) }

        #expect(delays == [nil, 60, 1, nil])
    }

    @Test mutating func `a busy key stays limited while many other keys come and go`() {
        _ = self.delay(0)

        for key in UInt8(1)...20 {
            #expect(self.delay(key) == nil)
            #expect(self.delay(0) == 100)
        }
    }
}
