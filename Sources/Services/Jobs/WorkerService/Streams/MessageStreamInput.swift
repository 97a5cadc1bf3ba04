internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobsCore
internal import Platform
internal import SimulationSwitch

/// The input of a subtask that reads the splits of a message stream.
final class MessageStreamInput: StreamInput {
    private struct MessageSplit {
        /// The split's name in checkpoints; `localName` is its name within its source.
        let name: String
        let localName: String
        /// The position of the next record to read, and the timestamp of the record before it.
        var position: Int64
        var recordTime: Int64?
        /// The number of positions, starting at `position`, that hold no record.
        var gap: Int64

        /// The last name that a file reader gave the split, without and with the name of its source.
        var checkpointName = (local: "", whole: "")
        var isForgotten = false

        /// Whether the split has unread records from before the run, and the position at which they end.
        var isStored = false
        var storedEnd: Int64?
    }

    private let reader: any StreamReader
    private let fileReader: (any FileStreamReader)?
    private let remoteReader: (any RemoteStreamReader)?
    private let transactionalReader: (any TransactionalReader)?
    private let coverage: ReadCoverage
    private var idleness = IdleDetector()
    private let title: (String) -> String
    private let block = MessageBlock(capacity: MessageStreamInput.blockCapacity)
    private var splits: [MessageSplit] = []

    /// The number that the stage assigned to each split.
    private var numbers: [Int] = []

    /// The numbers of removed splits, which stay idle in the stage until new splits take them.
    private var vacantNumbers: [Int] = []
    private var forgottenCount = 0
    private var removedCount = 0
    private var bytes: Int64 = 0
    private var aligner: SplitAligner?
    private var coveredAt: Int64?

    /// The splits that were not known to be at their ends in the last scan.
    private var unreadSplits: [Int] = []

    /// Those of ``unreadSplits`` that are not merely unreachable.
    private var laggingSplits: [Int] = []

    /// The monotonic time at which the other splits were at their ends, and until which a new backlog may reach them.
    private var confirmedAt: Int64 = SystemMonotonicClock().milliseconds
    private var settlesAt: Int64 = .min

    /// The silence and the delay after which a record starts a backlog, and the time until all splits show theirs.
    private static let backlogMilliseconds: Int64 = 1_000
    private static let settlingMilliseconds: Int64 = 500
    private(set) var awaitsPartition = false
    private(set) var hasTransactions = false

    /// The ends that a log had at some time, which a reader passes even if it never reaches the current ends.
    private var target: (time: Int64, ends: [Int64])?

    /// The time of the last scan for idle splits.
    ///
    /// Scanning is rate-limited to an average of `splitsPerMillisecond` splits per millisecond, which keeps the cost
    /// low if there are many inactive splits. The rate is lower once all splits have been read.
    private var lastScanAt: Int64?
    private static let splitsPerMillisecond: (reading: Int, read: Int) = (100, 25)

    /// The rank of all splits, and the number of leading ones whose stored records have been read.
    private var rank: UInt32 = 0
    private var mergedCount = 0

    /// The monotonic time of the first frontier, after which new splits are live.
    private var mergesSince: Int64?

    /// How long other records wait for a split whose end is unknown.
    private static let unknownEndMilliseconds: Int64 = 10_000

    /// The maximum number of messages per poll.
    private static let blockCapacity = 4_096

    /// Creates an input that uses `title` to obtain the display name of a split.
    ///
    /// `mergeBytes` is the memory for reading a backlog in order, or nil if the order does not matter.
    init(reader: any StreamReader, mergeBytes: Int? = nil, title: @escaping (String) -> String = { $0 }) {
        self.reader = reader
        let capabilities = reader.capabilities
        (self.fileReader, self.remoteReader) = (capabilities.files, capabilities.remote)
        (self.transactionalReader, self.coverage) = (capabilities.transactions, capabilities.coverage)
        self.title = title
        self.idleness.detectsSuspension = !FixedEnvironment.isOn
        if let mergeBytes { self.remoteReader?.mergeByTime(memoryBytes: mergeBytes) }
    }

