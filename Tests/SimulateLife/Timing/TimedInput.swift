import CoreTypes
import ModelConnectors
import SimulatedKernel

/// The producer of the topics `left` and `right`, whose records are delayed, repeated and unevenly distributed.
final class TimedInput {
    struct Record {
        let id: Int64
        let key: String
        /// An even number that no other record has, so that no result depends on a tie.
        let time: Int64
        let isRight: Bool
        let isDeclined: Bool
    }

    enum Disorder {
        case sorted
        /// Every record arrives within the default watermark delay.
        case slight
        case late
    }

    let disorder: Disorder
    /// Every record that has been created, by time and without its duplicates.
    private(set) var records: [Record] = []
    /// The time before which the records were stored when the stream first started.
    let liveTime: Int64
    /// Whether no further record is late.
    var isPunctual: Bool

    private let world: World
    private var random: SplitMix64
    private let partitionCount: Int
    private let hasDuplicates: Bool
    private let padding: String
    private var waiting: [(arrival: Int64, record: Record)] = []
    /// The time until which the first partition receives nothing.
    private var silenceEnd: Int64 = 0

    static let longestDelay: Int64 = 25_000

    init(_ world: World, disorder: Disorder, hasDuplicates: Bool, needsBacklog: Bool) {
        var random = SplitMix64(seed: world.kernel.scheduler.random.next())
        (self.world, self.disorder, self.hasDuplicates) = (world, disorder, hasDuplicates)
        self.isPunctual = disorder != .late
        self.partitionCount = random.next(in: 1..<5)
        // Large records fill the channels of a slow worker.
        self.padding = String(repeating: "p", count: random.pick([0, 0, 0, 2_000]))
        self.liveTime = Kernel.startMilliseconds + Int64(world.milliseconds)
        var time = self.liveTime - random.pick(needsBacklog ? [60_000, 900_000] : [0, 0, 60_000, 900_000])
        self.random = random
        world.broker.change { for topic in ["left", "right"] { $0.create(topic, partitions: self.partitionCount) } }
        while time < self.liveTime - 10 {
            self.produce(at: time)
            time += Int64(self.random.next(in: 20..<400))
        }
        world.spawn {
            while true {
                self.produce(at: self.now)
                world.pause(self.random.next(in: 20..<400))
            }
        }
    }

    var hasLargeRecords: Bool { !self.padding.isEmpty }
    var now: Int64 { Kernel.startMilliseconds + Int64(self.world.milliseconds) }

    private func produce(at now: Int64) {
        let record = Record(
            id: Int64(self.records.count + 1),
            key: self.random.pick(["x", "y", "z"]),
            time: now + now % 2,
            isRight: self.random.chance(percent: 30),
            isDeclined: self.random.chance(percent: 60)
        )
        self.records.append(record)
        for _ in 0..<(self.hasDuplicates && self.random.chance(percent: 20) ? 2 : 1) {
            let isLate = !self.isPunctual && self.random.chance(percent: 2)
            let limit = isLate ? Int(Self.longestDelay) : self.disorder == .sorted ? 1 : 1_200
            self.waiting.append((now + Int64(self.random.next(in: 0..<limit)), record))
        }
        if self.random.next(in: 0..<300) == 0 { self.silenceEnd = now + Int64(self.random.next(in: 5_000..<25_000)) }
        let due = self.waiting.filter { $0.arrival <= now }.map(\.record)
        self.waiting.removeAll { $0.arrival <= now }
        let first = now < self.silenceEnd && self.partitionCount > 1 ? 1 : 0
        for record in due { self.append(record, to: self.random.next(in: first..<self.partitionCount)) }
    }

    private func append(_ record: Record, to partition: Int) {
        let value =
            #"{"id":\#(record.id),"k":"\#(record.key)","ts":\#(record.time),"no":\#(record.isDeclined),"#
            + #""p":"\#(self.padding)"}"#
        self.world.broker.change {
            $0.append(record.isRight ? "right" : "left", partition: partition, value: value, timestamp: record.time)
        }
    }
}
