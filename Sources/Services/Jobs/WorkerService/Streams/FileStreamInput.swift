internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobsCore
internal import ObjectStorage

/// The file input of one subtask.
///
/// It always reads the file that is furthest behind in event time, so records arrive roughly in timestamp order however
/// they are distributed over the files.
final class FileStreamInput: StreamInput {
    private final class FileSplit {
        let name: String
        let split: Split
        let number: Int
        /// The index of the split in `splits`.
        let place: Int
        /// The position of the next record to read.
        var position: Int64
        var reader: (any SourceReader)?
        var isFinished = false
        var wasOpened = false

        init(name: String, split: Split, number: Int, place: Int, position: Int64) {
            self.name = name
            self.split = split
            self.number = number
            self.place = place
            self.position = position
        }
    }

    /// The result of polling a split.
    private struct Read {
        let reader: any SourceReader
        let poll: SourcePoll

        /// Whether the split was opened at its start, although reading resumes at a later position.
        let isRewound: Bool
    }

    private let source: any Source
    private let framing: Framing
    /// Whether files are read in the order in which they were added, regardless of their event times.
    private let isOrdered: Bool
    private let block: SourceBlock

    /// The buffer for reading each split's first record, kept small because there may be many splits to probe.
    private let firstBlock = SourceBlock(capacity: 8 << 10)
    private var splits: [FileSplit] = []

    /// The event times of the unfinished splits; the entry for the most recently read split may be stale.
    private var times = TournamentTree()
    private var last: FileSplit?
    private var current: FileSplit?
    private var bytes: Int64 = 0
    /// The index of the source among those of the stream.
    private var part: Int = 0

    /// The splits that have an open reader.
    private var open: [FileSplit] = []

    /// The event time beyond which a file is paused for watermark alignment.
    private var timeLimit = WatermarkTracker.end
    private(set) var heldCount = 0

    /// The number of leading splits whose initial event time is the earliest in their first block, so that no record of
    /// that block is late.
    var scannedCount = 0

    /// The splits that the stage does not know yet.
    private var unadded: ArraySlice<AssignedSplit> = []

    /// The thread that reads remote splits, and the split that it is reading.
    private var reads: BackgroundReads<Read>?
    private var fetched: FileSplit?

    /// The small remote splits in the order in which they will first be opened.
    private var upcoming: ArraySlice<FileSplit> = []

    /// The size up to which a split is fetched whole; larger ones may be read in turns, so they share the budget.
    private static let smallSplitBytes: Int64 = 1 << 20

    var isAdding: Bool { !self.unadded.isEmpty }
    var isFinished: Bool { self.times.indexOfSmallest == nil && !self.isAdding }

    /// The limit on open files, which is enforced by temporarily closing the file that is furthest ahead in event time.
    private static let openLimit = 128

    init(
        source: any Source,
        framing: Framing,
        block: SourceBlock,
        isOrdered: Bool = false,
        wake: @escaping @Sendable () -> Void = {}
    ) {
        self.reads = BackgroundReads(ReadAhead.current ?? ReadAhead(), wake: wake)
        self.isOrdered = isOrdered
        self.source = source
        self.framing = framing
        self.block = block
        self.block.acceptsOversizedLines = true
        self.firstBlock.acceptsOversizedLines = true
    }

    func add(_ assigned: [AssignedSplit], to stage: any SourceStage) throws(EngineError) {
        for item in assigned where item.position > 0 {
            guard let split = item.split, let mark = item.recordTime, mark != split.versionMark else { continue }
            let message =
                "cannot resume reading '\(split.resource)': the object has changed since the checkpoint; restore it, "
                + "select a table's earlier snapshot with as_of, or start again with another --state"
            throw .connector(ConnectorError(.user, retry: .never, message))
        }
        self.unadded += assigned
        try self.resumeAdding(to: stage)
    }

    func resumeAdding(to stage: any SourceStage) throws(EngineError) {
        guard self.isAdding else { return }
        while let item = self.unadded.first {
            guard let split = item.split else { preconditionFailure("a file source must be assigned file splits") }
            var latest = item.latest
            var origin = SplitOrigin(sourceName: item.sourceName, place: self.source.place(of: split))
            origin.rank = MergePosition.rank(ofSplit: Int(split.id.rawValue), part: item.part)
            self.part = item.part
            if latest == WatermarkTracker.none {
                guard let first = try self.firstTime(of: split, origin, stage) else { return }
                latest = first
            }
            self.unadded.removeFirst()
            let number = stage.addSplit(named: split.resource, latest: latest, origin: origin, isOfMessages: false)
            if !self.isCut(split) { stage.skipRecords(before: item.position, of: number) }
            let place = self.splits.count
            self.splits.append(
                FileSplit(name: item.name, split: split, number: number, place: place, position: item.position)
            )
            self.times.append(self.turn(at: stage.clock.latest(of: number)))
        }
        let small = self.splits.filter { $0.split.version != nil && $0.split.weightBytes <= Self.smallSplitBytes }
        self.upcoming = ArraySlice(small.sorted { self.times[$0.place] < self.times[$1.place] })
    }