    func add(_ assigned: [AssignedSplit], to stage: any SourceStage) throws(EngineError) {
        do {
            try self.reader.add(
                assigned.map {
                    StreamSplit(name: $0.localName, position: $0.position, recordTime: $0.recordTime, gap: $0.gap)
                }
            )
        } catch {
            throw .connector(error)
        }
        self.lastScanAt = nil
        if !assigned.isEmpty { self.target = nil }
        for item in assigned {
            let message = MessageOrigin(split: item.localName)
            let place = self.fileReader?.place(of: self.splits.count)
            var origin = SplitOrigin(sourceName: item.sourceName, message: message, place: place)
            self.rank = MergePosition.rank(ofSplit: 0, part: item.part)
            origin.rank = self.rank
            let title = self.title(item.localName)
            let name = item.sourceName.isEmpty ? title : "\(item.sourceName):\(title)"
            if let number = self.vacantNumbers.popLast() {
                stage.replaceSplit(number, named: name, latest: item.latest, origin: origin)
                self.numbers.append(number)
            } else {
                self.numbers.append(
                    stage.addSplit(named: name, latest: item.latest, origin: origin, isOfMessages: true)
                )
            }
            self.laggingSplits.append(self.splits.count)
            self.unreadSplits.append(self.splits.count)
            self.splits.append(
                MessageSplit(
                    name: item.name,
                    localName: item.localName,
                    position: item.position,
                    recordTime: item.recordTime,
                    gap: item.gap,
                    isStored: self.mergesSince == nil && self.transactionalReader == nil
                )
            )
            self.idleness.addSplit()
        }
    }

    func forget(_ names: Set<String>) {
        for index in self.splits.indices
        where names.contains(self.splits[index].name) && !self.splits[index].isForgotten {
            self.splits[index].isForgotten = true
            self.forgottenCount += 1
        }
    }

    var vacantCount: Int { self.vacantNumbers.count }

    private func removeForgotten(_ clock: WatermarkTracker) {
        guard self.forgottenCount > 0, self.block.count == 0, let reader = self.fileReader else { return }
        let removed = self.splits.indices.filter {
            self.splits[$0].isForgotten && reader.isRetired($0) && clock.isIdle(self.numbers[$0])
        }
        guard !removed.isEmpty else { return }
        reader.remove(removed)
        self.vacantNumbers += removed.map { self.numbers[$0] }
        let kept = Set(self.splits.indices).subtracting(removed).sorted()
        (self.splits, self.numbers, self.target) = (kept.map { self.splits[$0] }, kept.map { self.numbers[$0] }, nil)
        self.idleness.keepSplits(kept)
        (self.forgottenCount, self.mergedCount) = (self.forgottenCount - removed.count, 0)
        self.removedCount += removed.count
    }

    func latest(_ clock: WatermarkTracker) -> Int64? {
        self.numbers.lazy.filter { !clock.isIdle($0) }.map { clock.latest(of: $0) }.min()
    }

    /// Returns the highest event time of any split.
    func newest(_ clock: WatermarkTracker) -> Int64 {
        self.numbers.reduce(WatermarkTracker.none) { max($0, clock.latest(of: $1)) }
    }

    func unreadTime(_ clock: WatermarkTracker) -> Int64? { self.leastTime(of: self.unreadSplits, clock) }

    private func leastTime(of splits: [Int], _ clock: WatermarkTracker) -> Int64? {
        let times = splits.lazy.map { index -> Int64 in
            let latest = clock.latest(of: self.numbers[index])
            // A table without a watermark has only the timestamps of its messages.
            return latest == WatermarkTracker.none ? self.splits[index].recordTime ?? latest : latest
        }
        return times.min()
    }

    func frontier(_ clock: WatermarkTracker, isFinal: Bool) -> InputFrontier {
        guard !self.splits.isEmpty, !self.reader.hasEnded else { return InputFrontier() }
        let now = SystemMonotonicClock().milliseconds
        return InputFrontier(
            unreadTime: now < self.settlesAt && !isFinal ? .min : self.leastTime(of: self.laggingSplits, clock) ?? .max,
            age: self.laggingSplits.count < self.splits.count ? max(now - self.confirmedAt, 0) : 0
        )
    }

    func storedFrontier(_ clock: WatermarkTracker) -> MergePosition {
        let now: Int64 = SystemMonotonicClock().milliseconds
        let waits: Bool = now - (self.mergesSince ?? now) < Self.unknownEndMilliseconds
        self.mergesSince = self.mergesSince ?? now
        var least: MergePosition = .last
        for index in self.splits.indices.dropFirst(self.mergedCount) where least.time > .min && !self.reader.hasEnded {
            if self.splits[index].isStored {
                let known: [Int64] = [self.reader.endPosition(of: index), self.splits[index].storedEnd].compactMap(
                    \.self
                )
                self.splits[index].storedEnd = known.min()
                self.splits[index].isStored = known.min().map { self.splits[index].position < $0 } ?? waits
            }
            if self.splits[index].isStored {
                least = min(least, MergePosition(time: clock.latest(of: self.numbers[index]), rank: self.rank))
            } else if index == self.mergedCount {
                self.mergedCount += 1
            }
        }
        return least
    }

