internal import ConnectorKit
internal import CoreTypes
internal import ObjectStorage
internal import Platform

/// A reader of followed objects, which reads them one at a time in the order of their discovery.
final class FollowedObjectReader: FileStreamReader, RemoteStreamReader {
    private struct Progress {
        let bookmark: ObjectBookmark

        /// The split's names before and after its last record.
        let names: (open: String, done: String)

        /// The offset or the row number of the last delivered record plus one.
        var position: Int64
        var finishedAt: Duration?
        var isPaused = false
    }

    /// An open object, and its header if reading starts after that line.
    private struct Content {
        let reader: any SourceReader
        var header: [UInt8]?
    }

    private static let blockBytes = 256 << 10

    private let source: FollowedObjects
    private let cutter: RecordCutter
    private let shapes = RecordedShapes()
    private var reads: BackgroundReads<Content>?
    private let bytes = SourceBlock(capacity: FollowedObjectReader.blockBytes)
    private var splits: [Progress] = []

    /// The reads of typed objects, and the last result, whose memory the last block refers to.
    private var decodings: BackgroundReads<any DecodedFile>?
    private var rows: (any DecodedFile)?

    /// The unfinished splits in reading order.
    private var queue: ArraySlice<Int> = []
    private var current: (index: Int, reader: (any SourceReader)?)?

    /// The part of `bytes` that the cutter has not received.
    private var unread = 0..<0
    private var isAtEnd = false
    private var confirmedAt: Duration?

    /// The origin of the reader's times, which as instants would make each access to a split several times slower.
    private let start = ContinuousClock.Instant.current

    init(_ source: FollowedObjects, wake: @escaping @Sendable () -> Void) {
        self.source = source
        self.cutter = RecordCutter(source.files.ends)
        let readAhead = ReadAhead.current ?? ReadAhead()
        self.reads = BackgroundReads(readAhead, wake: wake)
        self.decodings = BackgroundReads(readAhead, wake: wake)
        self.bytes.keepsHoles = true
    }

    var warning: String? { self.source.failure }

    var readerCapabilities: ReaderCapabilities {
        .init(remote: self) { ($0.files, $0.coverage.awaitsSplits) = (self, true) }
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        self.shapes.reset()
        for split in splits {
            guard var bookmark = ObjectBookmark(name: split.name) else {
                throw ConnectorError(.internal, retry: .never, "the split '\(split.name)' does not name an object")
            }
            let isDone = exchange(&bookmark.state, with: .done) == .done
            if !isDone { self.queue.append(self.splits.count) }
            let names = (split.name, bookmark.name)
            self.splits.append(
                Progress(
                    bookmark: bookmark,
                    names: names,
                    position: split.position,
                    finishedAt: isDone ? .current - self.start : nil
                )
            )
        }
    }