    /// Clamps an event time so that the tournament tree never mistakes an unfinished split for an empty slot.
    private func turn(at time: Int64) -> Int64 { self.isOrdered ? 0 : min(time, TournamentTree.absent - 1) }

    /// Returns whether reading can start in the middle of the split, which is true for uncompressed, line-oriented
    /// files.
    private func isCut(_ split: Split) -> Bool {
        guard case .lines = self.framing else { return false }
        return split.end != nil
    }

    /// Returns the timestamp of the split's first record, which caps the watermark until the split is read.
    ///
    /// The result is nil while that record is being fetched.
    private func firstTime(
        of split: Split,
        _ origin: SplitOrigin,
        _ stage: any SourceStage
    ) throws(EngineError) -> Int64? {
        do throws(ConnectorError) {
            let isScanned = split.id.rawValue < self.scannedCount
            let block = isScanned ? self.block : self.firstBlock
            let expected = { self.unadded.prefix(ReadAhead.splitLimit).compactMap(\.split) }
            guard
                let read = try self.perform(
                    self.opening(split, at: 0, into: block),
                    on: split,
                    isSampling: true,
                    expected
                )
            else { return nil }
            defer { read.reader.close() }
            guard read.poll == .block else { return WatermarkTracker.none }
            return stage.firstTime(of: block, split: split, origin: origin, isEarliest: isScanned)
                ?? WatermarkTracker.none
        } catch {
            throw .connector(error)
        }
    }

    func latest(_ clock: WatermarkTracker) -> Int64? {
        self.splits.lazy.filter { !$0.isFinished }.map { clock.latest(of: $0.number) }.min()
    }

    private func updateTimes(_ clock: WatermarkTracker) {
        if let last, !last.isFinished { self.times[last.place] = self.turn(at: clock.latest(of: last.number)) }
    }

    func storedFrontier(_ clock: WatermarkTracker) -> MergePosition {
        self.updateTimes(clock)
        guard let split = self.times.indexOfSmallest.map({ self.splits[$0] }) else { return .last }
        let rank: UInt32 = MergePosition.rank(ofSplit: Int(split.split.id.rawValue), part: self.part)
        return MergePosition(time: clock.latest(of: split.number), rank: rank)
    }

    func poll(_ stage: any SourceStage) throws(EngineError) -> InputPoll {
        self.updateTimes(stage.clock)
        guard let place = self.fetched?.place ?? self.times.indexOfSmallest else { return .finished }
        let next = self.splits[place]
        self.last = next
        // All other splits are even further ahead in event time.
        guard self.isOrdered || stage.clock.latest(of: next.number) <= self.timeLimit else {
            self.heldCount = self.splits.count { !$0.isFinished }
            return .nothing
        }
        self.heldCount = 0
        do {
            guard let poll = try self.read(next, stage) else { return .fetching }
            if poll == .end {
                self.bytes += self.block.consumedBytes
                self.close(next)
                next.isFinished = true
                self.times[place] = TournamentTree.absent
                try stage.endSplit(next.number)
                return .progressed
            }
        } catch let error as ConnectorError {
            throw .connector(error)
        } catch let error as EngineError {
            throw error
        } catch {
            throw .corrupt("\(error)")
        }
        self.bytes += self.block.consumedBytes
        self.current = next
        try stage.begin(self.block, of: next.split, number: next.number)
        return .block
    }

    /// Polls a split, or returns nil while its block is being fetched.
    private func read(_ split: FileSplit, _ stage: any SourceStage) throws(ConnectorError) -> SourcePoll? {
        if split.reader == nil, self.fetched == nil {
            let clock = stage.clock
            if self.open.count >= Self.openLimit {
                let ahead = self.open
                    .filter { self.isCut($0.split) }
                    .max { clock.latest(of: $0.number) < clock.latest(of: $1.number) }
                if let ahead {
                    self.close(ahead)
                    stage.releaseSplit(ahead.number)
                }
            }
            self.open.append(split)
            split.wasOpened = true
            self.upcoming = self.upcoming.drop(while: \.wasOpened)
        }
        let reader = split.reader.take()
        let body = self.opening(split.split, at: split.position, into: self.block, unless: reader)
        let read = try self.perform(body, on: split.split, isSampling: split.split.weightBytes > Self.smallSplitBytes) {
            reader == nil ? [split.split] + self.upcoming.prefix(ReadAhead.splitLimit).map(\.split) : []
        }
        (split.reader, self.fetched) = (read?.reader, read == nil ? split : nil)
        if read?.isRewound == true { stage.skipRecords(before: split.position, of: split.number) }
        return read?.poll
    }