    /// Whether another system confirms the ends of the splits, which are otherwise as recent as the last poll.
    private var isLog: Bool { self.remoteReader != nil && self.fileReader == nil }

    func poll(_ stage: any SourceStage) throws(EngineError) -> InputPoll {
        self.block.removeAll()
        do {
            try self.reader.poll(into: self.block)
        } catch {
            throw .connector(error)
        }
        self.idleness.notePoll()
        if !self.isLog { self.confirmedAt = SystemMonotonicClock().milliseconds }
        guard self.block.count > 0 else {
            guard self.reader.hasEnded else { return .nothing }
            for number in self.numbers { stage.clock.finish(number) }
            return .finished
        }
        for index in 0..<self.block.count {
            let message = self.block[index]
            unsafe self.bytes += Int64((message.value?.count ?? 0) + (message.key?.count ?? 0))
        }
        if self.idleness.quietMilliseconds >= Self.backlogMilliseconds, let time = self.block[0].timestamp,
            time < SystemWallClock().millisecondsSince1970 - Self.backlogMilliseconds
        {
            self.settlesAt = SystemMonotonicClock().milliseconds + Self.settlingMilliseconds
        }
        // After a pause of the process, these records can arrive before the next tick has noticed a new partition.
        self.awaitsPartition = self.remoteReader?.checkForNewSplits() ?? false
        if self.awaitsPartition { stage.clock.expectsSplit = true }
        try stage.begin(self.block, of: self.reader, numbers: self.numbers)
        return .block
    }

    func endBlock(_ stage: any SourceStage) {
        for index in 0..<self.block.count {
            let message = self.block[index]
            self.splits[message.split].position = message.position + 1
            self.splits[message.split].recordTime = message.timestamp
            self.splits[message.split].gap = 0
            self.idleness.noteRecord(in: message.split)
        }
        self.block.removeAll()
    }

    func takeBytes() -> Int64 {
        defer { self.bytes = 0 }
        return self.bytes
    }

    func findIdle(_ stage: any SourceStage, now: Int64, idleAfter: Int64) {
        self.idleness.tick(now)
        let rate = self.unreadSplits.isEmpty ? Self.splitsPerMillisecond.read : Self.splitsPerMillisecond.reading
        if let last = self.lastScanAt, now - last < Int64(self.splits.count / rate) { return }
        self.lastScanAt = now
        self.removeForgotten(stage.clock)
        self.awaitsPartition = self.remoteReader?.checkForNewSplits() ?? false
        let askedAt = SystemMonotonicClock().milliseconds
        let age: Int64? = self.remoteReader.map { $0.confirmEnds() } ?? 0
        self.idleness.confirm(age: age)
        if self.isLog, !self.awaitsPartition, let age { self.confirmedAt = askedAt - age }
        self.unreadSplits.removeAll(keepingCapacity: true)
        self.laggingSplits.removeAll(keepingCapacity: true)
        self.updateGaps()
        var lag: Int64 = 0
        var silent = SilentSplits()
        var advances = SplitAdvances(replyCount: self.removedCount, caughtUpCount: self.removedCount)
        defer {
            // The positions of files are bytes, so the number of their unread records is unknown.
            self.lagRecords = self.fileReader == nil || self.laggingSplits.isEmpty ? lag : nil
            (self.silent, self.advances) = (silent, advances)
        }
        for index in self.splits.indices {
            advances.add(self.reader.advance(of: index))
            let end = self.reader.endPosition(of: index)
            let behind = end.map { $0 - self.splits[index].position }
            lag += max(0, behind ?? 0)
            if behind ?? 1 > 0 { self.laggingSplits.append(index) }
            if behind ?? 1 > 0 || age == nil && self.splits[index].position > 0 { self.unreadSplits.append(index) }
            if self.splits[index].gap > 0 { self.hasTransactions = true }
            let silence = self.idleness.silence(of: index, isAtEnd: behind.map { $0 <= 0 } ?? false)
            if silence >= idleAfter || behind == 0 && self.fileReader?.isRetired(index) == true {
                stage.clock.setIdle(self.numbers[index])
            } else {
                stage.clock.setActive(self.numbers[index])
            }
            silent.add(silentFor: silence)
        }
    }

    /// Copies the reader's gaps, unless they follow messages that the stage has not processed yet.
    private func updateGaps() {
        // The position of a transactional source also advances with the transactions of other tables.
        if let reader = self.transactionalReader, !self.splits.isEmpty {
            self.splits[0].position = reader.position
            self.splits[0].recordTime = reader.historyMark
        }
        guard let reader = self.remoteReader, self.block.count == 0 else { return }
        for index in self.splits.indices { self.splits[index].gap = reader.gap(of: index) }
    }

