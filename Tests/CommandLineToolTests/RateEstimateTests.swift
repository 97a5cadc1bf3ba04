import Testing

@testable import CommandLineTool

@Suite struct RateEstimateTests {
    @Test func `one sample gives no rate`() {
        var rate = RateEstimate()

        rate.add(1_000, at: .seconds(1))

        #expect(rate.perSecond == 0)
    }

    @Test func `a steady flow gives its exact rate`() {
        var rate = RateEstimate()

        for step in 0...100 { rate.add(Int64(step) * 50, at: .milliseconds(100 * step)) }

        #expect(abs(rate.perSecond - 500) < 0.001)
    }

    @Test func `old samples are discarded`() {
        var rate = RateEstimate()

        for step in 0...50 { rate.add(Int64(step) * 1_000, at: .milliseconds(100 * step)) }
        for step in 51...100 { rate.add(50_000, at: .milliseconds(100 * step)) }

        #expect(rate.perSecond == 0)
    }

    @Test func `rereading input does not make the rate negative`() {
        var rate = RateEstimate()

        rate.add(1_000, at: .seconds(1))
        rate.add(0, at: .seconds(2))

        #expect(rate.perSecond == 0)
    }

    @Test func `two samples at the same time give no rate`() {
        var rate = RateEstimate()

        rate.add(1_000, at: .seconds(1))
        rate.add(2_000, at: .seconds(1))

        #expect(rate.perSecond == 0)
    }
}
