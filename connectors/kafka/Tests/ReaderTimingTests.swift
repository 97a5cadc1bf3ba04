import ConnectorKit
import Testing

@testable import KafkaConnector

@Suite struct ReaderTimingTests {
    private let start = ContinuousClock.now

    @Test func `the offsets of frequent checkpoints are published once per second, and at the end`() {
        var publication = OffsetPublication()

        let published = (0...Int64(15)).compactMap { number in
            publication.pending = [StreamSplit(name: "clicks/0", position: number)]
            return publication.take(now: self.start + .milliseconds(100 * number), isClosing: number == 15)
        }

        #expect(published.map { $0[0].position } == [0, 10, 15])
    }

    @Test func `an expired listing of the partitions holds back the watermark`() {
        var growth = PartitionGrowth()

        growth.expiresAt = self.start + .seconds(1)

        #expect(!growth.holdsWatermark(now: self.start))
        #expect(growth.holdsWatermark(now: self.start + .seconds(4)))
    }
}