    func coveredTime(now: Int64) -> Int64? {
        self.coveredAt = self.findCoveredTime(now) ?? self.coveredAt
        return self.coveredAt
    }

    private func findCoveredTime(_ now: Int64) -> Int64? {
        if self.reader.hasEnded || (self.splits.isEmpty && !self.coverage.awaitsSplits) { return now }
        guard let age = self.coverage.age() else { return nil }
        // The additional millisecond allows for the rounding of an age.
        let time = now - age - 1
        guard self.coverage.knowledge != .polled else { return time }
        self.updateGaps()
        let ends = self.splits.indices.compactMap { index in
            self.reader.endPosition(of: index).map { $0 + self.splits[index].gap }
        }
        guard ends.count == self.splits.count else { return nil }
        let hasReached = { (ends: [Int64]) in zip(self.splits, ends).allSatisfy { $0.position + $0.gap >= $1 } }
        if hasReached(ends) {
            self.target = nil
            return time
        }
        guard self.coverage.knowledge == .exactEnds, hasReached(self.target?.ends ?? []) else { return nil }
        return exchange(&self.target, with: (time, ends))?.time
    }

    var expectsSplit: Bool { self.fileReader?.expectsSplit ?? false }

    var quietMilliseconds: Int64 { self.splits.isEmpty ? .max : self.idleness.quietMilliseconds }

    private(set) var lagRecords: Int64?
    private(set) var silent = SilentSplits()

    private(set) var advances = SplitAdvances()

    func align(_ stage: any SourceStage, least: Int64, limit: Int64) throws(EngineError) {
        var aligner = self.aligner ?? SplitAligner(limit: limit)
        for change in aligner.update(stage.clock, least: least) {
            // In a union, the split may belong to another input.
            guard let split = self.numbers.firstIndex(of: change.split) else { continue }
            do {
                try self.reader.setPaused(split, change.waits)
            } catch {
                throw .connector(error)
            }
        }
        self.aligner = aligner
    }

    var heldCount: Int { self.aligner?.waitingSplits.count { self.numbers.contains($0) } ?? 0 }

    func progress(_ stage: any SourceStage) -> [SplitProgress] {
        self.updateGaps()
        self.transactionalReader?.noteCheckpoint()
        var splits = self.splits
        for index in 0..<min(stage.processedMessageCount, self.block.count) {
            let message = self.block[index]
            splits[message.split].position = message.position + 1
            splits[message.split].recordTime = message.timestamp
            splits[message.split].gap = 0
        }
        return splits.enumerated().compactMap { index, split in
            guard !split.isForgotten else { return nil }
            return SplitProgress(
                name: self.checkpointName(of: index, at: split.position),
                position: split.position,
                latest: stage.clock.latest(of: self.numbers[index]),
                isFinished: false,
                recordTime: split.recordTime,
                gap: split.gap
            )
        }
    }

    private func checkpointName(of index: Int, at position: Int64) -> String {
        guard var local = self.fileReader?.checkpointName(of: index, at: position) else {
            return self.splits[index].name
        }
        // A node of 0.6.0 would not recognise a followed object with the fingerprint that follows its name.
        if ReleasedStreams.areRequired, self.remoteReader != nil { local = String(local.prefix { $0 != " " }) }
        if local != self.splits[index].checkpointName.local {
            let prefix = self.splits[index].name.utf8.dropLast(self.splits[index].localName.utf8.count)
            self.splits[index].checkpointName = (
                local, prefix.isEmpty ? local : String(decoding: prefix, as: UTF8.self) + local
            )
        }
        return self.splits[index].checkpointName.whole
    }

    func publish(_ progress: [SplitProgress]) {
        guard self.fileReader == nil else { return }
        // In a union, `progress` covers all sources, so select the splits of this input.
        let positions = Dictionary(uniqueKeysWithValues: progress.map { ($0.name, $0.position + $0.gap) })
        self.reader.publish(
            self.splits.compactMap { split in
                positions[split.name].map { StreamSplit(name: split.localName, position: $0) }
            }
        )
    }

    var isInTransaction: Bool { self.transactionalReader.map { self.block.count > 0 || !$0.allowsBarrier } ?? false }

    var isInSnapshot: Bool { !self.splits.isEmpty && self.transactionalReader?.position == 0 }

    func release(before positions: [String: Int64]) {
        guard let position = self.splits.first.flatMap({ positions[$0.name] }) else { return }
        self.transactionalReader?.release(before: position)
    }

    var warning: String? { self.reader.warning }

    func finishLines() throws(EngineError) -> Bool {
        do { return try self.fileReader?.finishLines() ?? false } catch { throw .connector(error) }
    }

    func close() { self.reader.close() }
}