    func setPaused(_ split: Int, _ isPaused: Bool) { self.splits[split].isPaused = isPaused }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        block.reader = self
        if let typed = self.source.typed { return try self.poll(typed, into: block) }
        self.cutter.startBlock()
        while block.count == 0, try self.receive() {
            if self.current.map({ self.splits[$0.index].isPaused }) ?? true {
                return try self.openNext()
            }
            guard let (index, reader) = self.current, let reader else { return }
            self.cutter.cut(into: block, split: index, isAtEnd: self.isAtEnd, isLast: self.isAtEnd)
            if block.count > 0 { self.splits[index].position = block[block.count - 1].position + 1 }
            if self.isAtEnd, block.count == 0 || !self.cutter.hasRest {
                self.finish(index)
            } else if block.count == 0, self.unread.isEmpty {
                try self.reads?.start { [bytes = self.bytes] _ throws(ConnectorError) in
                    _ = try reader.poll(into: bytes)
                    return Content(reader: reader)
                }
            } else if block.count == 0 {
                try self.feed(from: self.splits[index].bookmark.path)
            }
        }
    }

    private func finish(_ index: Int) {
        self.splits[index].finishedAt = .current - self.start
        if self.queue.first == index { self.queue.removeFirst() } else { self.queue.removeAll { $0 == index } }
        self.current.take()?.reader?.close()
    }

    /// Delivers the rows of typed objects, each batch of which is decoded in the background.
    private func poll(_ typed: TypedFiles, into block: MessageBlock) throws(ConnectorError) {
        guard let decodings = self.decodings else { return }
        if decodings.isBusy {
            guard let rows = try decodings.take() else { return }
            self.rows = rows
        }
        if let index = self.current?.index, !self.splits[index].isPaused, let rows = self.rows {
            guard rows.hasMessages || rows.isAtEnd else {
                return try decodings.start { _ throws(ConnectorError) in
                    try rows.decode()
                    return rows
                }
            }
            rows.deliver(into: block, split: index)
            if rows.isAtEnd { self.finish(index) }
            if block.count > 0 { return self.splits[index].position = block[block.count - 1].position + 1 }
        }
        guard let index = self.queue.first(where: { !self.splits[$0].isPaused }) else {
            if self.current == nil { self.rows = nil }
            return
        }
        (self.current, self.rows) = ((index, nil), nil)
        let (source, bookmark, row) = (self.source, self.splits[index].bookmark, self.splits[index].position)
        try decodings.start { readAhead throws(ConnectorError) in
            readAhead.expect([bookmark.split(from: 0)])
            let file = try source.files.openFile(bookmark.path)
            let rows = try typed.open(file, path: bookmark.path, from: row) { source.warn([$0], isAdvice: true) }
            try rows.decode()
            return rows
        }
    }

    private func feed(from path: String) throws(ConnectorError) {
        let space = try unsafe self.cutter.space(of: path)
        let count = min(space.count, self.unread.count)
        unsafe space.copyMemory(
            from: UnsafeRawBufferPointer(start: self.bytes.base + self.unread.lowerBound, count: count)
        )
        self.unread = self.unread.dropFirst(count)
        self.isAtEnd = self.unread.isEmpty && self.bytes.count < Self.blockBytes
        self.cutter.add(count)
        try self.cutter.checkIsLineDelimited(path)
    }

    /// Takes the result of the running read, and returns false if it has not ended.
    private func receive() throws(ConnectorError) -> Bool {
        guard let reads = self.reads, reads.isBusy, let index = self.current?.index else { return true }
        guard let content = try reads.take() else { return false }
        if let header = content.header {
            self.cutter.begin(at: ReadCursor(position: self.splits[index].position), header: header)
        }
        (self.current, self.unread, self.isAtEnd) = (
            (index, content.reader), 0..<self.bytes.count, self.bytes.count == 0
        )
        return true
    }

    /// Opens the first split that is not paused, if there is one.
    private func openNext() throws(ConnectorError) {
        let next = Array(self.queue.lazy.filter { !self.splits[$0].isPaused }.prefix(ReadAhead.splitLimit))
        guard let index = next.first else { return }
        self.current?.reader?.close()
        self.current = (index, nil)
        let expected = next.map { self.splits[$0].bookmark.split(from: max(self.splits[$0].position - 1, 0)) }
        let (files, bytes) = (self.source.files, self.bytes)
        let head = self.cutter.wantsHeader && expected[0].start > 0 ? self.splits[index].bookmark.split(from: 0) : nil
        try self.reads?.start { readAhead throws(ConnectorError) in
            readAhead.expect(expected)
            var header: [UInt8] = []
            if let head {
                let reader = try files.makeReader(for: head, framing: .stream)
                defer { reader.close() }
                header = try FollowingReader.header { () throws(ConnectorError) in
                    _ = try reader.poll(into: bytes)
                    return unsafe Array(UnsafeRawBufferPointer(start: bytes.base, count: bytes.count))
                }
            }
            let reader = try files.makeReader(for: expected[0], framing: .stream)
            _ = try reader.poll(into: bytes)
            return Content(reader: reader, header: header)
        }
    }

    func checkpointName(of split: Int, at position: Int64) -> String {
        self.endPosition(of: split) == position ? self.splits[split].names.done : self.splits[split].names.open
    }

    func place(of split: Int) -> SplitPlace {
        let path = self.splits[split].bookmark.path
        var place: SplitPlace = self.source.files.readsFolders ? FolderFields.place(of: path) : SplitPlace(file: path)
        place.shape = self.shapes.shape(of: path) { try self.source.files.openFile($0) }
        return place
    }

    /// Retires each finished object but the newest, which holds back event time for its successors until it is idle.
    func isRetired(_ split: Int) -> Bool { self.splits[split].finishedAt != nil && split < self.splits.count - 1 }

    func remove(_ splits: [Int]) {
        let removed = Set(splits)
        let kept = self.splits.indices.filter { !removed.contains($0) }
        let places = Dictionary(uniqueKeysWithValues: zip(kept, 0...))
        self.splits = kept.map { self.splits[$0] }
        self.queue = self.queue.compactMap { places[$0] }[...]
        if let index = self.current.flatMap({ places[$0.index] }) { self.current?.index = index }
    }

    var expectsSplit: Bool { false }

    func endPosition(of split: Int) -> Int64? {
        self.splits[split].finishedAt == nil ? nil : self.splits[split].position
    }

    /// Reports an object as caught up only after a later listing, so that an idle timeout cannot miss its successor.
    func advance(of split: Int) -> SplitAdvance {
        guard let finishedAt = self.splits[split].finishedAt, let confirmedAt = self.confirmedAt else {
            return .reading
        }
        return confirmedAt >= finishedAt ? .caughtUp : .reading
    }

    func confirmEnds() -> Int64? {
        self.confirmedAt = self.source.confirmation().map { $0 - self.start }
        return self.confirmedAt.map { Int64((.current - self.start - $0) / .milliseconds(1)) }
    }

    func gap(of split: Int) -> Int64 { 0 }

    /// Does nothing, because objects have no consumer offsets to publish.
    func publish(_ positions: [StreamSplit]) {}

    func close() { (self.reads, self.decodings, self.rows, self.current, self.queue) = (nil, nil, nil, nil, []) }
}
