import CoreTypes
import Testing

@testable import KafkaConnector

/// What comes of a partition, and what follows from it.
@Suite struct PartitionProgressTests {
    private static let partition = TopicPartition(topic: "clicks", partition: 0)

    /// A partition of which a checkpoint knows 200 records, the last of them of time 7.
    private let known = PartitionProgress(Self.partition, next: 200, recordTime: 7)

    @Test func `one that was never read begins at its position, and takes each message once`() {
        var progress = PartitionProgress(Self.partition, next: 3, recordTime: nil)

        let outcomes = [3, 4, 4, 3, 9].map { progress.take(position: $0, time: 1) }

        #expect(outcomes == [.takeFirst, .take, .skip, .skip, .take])
        #expect(progress.next == 10)
        #expect(progress.start == 10)
    }

    @Test func `the last record that was read is read once more, and isn't handed out`() {
        var progress = self.known
        #expect(progress.start == 199)

        #expect(progress.take(position: 199, time: 7) == .skip)
        #expect(progress.take(position: 200, time: 8) == .takeFirst)
        #expect(progress.start == 201)
    }

    @Test(arguments: [8, nil] as [Int64?])
    func `another record in its place shows another log`(time: Int64?) {
        var progress = self.known

        #expect(progress.take(position: 199, time: time) == .foreign)
    }

    @Test func `a log that was compacted goes on with the next record that it has`() {
        var progress = self.known

        #expect(progress.take(position: 204, time: 8) == .takeFirst)
        #expect(progress.next == 205)
    }

    @Test func `a log that has nothing behind the last record is at its end`() {
        var progress = self.known

        #expect(progress.reachEnd(at: 200) == .skip)
        #expect(progress.isAtEnd)
        #expect(progress.advance == .caughtUp)
    }

    @Test func `a log that ends before the position isn't at its end but short, until the record is there`() {
        var progress = self.known

        #expect(progress.reachEnd(at: 199) == .skip)
        #expect(progress.isShort)
        #expect(!progress.isAtEnd)
        #expect(progress.advance == .unanswered)
        #expect(progress.take(position: 199, time: 7) == .skip)
        #expect(!progress.isShort)
    }

    @Test func `where all that was read has been deleted, reading goes on behind it`() {
        var progress = self.known

        #expect(progress.handleOutOfRange() == .restart)
        #expect(progress.start == nil)
        #expect(progress.take(position: 200, time: 8) == .restart)
        #expect(progress.start == 200)
        #expect(progress.take(position: 200, time: 8) == .takeFirst)
    }

    @Test func `the same where nothing is left`() {
        var progress = self.known

        #expect(progress.handleOutOfRange() == .restart)
        #expect(progress.reachEnd(at: 200) == .restart)
        #expect(progress.start == 200)
    }

    @Test func `a log that begins before the last record and doesn't reach to it is another one`() {
        var (filled, empty) = (self.known, self.known)

        #expect([filled.handleOutOfRange(), empty.handleOutOfRange()] == [.restart, .restart])
        #expect(filled.take(position: 0, time: 7) == .foreign)
        #expect(empty.reachEnd(at: 0) == .foreign)
    }

    @Test func `a position that the log doesn't have is the end of reading where nothing is in doubt`() {
        var progress = PartitionProgress(Self.partition, next: 3, recordTime: nil)

        #expect(progress.handleOutOfRange() == .foreign)
    }

    @Test func `a log is doubted where something is known of it`() {
        var (unknown, known) = (PartitionProgress(Self.partition, next: 0, recordTime: nil), self.known)
        _ = known.take(position: 199, time: 7)

        let doubts = [unknown.doubt(), known.doubt(), known.doubt()]

        #expect(doubts == [false, true, false], "the second one is in doubt already")
        #expect(known.start == 199)
        known.trust()
        #expect(known.start == 200)
    }
}
