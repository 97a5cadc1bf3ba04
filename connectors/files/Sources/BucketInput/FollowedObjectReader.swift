internal import ConnectorKit
internal import CoreTypes
internal import ObjectStorage
internal import Platform

/// A reader of followed objects, which reads them one at a time in the order of their discovery.
final class FollowedObjectReader: FileStreamReader, RemoteStreamReader {
    private struct Progress {
        var bookmark: ObjectBookmark

        /// The last name in a checkpoint, or nil if the bookmark has changed since.
        var name: String?
        let addedAt: Duration
        var finishedAt: Duration?
        var isPaused = false
    }

    /// An open object, and its header if reading starts after that line.
    private struct Content {
        let reader: any SourceReader
        var header: [UInt8]?

        /// Whether the read has only waited until the file's writer had finished.
        var isSettled: Bool = false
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

    /// The offset of the next block, the bytes before it, and whether the text ends for good where it was listed.
    private var offset: Int64 = 0
    private var tail: [UInt8] = []
    private var isComplete: Bool = false

    /// The objects that have ended in the last block.
    private var ended: [ObjectBookmark] = []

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
            bookmark.position = split.position
            if !bookmark.hasEnded { self.queue.append(self.splits.count) }
            let now: Duration = .current - self.start
            self.splits.append(Progress(bookmark: bookmark, addedAt: now, finishedAt: bookmark.hasEnded ? now : nil))
        }
    }

    func setPaused(_ split: Int, _ isPaused: Bool) { self.splits[split].isPaused = isPaused }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        block.reader = self
        for bookmark in exchange(&self.ended, with: []) { self.source.noteEnd(bookmark) }
        do throws(ConnectorError) {
            if let typed = self.source.typed {
                try self.poll(typed, into: block)
            } else {
                try self.pollText(into: block)
            }
        } catch {
            guard error.cause is FollowedObjects.Superseded, let index = self.current?.index else { throw error }
            self.finish(index, isAbandoned: true)
            self.rows = nil
        }
    }

    private func pollText(into block: MessageBlock) throws(ConnectorError) {
        self.cutter.startBlock()
        while block.count == 0, try self.receive() {
            if self.current.map({ self.splits[$0.index].isPaused }) ?? true {
                return try self.openNext()
            }
            guard let (index, reader) = self.current, let reader else { return }
            self.cutter.cut(into: block, split: index, isAtEnd: self.isAtEnd, isLast: self.isAtEnd && self.isComplete)
            self.advance(index, past: block)
            if self.isAtEnd, !self.cutter.hasRest || self.isComplete && block.count == 0 {
                if self.tail.last != UInt8(ascii: "\n") { self.splits[index].bookmark.content?.endsInLine = true }
                self.finish(index)
            } else if block.count == 0, self.isAtEnd {
                // The last line has no newline, which is normal only if nothing more will be written.
                let (source, bookmark, deadline) = (self.source, self.splits[index].bookmark, self.deadline(of: index))
                try self.reads?.start { _ throws(ConnectorError) in
                    try source.awaitWriter(of: bookmark, until: deadline)
                    return Content(reader: reader, isSettled: true)
                }
            } else if block.count == 0, self.unread.isEmpty {
                try self.start(self.reads, on: index) { [bytes = self.bytes] _ throws(ConnectorError) in
                    _ = try reader.poll(into: bytes)
                    return Content(reader: reader)
                }
            } else if block.count == 0 {
                try self.feed(from: self.splits[index].bookmark.path)
            }
        }
    }

    private func deadline(of index: Int) -> ContinuousClock.Instant {
        self.start + self.splits[index].addedAt + ObjectSuccession.settlingTime
    }

    /// Starts a read that abandons the object if it fails because the object has changed.
    private func start<Value>(
        _ reads: BackgroundReads<Value>?,
        on index: Int,
        _ read: @escaping (ReadAhead) throws(ConnectorError) -> Value
    ) throws(ConnectorError) {
        let (source, bookmark, deadline) = (self.source, self.splits[index].bookmark, self.deadline(of: index))
        try reads?.start { readAhead throws(ConnectorError) in
            do throws(ConnectorError) { return try read(readAhead) } catch {
                // A compressed file is invalid until its upload has ended.
                if error.objectFailure == .changed || error.objectFailure == .missing || bookmark.grows {
                    try source.awaitWriter(of: bookmark, until: bookmark.grows ? deadline : .current)
                }
                throw error
            }
        }
    }

    private func advance(_ index: Int, past block: MessageBlock) {
        guard block.count > 0 else { return }
        (self.splits[index].bookmark.position, self.splits[index].name) = (block[block.count - 1].position + 1, nil)
    }

    private func finish(_ index: Int, isAbandoned: Bool = false) {
        if isAbandoned {
            self.splits[index].bookmark.isAbandoned = true
        } else {
            self.splits[index].bookmark.state = .done
        }
        (self.splits[index].finishedAt, self.splits[index].name) = (.current - self.start, nil)
        self.ended.append(self.splits[index].bookmark)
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
                return try self.start(decodings, on: index) { _ throws(ConnectorError) in
                    try rows.decode()
                    return rows
                }
            }
            rows.deliver(into: block, split: index)
            self.advance(index, past: block)
            if rows.isAtEnd { self.finish(index) }
            if block.count > 0 { return }
        }
        guard let index = self.queue.first(where: { !self.splits[$0].isPaused }) else {
            if self.current == nil { self.rows = nil }
            return
        }
        (self.current, self.rows) = ((index, nil), nil)
        let (source, bookmark) = (self.source, self.splits[index].bookmark)
        try self.start(decodings, on: index) { readAhead throws(ConnectorError) in
            readAhead.expect([bookmark.split(from: 0, isText: false)])
            let file = try source.files.openFile(bookmark.path)
            let rows = try typed.open(file, path: bookmark.path, from: bookmark.position) { source.warn([$0]) }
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
        guard !content.isSettled else {
            self.isComplete = true
            return true
        }
        var skipped: Int = 0
        if let header = content.header {
            let cursor = ReadCursor(position: self.splits[index].bookmark.position)
            self.cutter.begin(at: cursor, header: header)
            (self.offset, self.tail) = (ObjectContent.start(forResumingAt: cursor.offset), [])
            self.isComplete = !self.splits[index].bookmark.grows
            skipped = min(Int(cursor.offset - self.offset), self.bytes.count)
        }
        let text: [UInt8] = unsafe Array(UnsafeRawBufferPointer(start: self.bytes.base, count: self.bytes.count))
        if self.offset == 0, self.splits[index].bookmark.content == nil {
            self.splits[index].bookmark.content = .init()
        }
        self.splits[index].bookmark.content?.add(text, at: self.offset, after: self.tail)
        self.splits[index].name = nil
        self.offset += Int64(text.count)
        self.tail = Array((self.tail + text.suffix(ByteDigest.anchorLimit)).suffix(ByteDigest.anchorLimit))
        (self.current, self.unread, self.isAtEnd) = ((index, content.reader), skipped..<text.count, text.isEmpty)
        return true
    }

    /// Opens the first split that is not paused, if there is one.
    private func openNext() throws(ConnectorError) {
        let next = Array(self.queue.lazy.filter { !self.splits[$0].isPaused }.prefix(ReadAhead.splitLimit))
        guard let index = next.first else { return }
        self.current?.reader?.close()
        self.current = (index, nil)
        let expected: [Split] = next.map { self.splits[$0].bookmark }.map {
            $0.split(from: ObjectContent.start(forResumingAt: ReadCursor(position: $0.position).offset))
        }
        let (files, bytes, bookmark) = (self.source.files, self.bytes, self.splits[index].bookmark)
        let head: Split? = self.cutter.wantsHeader && bookmark.position > 1 ? bookmark.split(from: 0) : nil
        try self.start(self.reads, on: index) { readAhead throws(ConnectorError) in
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
        var bookmark: ObjectBookmark = self.splits[split].bookmark
        guard position == bookmark.position else {
            (bookmark.state, bookmark.isAbandoned, bookmark.position) = (.open, false, position)
            return bookmark.name
        }
        let name: String = self.splits[split].name ?? bookmark.name
        self.splits[split].name = name
        return name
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
        self.splits[split].finishedAt == nil ? nil : self.splits[split].bookmark.position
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