    /// Returns a function that opens a split unless it has a reader, and polls it; the function may run on any thread.
    private func opening(
        _ split: Split,
        at position: Int64,
        into block: SourceBlock,
        unless open: (any SourceReader)? = nil
    ) -> () throws(ConnectorError) -> Read {
        let resumes = open == nil && self.isCut(split) && position > split.start
        return { [source = self.source, framing = self.framing] () throws(ConnectorError) in
            var (place, isRewound) = (split, false)
            if !resumes { place.resumedPosition = position }
            if resumes { isRewound = try source.capabilities.isDocument?(split) ?? false }
            if resumes, !isRewound {
                place = Split(
                    id: split.id,
                    resource: split.resource,
                    start: position,
                    end: split.end,
                    weightBytes: split.weightBytes
                ).with(version: split.version)
            }
            let reader = if let open { open } else { try source.makeReader(for: place, framing: framing) }
            block.consumedBytes = 0
            do throws(ConnectorError) {
                return Read(reader: reader, poll: try reader.poll(into: block), isRewound: isRewound)
            } catch {
                reader.close()
                throw error
            }
        }
    }

    /// Reads a local split directly, and a remote one in the background, returning nil until that read has ended.
    private func perform(
        _ read: @escaping () throws(ConnectorError) -> Read,
        on split: Split,
        isSampling: Bool,
        _ expected: () -> [Split]
    ) throws(ConnectorError) -> Read? {
        guard split.version != nil, let reads = self.reads else { return try read() }
        guard !reads.isBusy else { return try reads.take() }
        try reads.start { [splits = expected(), openCount = self.open.count] readAhead throws(ConnectorError) in
            (readAhead.isSampling, readAhead.openCount) = (isSampling, openCount)
            if !splits.isEmpty { readAhead.expect(splits) }
            return try read()
        }
        return nil
    }

    private func close(_ split: FileSplit) {
        guard let reader = split.reader else { return }
        reader.close()
        split.reader = nil
        self.open.removeAll { $0 === split }
    }

    func endBlock(_ stage: any SourceStage) {
        guard let current = self.current else { return }
        current.position = self.position(in: current, stage)
        self.current = nil
    }

    /// Returns the position of the next record in the split that supplied the stage's current or most recent block.
    private func position(in split: FileSplit, _ stage: any SourceStage) -> Int64 {
        let position =
            switch self.framing {
            case .lines: stage.positionOfNextLine(of: split.number)
            case .stream, .whole: stage.positionAfterLastRecord(of: split.number)
            }
        // If reading restarted before the resume position, the records up to that position are still being skipped.
        return max(position, split.position)
    }

    func takeBytes() -> Int64 {
        defer { self.bytes = 0 }
        return self.bytes
    }

    func findIdle(_ stage: any SourceStage, now: Int64, idleAfter: Int64) {}

    func align(_ stage: any SourceStage, least: Int64, limit: Int64) throws(EngineError) {
        let least = min(least, stage.clock.leastActive ?? WatermarkTracker.end)
        self.timeLimit = least == WatermarkTracker.end ? least : least + min(limit, SliceGrid.timeLimit)
    }

    var lagRecords: Int64? { nil }

    func coveredTime(now: Int64) -> Int64? { self.isFinished ? now : nil }

    /// The read progress of the splits.
    ///
    /// A split is caught up unless it is being fetched, because a file stream is bounded.
    var advances: SplitAdvances {
        SplitAdvances(replyCount: self.splits.count, caughtUpCount: self.splits.count - (self.fetched == nil ? 0 : 1))
    }

    func progress(_ stage: any SourceStage) -> [SplitProgress] {
        let waiting = self.unadded.map {
            SplitProgress(
                name: $0.name,
                position: $0.position,
                latest: $0.latest,
                isFinished: false,
                recordTime: $0.recordTime
            )
        }
        return waiting
            + self.splits.map { split in
                let isOpen = split === self.current
                return SplitProgress(
                    name: split.name,
                    position: isOpen ? self.position(in: split, stage) : split.position,
                    latest: stage.clock.latest(of: split.number),
                    isFinished: split.isFinished,
                    recordTime: split.isFinished ? split.split.finishedMark : split.split.versionMark
                )
            }
    }

    func publish(_ progress: [SplitProgress]) {}

    var warning: String? { nil }

    func close() {
        for split in self.splits { self.close(split) }
        self.reads = nil
    }
}
