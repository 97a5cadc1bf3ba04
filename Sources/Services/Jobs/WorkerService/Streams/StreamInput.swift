internal import ConnectorKit
internal import CoreTypes
internal import Engine

/// What a reading subtask reads: blocks of files, or messages of a stream.
///
/// Isolation: one worker thread.
protocol StreamInput: AnyObject {
    /// Takes splits on, which the stage gets to know.
    func add(_ splits: [AssignedSplit], to stage: inout StreamMapStage) throws(EngineError)

    /// The least of the largest times seen in its splits that aren't read to their end: how far behind it is; nil where there
    /// is no such split.
    func latest(_ clock: WatermarkTracker) -> Int64?

    /// Hands the next block to the stage.
    func poll(_ stage: inout StreamMapStage) throws(EngineError) -> InputPoll

    /// The stage is done with the block.
    func endBlock(_ stage: inout StreamMapStage)

    /// Bytes read since this was last asked.
    func takeBytes() -> Int64

    /// Looks for splits that have nothing to say.
    func findIdle(_ stage: inout StreamMapStage, now: Int64, idleAfter: Int64)

    /// Lets splits wait that are more than the limit ahead of the least time of all, and others go on.
    func align(_ stage: borrowing StreamMapStage, least: Int64, limit: Int64) throws(EngineError)

    /// How many splits wait so.
    var heldCount: Int { get }

    /// Records that are there and weren't read yet; nil where that isn't known.
    var lagRecords: Int64? { get }

    /// Those that are read to their end and have had nothing for a while.
    var silent: SilentSplits { get }

    /// How far each of its splits has come.
    var advances: SplitAdvances { get }

    /// How far its splits have come, which may be in the middle of the block that the stage has.
    func progress(_ stage: borrowing StreamMapStage) -> [SplitProgress]

    /// Tells those who watch the source how far a complete checkpoint has come.
    func publish(_ progress: [SplitProgress])

    /// What hinders reading at present, for people; nil: nothing.
    var warning: String? { get }

    func close()
}

extension StreamInput {
    var silent: SilentSplits { SilentSplits() }
}

enum InputPoll {
    /// The stage has a block.
    case block
    /// A split has come to its end, or something else was done at once: poll again.
    case progressed
    /// There is nothing now.
    case nothing
    /// Every split is read to its end.
    case finished
}

/// Reads the files of one subtask, always that whose time is furthest behind: their records meet in about the order of
/// their times, whatever lies in which file.
final class FileStreamInput: StreamInput {
    private final class FileSplit {
        let name: String
        let split: Split
        let number: Int
        /// Among those of its input.
        let place: Int
        /// The position of the next record to read.
        var position: Int64
        var reader: (any SourceReader)?
        var isFinished = false

        init(name: String, split: Split, number: Int, place: Int, position: Int64) {
            self.name = name
            self.split = split
            self.number = number
            self.place = place
            self.position = position
        }
    }

    private let source: any Source
    private let framing: Framing
    private let block: SourceBlock

    /// For the first record of each split: there may be many of them, and little is read of each before its turn comes.
    private let firstBlock = SourceBlock(capacity: 8 << 10)
    private var splits: [FileSplit] = []

    /// How far those have come that aren't finished; the one that was read last may be further.
    private var times = TournamentTree()
    private var last: FileSplit?
    private var current: FileSplit?
    private var bytes: Int64 = 0

    /// Those with a reader.
    private var open: [FileSplit] = []

    /// No file is read whose time is beyond this.
    private var timeLimit = WatermarkTracker.end
    private(set) var heldCount = 0

    /// Files that are open at once; beyond it the one that is furthest ahead is closed until its turn.
    private static let openLimit = 128

    init(source: any Source, framing: Framing, block: SourceBlock) {
        self.source = source
        self.framing = framing
        self.block = block
        self.block.acceptsOversizedLines = true
        self.firstBlock.acceptsOversizedLines = true
    }

