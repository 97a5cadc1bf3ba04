/// A pure state machine that divides a node's memory among its workers by their measured use.
///
/// All workers that follow the node get the same *share*. It is the highest one at which their demands fit in the budget,
/// so a worker that needs little leaves the rest to the others.
package struct MemoryDivision: Sendable {
    /// A measurement of one worker process.
    package struct Sample: Sendable {
        let id: Int
        let usedBytes: Int64

        /// Whether the worker's job has an explicit limit.
        let isFixed: Bool

        /// The number of jobs in the process, each of which plans with the memory of a whole worker.
        let jobCount: Int

        package init(id: Int, usedBytes: Int64, isFixed: Bool = false, jobCount: Int = 1) {
            (self.id, self.usedBytes, self.isFixed, self.jobCount) = (id, usedBytes, isFixed, max(jobCount, 1))
        }
    }

    package struct Decision: Sendable {
        /// The part of its planned memory that each worker may use, above 0 and at most 1.
        package fileprivate(set) var parts: [Int: Double] = [:]
        package fileprivate(set) var shareBytes: Int64 = 0
        package fileprivate(set) var spareWorkers = 0

        /// The memory in use, if it exceeds the budget and a warning is due.
        package fileprivate(set) var excessiveBytes: Int64?

        /// The time until the next measurement is due.
        package fileprivate(set) var pause = Duration.zero
    }

    private struct Worker {
        let startedAt: Duration
        var part = 1.0

        /// The number of times that the part was halved because the worker stayed above its share.
        var penalty = 0

        /// The time since which the worker has been above its share, or far below it.
        var aboveSince: Duration?
        var belowSince: Duration?
    }

    /// The memory of a worker besides the data that can spill, and the least that it keeps of that data.
    private static let overheadBytes: Int64 = 24 << 20
    private static let dataBytesMinimum: Int64 = 8 << 20

    /// The least share and data of workers that were admitted while they were small, and have outgrown the node.
    private static let crowded: (shareBytes: Int64, dataBytes: Int64) = (8 << 20, 2 << 20)

    /// The memory that a new worker needs.
    package static let workerBytes: Int64 = 40 << 20

    /// The time that a worker has to start, and to spill after its share was lowered.
    private static let grace = Duration.seconds(2)
    private static let penaltyLimit = 3
    private static let penaltyDuration = Duration.seconds(30)

    /// The growth that the interval between measurements allows for, in bytes per millisecond.
    private static let growthRate: Int64 = 4 << 20
    private static let pauseMilliseconds: ClosedRange<Int64> = 50...2_000

    private let budgetBytes: Int64
    private let plannedBytes: Int64
    private var workers: [Int: Worker] = [:]
    private var warningAt = Duration.zero
    private static let warningInterval = Duration.seconds(600)

    /// Creates the division for workers that plan with `plannedBytes` each.
    package init(budgetBytes: Int64, plannedBytes: Int64) {
        (self.budgetBytes, self.plannedBytes) = (budgetBytes, plannedBytes)
    }

    /// Decides the shares, given all workers and the memory of the node's other processes.
    package mutating func step(_ samples: [Sample], otherBytes: Int64, now: Duration) -> Decision {
        // The margin is for the growth between two measurements.
        let room = self.budgetBytes / 8 * 7 - otherBytes
        let workers = samples.map { self.workers[$0.id] ?? Worker(startedAt: now) }
        let claims = zip(samples, workers).map { Self.claim($0, $1, now) }
        var decision = Decision()
        decision.shareBytes = Self.level(of: claims, room: room)
        self.workers = [:]
        for (sample, var worker) in zip(samples, workers) {
            if !sample.isFixed { self.update(&worker, sample, shareBytes: decision.shareBytes, now) }
            (self.workers[sample.id], decision.parts[sample.id]) = (worker, worker.part)
        }
        // A worker that is still small needs twice the least share once it spills.
        let grownBytes = 2 * Self.crowded.shareBytes
        let needed = claims.reduce(0) { $0 + max($1.heldBytes, grownBytes, min($1.startingBytes, Self.workerBytes)) }
        // A node without workers always accepts one, so that no job waits for ever.
        decision.spareWorkers = Int(max((room - needed) / Self.workerBytes, samples.isEmpty ? 1 : 0))
        let usedBytes = samples.reduce(otherBytes) { $0 + $1.usedBytes }
        if usedBytes > self.budgetBytes, now >= self.warningAt {
            (decision.excessiveBytes, self.warningAt) = (usedBytes, now + Self.warningInterval)
        }
        let free = room + otherBytes - usedBytes
        let range = Self.pauseMilliseconds
        let least = min(max(range.lowerBound, 4 * Int64(samples.count)), range.upperBound)
        decision.pause = .milliseconds(min(max(free / Self.growthRate, least), range.upperBound))
        return decision
    }

    private struct Claim {
        /// The memory that the worker does not give up.
        let heldBytes: Int64

        /// The memory that the worker may soon need, and the same without its growth.
        let wantedBytes: Int64
        let startingBytes: Int64
    }

    private static func claim(_ sample: Sample, _ worker: Worker, _ now: Duration) -> Claim {
        let isNew = now - worker.startedAt < self.grace
        let isStuck = worker.penalty > 0 && worker.aboveSince != nil
        // A hash table doubles in one step.
        let wanted = sample.isFixed ? sample.usedBytes : isNew ? .max : 2 * sample.usedBytes + self.dataBytesMinimum
        return Claim(
            heldBytes: sample.isFixed || isStuck ? sample.usedBytes : 0,
            wantedBytes: wanted,
            startingBytes: isNew ? self.workerBytes : sample.usedBytes
        )
    }

    /// Returns the highest share at which the claims fit.
    private static func level(of claims: [Claim], room: Int64) -> Int64 {
        var (lower, upper) = (self.crowded.shareBytes, room)
        while lower < upper {
            let middle = (lower + upper + 1) / 2
            let total = claims.reduce(0) { $0 + max($1.heldBytes, min($1.wantedBytes, middle)) }
            if total <= room { lower = middle } else { upper = middle - 1 }
        }
        return lower
    }

    private func update(_ worker: inout Worker, _ sample: Sample, shareBytes: Int64, _ now: Duration) {
        worker.aboveSince = sample.usedBytes > shareBytes ? worker.aboveSince ?? now : nil
        worker.belowSince = sample.usedBytes < shareBytes / 2 ? worker.belowSince ?? now : nil
        // A program with several streams, or a job from a larger node, has planned with more than the usual memory.
        if let since = worker.aboveSince, now - since >= Self.grace {
            let halvings: Int = Int.bitWidth - (sample.jobCount - 1).leadingZeroBitCount
            (worker.penalty, worker.aboveSince) = (min(worker.penalty + 1, Self.penaltyLimit + halvings), now)
        } else if let since = worker.belowSince, now - since >= Self.penaltyDuration {
            (worker.penalty, worker.belowSince) = (max(worker.penalty - 1, 0), now)
        }
        let least =
            shareBytes < Self.overheadBytes * Int64(sample.jobCount) ? Self.crowded.dataBytes : Self.dataBytesMinimum
        let dataBytes = max(((shareBytes - Self.overheadBytes) / 5 * 4) >> worker.penalty, least)
        let allowed = min(Double(dataBytes) / Double(self.plannedBytes), 1)
        // Every reduction makes the worker spill, so the part moves in large steps, and rises only by a wide margin.
        if allowed < worker.part {
            worker.part = allowed * 0.8
        } else if allowed == 1 || allowed > 2 * worker.part {
            worker.part = allowed == 1 ? 1 : allowed * 0.8
        }
    }
}
