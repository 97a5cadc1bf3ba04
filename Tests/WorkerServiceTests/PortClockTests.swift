import Engine
import Testing

@testable import WorkerService

@Suite struct PortClockTests {
    private static func clock(_ origins: [Set<Int>], areSources: Bool = false, parallelism: Int = 1) -> PortClock {
        PortClock(origins.map { PortClock.Port(origins: $0, isOfSource: areSources) }, parallelism: parallelism)
    }

    @Test func `the first channel of a diamond to resume waits for the others`() {
        var clock = Self.clock([[0], [0]], parallelism: 2)
        for channel in 0..<4 {
            _ = clock.advance(channel, to: 10)
            _ = clock.setIdle(channel)
        }
        #expect(clock.isFullyIdle)

        let watermarks = (0..<4).map { clock.advance($0, to: 90) }

        #expect(watermarks == [10, 10, 10, 90])
    }

    @Test func `an idle source does not hold back another source`() {
        var clock = Self.clock([[0], [1]])

        let watermarks = [clock.advance(0, to: 10), clock.advance(1, to: 90), clock.setIdle(0)]

        #expect(watermarks == [WatermarkTracker.none, 10, 90])
    }

    @Test func `an idle input of a join keeps its distance from the other`() {
        let ports = [0, 1].map { PortClock.Port(origins: [$0], isOfSource: true) }
        var clock = PortClock(ports, parallelism: 1, isJoin: true)
        var empty = clock
        _ = (clock.advance(0, to: 10), clock.setIdle(0), empty.setIdle(0))

        let paused = [clock.advance(1, to: 900), clock.setIdle(1), clock.advance(1, to: 905)]
        let resumed = [clock.advance(0, to: 12), clock.advance(1, to: 950), clock.advance(0, to: 20)]

        #expect(paused + resumed + [empty.advance(1, to: 900)] == [10, 10, 15, 15, 15, 20, 900])
    }

    @Test func `the end of one source does not end the time of an idle source`() {
        var clock = Self.clock([[0], [1]], areSources: true)
        _ = clock.advance(0, to: 10)
        _ = clock.setIdle(0)

        let watermarks = [clock.advance(1, to: WatermarkTracker.end), clock.advance(0, to: WatermarkTracker.end)]

        #expect(watermarks == [10, WatermarkTracker.end])
    }

    @Test func `a restored port keeps its own watermark`() {
        let ports = [
            PortClock.Port(origins: [0], isOfSource: false, watermark: 10),
            PortClock.Port(origins: [1], isOfSource: false, watermark: 90),
        ]
        var clock = PortClock(ports, parallelism: 1)

        let watermarks = [clock.advance(0, to: 20), clock.advance(0, to: 100)]

        #expect(watermarks == [20, 90])
    }
}