    func add(_ assigned: [AssignedSplit], to stage: inout StreamMapStage) throws(EngineError) {
        for item in assigned {
            guard let split = item.split else { preconditionFailure("a source of files is given files") }
            var latest = item.latest
            let origin = SplitOrigin(sourceName: item.sourceName, place: self.source.place(of: split))
            if latest == WatermarkTracker.none { latest = try self.firstTime(of: split, origin, &stage) ?? latest }
            let number = stage.addSplit(named: split.resource, latest: latest, origin: origin)
            if !self.isCut(split) { stage.skipRecords(before: item.position, of: number) }
            let place = self.splits.count
            self.splits.append(
                FileSplit(name: item.name, split: split, number: number, place: place, position: item.position)
            )
            self.times.append(Self.turn(at: stage.clock.latest(of: number)))
        }
    }

    /// However far a split has come, it has a turn until it is finished.
    private static func turn(at time: Int64) -> Int64 { min(time, TournamentTree.absent - 1) }

    /// Whether reading can begin in the middle: lines of files that aren't compressed.
    private func isCut(_ split: Split) -> Bool {
        guard case .lines = self.framing else { return false }
        return split.end != nil
    }

    /// The time of the first record: until a split's turn comes it holds the watermark there.
    private func firstTime(
        of split: Split,
        _ origin: SplitOrigin,
        _ stage: inout StreamMapStage
    ) throws(EngineError) -> Int64? {
        do {
            let reader = try self.source.makeReader(for: split, framing: self.framing)
            defer { reader.close() }
            guard try reader.poll(into: self.firstBlock) == .block else { return nil }
            return stage.firstTime(of: self.firstBlock, split: split, origin: origin)
        } catch {
            throw .connector(error)
        }
    }

    func latest(_ clock: WatermarkTracker) -> Int64? {
        self.splits.lazy.filter { !$0.isFinished }.map { clock.latest(of: $0.number) }.min()
    }

    func poll(_ stage: inout StreamMapStage) throws(EngineError) -> InputPoll {
        if let last, !last.isFinished { self.times[last.place] = Self.turn(at: stage.clock.latest(of: last.number)) }
        guard let place = self.times.placeOfSmallest else { return .finished }
        let next = self.splits[place]
        self.last = next
        // The others are further ahead.
        guard stage.clock.latest(of: next.number) <= self.timeLimit else {
            self.heldCount = self.splits.count { !$0.isFinished }
            return .nothing
        }
        self.heldCount = 0
        do {
            let reader = try self.reader(of: next, &stage)
            self.block.consumedBytes = 0
            if try reader.poll(into: self.block) == .end {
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
        stage.begin(self.block, of: next.split, number: next.number)
        return .block
    }

    private func reader(
        of split: FileSplit,
        _ stage: inout StreamMapStage
    ) throws(ConnectorError) -> any SourceReader {
        if let reader = split.reader { return reader }
        let clock = stage.clock
        if self.open.count >= Self.openLimit {
            let ahead = self.open
                .filter { self.isCut($0.split) }
                .max { clock.latest(of: $0.number) < clock.latest(of: $1.number) }
            if let ahead { self.close(ahead) }
        }
        var place = split.split
        if self.isCut(place), split.position > place.start {
            if try (self.source as? JSONDocumentSource)?.layout(of: place) == .document {
                stage.skipRecords(before: split.position, of: split.number)
                return try self.makeReader(at: place, for: split)
            }
            place = Split(
                id: place.id,
                resource: place.resource,
                start: split.position,
                end: place.end,
                weightBytes: place.weightBytes
            )
        }
        return try self.makeReader(at: place, for: split)
    }

    private func makeReader(at place: Split, for split: FileSplit) throws(ConnectorError) -> any SourceReader {
        let reader = try self.source.makeReader(for: place, framing: self.framing)
        split.reader = reader
        self.open.append(split)
        return reader
    }

    private func close(_ split: FileSplit) {
        guard let reader = split.reader else { return }
        reader.close()
        split.reader = nil
        self.open.removeAll { $0 === split }
    }

    func endBlock(_ stage: inout StreamMapStage) {
        guard let current = self.current else { return }
        current.position = self.position(in: current, stage)
        self.current = nil
    }

    /// Where the record begins that is read next of the split whose block the stage has, or had last.
    private func position(in split: FileSplit, _ stage: borrowing StreamMapStage) -> Int64 {
        let position =
            switch self.framing {
            case .lines: stage.positionOfNextLine(of: split.number)
            case .stream, .whole: stage.positionBehindLastRecord(of: split.number)
            }
        // Where reading began again before the records that it goes on with, those are passed over first.
        return max(position, split.position)
    }

    func takeBytes() -> Int64 {
        defer { self.bytes = 0 }
        return self.bytes
    }

    func findIdle(_ stage: inout StreamMapStage, now: Int64, idleAfter: Int64) {}

    func align(_ stage: borrowing StreamMapStage, least: Int64, limit: Int64) throws(EngineError) {
        let least = min(least, stage.clock.leastActive ?? WatermarkTracker.end)
        self.timeLimit = least == WatermarkTracker.end ? least : least + min(limit, SliceGrid.timeLimit)
    }

    var lagRecords: Int64? { nil }

    /// Files answer at once, and a stream of them ends by itself.
    var advances: SplitAdvances {
        SplitAdvances(answeredCount: self.splits.count, caughtUpCount: self.splits.count)
    }

    func progress(_ stage: borrowing StreamMapStage) -> [SplitProgress] {
        self.splits.map { split in
            let isOpen = split === self.current
            return SplitProgress(
                name: split.name,
                position: isOpen ? self.position(in: split, stage) : split.position,
                latest: stage.clock.latest(of: split.number),
                isFinished: split.isFinished
            )
        }
    }

    func publish(_ progress: [SplitProgress]) {}

    var warning: String? { nil }

    func close() {
        for split in self.splits { self.close(split) }
    }
}

/// Reads the messages of one subtask's splits.
final class MessageStreamInput: StreamInput {
    private struct MessageSplit {
        /// What checkpoints call it, and what its source does.
        let name: String
        let localName: String
        /// The position of the next record to read, and the time of the one before it.
        var position: Int64
        var recordTime: Int64?
        /// When it last had something, or was behind its end.
        var activeAt: Int64?
    }

    private let reader: any StreamReader
    private let fileReader: (any FileStreamReader)?
    private let title: (String) -> String
    private let block = MessageBlock(capacity: MessageStreamInput.blockCapacity)
    private var splits: [MessageSplit] = []

    /// The numbers that the stage has for its splits.
    private var numbers: [Int] = []
    private var bytes: Int64 = 0
    private var aligner: SplitAligner?

    /// When all splits were looked at, and how many are in a millisecond on average: very many silent ones must cost little.
    private var lookedAt: Int64?
    private static let splitsPerMillisecond = 100

    /// Messages taken at a time.
    private static let blockCapacity = 4_096

    /// `title`: What people know a split by.
    init(reader: any StreamReader, title: @escaping (String) -> String = { $0 }) {
        self.reader = reader
        self.fileReader = reader as? any FileStreamReader
        self.title = title
    }

    func add(_ assigned: [AssignedSplit], to stage: inout StreamMapStage) throws(EngineError) {
        do {
            try self.reader.add(
                assigned.map { StreamSplit(name: $0.localName, position: $0.position, recordTime: $0.recordTime) }
            )
        } catch {
            throw .connector(error)
        }
        self.lookedAt = nil
        for item in assigned {
            let message = MessageOrigin(split: item.localName)
            let place = self.fileReader?.place(of: self.splits.count)
            let origin = SplitOrigin(sourceName: item.sourceName, message: message, place: place)
            let title = self.title(item.localName)
            let name = item.sourceName.isEmpty ? title : "\(item.sourceName):\(title)"
            self.numbers.append(stage.addSplit(named: name, latest: item.latest, origin: origin, isOfMessages: true))
            self.splits.append(
                MessageSplit(
                    name: item.name,
                    localName: item.localName,
                    position: item.position,
                    recordTime: item.recordTime
                )
            )
        }
    }

    func latest(_ clock: WatermarkTracker) -> Int64? {
        self.numbers.lazy.filter { !clock.isIdle($0) }.map { clock.latest(of: $0) }.min()
    }

    func poll(_ stage: inout StreamMapStage) throws(EngineError) -> InputPoll {
        self.block.removeAll()
        do {
            try self.reader.poll(into: self.block)
        } catch {
            throw .connector(error)
        }
        guard self.block.count > 0 else {
            guard self.reader.hasEnded else { return .nothing }
            for number in self.numbers { stage.finish(number) }
            return .finished
        }
        for index in 0..<self.block.count {
            let message = self.block[index]
            unsafe self.bytes += Int64((message.value?.count ?? 0) + (message.key?.count ?? 0))
        }
        stage.begin(self.block, of: self.reader, numbers: self.numbers)
        return .block
    }

    func endBlock(_ stage: inout StreamMapStage) {
        for index in 0..<self.block.count {
            let message = self.block[index]
            self.splits[message.split].position = message.position + 1
            self.splits[message.split].recordTime = message.timestamp
            self.splits[message.split].activeAt = nil
        }
        self.block.removeAll()
    }

    func takeBytes() -> Int64 {
        defer { self.bytes = 0 }
        return self.bytes
    }

    /// A split is idle that is at its end and was silent for a while.
    func findIdle(_ stage: inout StreamMapStage, now: Int64, idleAfter: Int64) {
        if let last = self.lookedAt, now - last < Int64(self.splits.count / Self.splitsPerMillisecond) { return }
        self.lookedAt = now
        var lag: Int64 = 0
        var silent = SilentSplits()
        var advances = SplitAdvances()
        defer { (self.lagRecords, self.silent, self.advances) = (lag, silent, advances) }
        for index in self.splits.indices {
            advances.add(self.reader.advance(of: index))
            let end = self.reader.endPosition(of: index)
            let behind = end.map { $0 - self.splits[index].position }
            lag += max(0, behind ?? 0)
            guard let behind, behind <= 0, let activeAt = self.splits[index].activeAt else {
                self.splits[index].activeAt = now
                continue
            }
            if now - activeAt >= idleAfter || self.fileReader?.isRetired(index) == true {
                stage.setIdle(self.numbers[index])
            }
            silent.add(silentFor: now - activeAt)
        }
    }

    private(set) var lagRecords: Int64?
    private(set) var silent = SilentSplits()

    private(set) var advances = SplitAdvances()

    func align(_ stage: borrowing StreamMapStage, least: Int64, limit: Int64) throws(EngineError) {
        var aligner = self.aligner ?? SplitAligner(limit: limit)
        for change in aligner.update(stage.clock, least: least) {
            // Of a union other inputs have the other splits.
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

    func progress(_ stage: borrowing StreamMapStage) -> [SplitProgress] {
        var splits = self.splits
        for index in 0..<min(stage.processedMessageCount, self.block.count) {
            let message = self.block[index]
            splits[message.split].position = message.position + 1
            splits[message.split].recordTime = message.timestamp
        }
        return splits.enumerated().map { index, split in
            let localName = self.fileReader?.checkpointName(of: index, at: split.position)
            return SplitProgress(
                name: localName.map { split.name.dropLast(split.localName.count) + $0 } ?? split.name,
                position: split.position,
                latest: stage.clock.latest(of: self.numbers[index]),
                isFinished: false,
                recordTime: split.recordTime
            )
        }
    }

    func publish(_ progress: [SplitProgress]) {
        // Its own splits alone: of a union it is given those of all sources.
        let positions = Dictionary(uniqueKeysWithValues: progress.map { ($0.name, $0.position) })
        self.reader.publish(
            self.splits.compactMap { split in
                positions[split.name].map { StreamSplit(name: split.localName, position: $0) }
            }
        )
    }

    var warning: String? { self.reader.warning }

    func close() { self.reader.close() }
}
