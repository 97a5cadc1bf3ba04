internal import ConnectorKit
internal import CoreTypes

/// A reader for followed (tailed) files, which processes them one at a time, oldest first.
///
/// Each file is read up to the length found by the last scan.
final class FollowingReader: FileStreamReader {
    private struct OpenSplit {
        let index: Int

        /// The file's state as of the last scan before the file was opened.
        let file: TrackedFile
        let content: Content
    }

    private enum Content {
        case text(ContentReader)
        case rows(any DecodedFile, FollowedVersion)
    }

    /// A sequence of consecutive messages from the same file in the most recent block.
    private struct Run {
        let index: Int

        /// The read progress before the first message in the sequence.
        let before: FollowedSplit.Progress
        let window: RecordCutter.Window
    }

    private let files: FollowedFiles
    private let cutter: RecordCutter
    private let readsFolders: Bool
    private let shapes = RecordedShapes()

    /// Whether a scan counts as read only after all of its files have been given to readers.
    private let awaitsAssignments: Bool
    private var snapshot = FollowedFiles.Snapshot()
    private var splits: [FollowedSplit] = []
    private var indexByName: [String: Int] = [:]

    /// The indices of the splits that were not caught up at the last update.
    private var unfinished: [Int] = []
    private var current: OpenSplit?
    private var runs: [Run] = []

    /// The typed file whose memory the last block refers to.
    private var lender: (any DecodedFile)?

    /// The indices of the splits that have unread data.
    ///
    /// The next split to read is last.
    private var queue: [Int] = []
    private var needsUpdate = false
    private var completedScanAt: Int64?

    /// The reason why a file cannot currently be read.
    private var obstacle: (index: Int, message: String)?

    /// The files whose last line is unterminated, each with the time at which this was first detected.
    private var unterminated: [Int: (path: String, since: Int64)] = [:]

    /// Whether the input has ended, so that a last line needs no newline.
    private var isFinishing: Bool = false

    /// Warnings that are logged together at the end of the poll.
    private var warnings: [String] = []

    /// The maximum number of files that one poll opens.
    private static let openLimit = 1_024

    /// The number of scans that the coordinator is given to assign a new file to a subtask.
    private static let assignmentScans = 4

    /// The maximum size of the header of a CSV file.
    private static let headerLimit = 1 << 20

    init(_ files: FollowedFiles, ends: RecordEnds, readsFolders: Bool = false, awaitsAssignments: Bool = true) {
        self.awaitsAssignments = awaitsAssignments
        self.files = files
        self.cutter = RecordCutter(ends)
        self.readsFolders = readsFolders
    }

    var warning: String? {
        if let message = self.files.unloggedWarning ?? self.obstacle?.message { return message }
        guard !self.unterminated.isEmpty else { return nil }
        let now = self.files.clock.now()
        let waiting = self.unterminated.values.filter { now - $0.since >= FileTracker.settleMilliseconds }
        guard let first = waiting.min(by: { $0.path < $1.path }) else { return nil }
        let others = waiting.count > 1 ? " (and of \(waiting.count - 1) more)" : ""
        return
            "the last line of '\(first.path)'\(others) is unterminated and will be read when it is complete; end it "
            + "with a newline"
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        self.files.recall(splits, isRead: true)
        self.shapes.reset()
        for split in splits {
            self.indexByName[split.name] = self.splits.count
            self.unfinished.append(self.splits.count)
            self.splits.append(FollowedSplit(split))
        }
        self.needsUpdate = true
    }

    func setPaused(_ split: Int, _ isPaused: Bool) throws(ConnectorError) {
        self.splits[split].isPaused = isPaused
        if isPaused, self.current?.index == split { self.current = nil }
        if !isPaused { self.needsUpdate = true }
    }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        block.reader = self
        self.runs.removeAll(keepingCapacity: true)
        self.lender = nil
        defer {
            self.files.warn(self.warnings)
            self.warnings = []
        }
        if !self.isFinishing {
            try self.files.refresh()
            try self.update()
        }
        self.cutter.startBlock()
        var openedCount = 0
        while !block.isFull, self.cutter.hasCapacity, self.lender == nil {
            if let current = self.current {
                switch current.content {
                case .text(let content): try self.read(current, content, into: block)
                case .rows(let rows, let version): try self.read(current, rows, of: version, into: block)
                }
                continue
            }
            if self.queue.isEmpty { self.noteEndOfScan() }
            guard openedCount < Self.openLimit, let next = self.queue.popLast() else { return }
            openedCount += 1
            try self.open(next)
        }
    }

    private func noteEndOfScan() {
        // A file that has not been assigned yet may be meant for this reader.
        guard self.completedScanAt != self.snapshot.settledAt,
            !self.awaitsAssignments || self.files.assignedCount >= self.snapshot.fileCount,
            self.unfinished.allSatisfy({ self.splits[$0].isCaughtUp })
        else { return }
        self.completedScanAt = self.snapshot.settledAt
    }

    var readerCapabilities: ReaderCapabilities {
        ReaderCapabilities {
            ($0.files, $0.coverage.knowledge, $0.coverage.awaitsSplits) = (self, .polled, true)
            $0.coverage.age = { self.completedScanAt.map { self.files.clock.now() - $0 } }
        }
    }

    /// Applies the result of the last scan, and queues the files that have more to read.
    private func update() throws(ConnectorError) {
        guard self.needsUpdate || self.files.scanNumber != self.snapshot.number else { return }
        let names = self.unfinished.map { self.splits[$0].name }
        let (snapshot, files) = self.files.changes(after: self.snapshot.number, including: names)
        (self.snapshot, self.needsUpdate) = (snapshot, false)
        var ready: [(time: Int64, index: Int)] = []
        var examined = Set(self.unfinished)
        for file in files {
            guard let index = self.indexByName[file.name] else { continue }
            examined.insert(index)
            if self.splits[index].file == nil { self.splits[index].activeScan = self.snapshot.number }
            self.splits[index].update(file)
            guard index != self.current?.index else { continue }
            if file.state == .gone {
                if !self.files.allowsPartial, let loss = self.splits[index].knownLoss { throw .unaccepted(loss) }
                if let warning = self.splits[index].retireIfGone() { self.warnings.append(warning) }
                self.unterminated[index] = nil
                if self.obstacle?.index == index { self.obstacle = nil }
            }
            if self.splits[index].hasMoreToRead, !self.splits[index].isPaused {
                ready.append((file.contentTime, index))
            }
        }
        self.unfinished = examined.filter { !self.splits[$0].isCaughtUp || $0 == self.current?.index }.sorted()
        self.queue = ready.sorted { $0 > $1 }.map(\.index)
    }

    // MARK: Reading

    private func open(_ index: Int) throws(ConnectorError) {
        guard !self.splits[index].isPaused, let file = self.splits[index].file, let found = file.file else { return }
        guard !self.splits[index].isComplete else { return try self.drain(index, file, hasRest: false) }
        if let typed = self.files.typed { return try self.open(index, file, at: found, as: typed) }
        var cursor = self.splits[index].progress.cursor
        let start = file.record.head.offset
        if cursor.offset < start {
            if cursor.offset > 0, cursor.skip == .nothing, self.splits[index].progress.position > 0 {
                let range = "bytes \(cursor.offset) to \(start) of '\(file.record.location)'"
                try self.report(loss: "\(range) were replaced by zeros before they were read")
            }
            cursor = ReadCursor(offset: start)
        }
        let disk = DiskInspector(held: self.snapshot.held, encoding: self.files.encoding)
        do throws(ConnectorError) {
            // If the file has moved or was rewritten, the next scan locates its content.
            guard let content = try disk.open(found, blockBytes: ContentReader.blockBytes),
                content.kind == file.record.kind,
                content.kind == .plain || file.record.match(found, on: disk, checksAnchor: false) == .full
            else { return }
            if let error = content.formatError { throw error }
            var header: [UInt8] = []
            if self.cutter.wantsHeader, cursor.offset > start { header = try self.header(of: found, at: start, disk) }
            try content.seek(to: max(start, cursor.offset - Int64(ByteDigest.anchorLimit)))
            let preceding = try content.read(count: min(Int(cursor.offset - content.position), ByteDigest.anchorLimit))
            // A compressed copy may end before the cursor.
            guard content.position == cursor.offset else {
                if content.kind != .plain { try self.drain(index, file, hasRest: false) }
                return
            }
            if self.splits[index].progress.position > start { try self.continueLine(&cursor, preceding, content, file) }
            self.cutter.begin(at: cursor, preceding: preceding, header: header)
            self.current = OpenSplit(index: index, file: file, content: .text(content))
        } catch {
            try self.suspend(index, file, after: error)
        }
    }

    /// Skips the newline that has been added to a last line which was read without it, and throws if the line has grown.
    private func continueLine(
        _ cursor: inout ReadCursor,
        _ preceding: [UInt8],
        _ content: ContentReader,
        _ file: TrackedFile
    ) throws(ConnectorError) {
        let ends: [UInt8] = [UInt8(ascii: "\n"), UInt8(ascii: "\r"), 0]
        guard content.kind == .plain, cursor.skip == .nothing, self.cutter.ends != .json, !self.files.allowsPartial,
            let last = preceding.last, !ends.contains(last), let next = try content.read(count: 1).first
        else { return }
        try content.seek(to: cursor.offset)
        guard !ends.contains(next) else { return cursor.skip = .restOfLine }
        let message: String =
            "cannot follow '\(file.record.location)': its last line was read without a newline, and has grown since; "
            + "start the job again, or set :allow-partial true (allow_partial in SQL) to read the rest as another record"
        throw ConnectorError(.user, retry: .never, message)
    }

    private func open(
        _ index: Int,
        _ file: TrackedFile,
        at found: DiskFile,
        as typed: TypedFiles
    ) throws(ConnectorError) {
        // If the file has moved or was rewritten, the next scan locates its content.
        guard let shared = try DiskInspector(held: self.snapshot.held, encoding: nil).share(found) else { return }
        let (version, row) = (FollowedVersion(shared: shared, stamp: found.stamp), self.splits[index].progress.position)
        do {
            let rows = try typed.open(version, path: file.record.path, from: row) { [files] in files.advise($0) }
            self.current = OpenSplit(index: index, file: file, content: .rows(rows, version))
        } catch {
            guard version.isOutdated else { throw error }
        }
    }

    /// Delivers rows from one batch of a typed file, and closes the file when its end is reached.
    private func read(
        _ open: OpenSplit,
        _ rows: any DecodedFile,
        of version: FollowedVersion,
        into block: MessageBlock
    ) throws(ConnectorError) {
        do { if !rows.hasMessages { try rows.decode() } } catch {
            guard version.isOutdated else { throw error }
            return self.current = nil
        }
        rows.deliver(into: block, split: open.index)
        if block.count > 0 {
            self.lender = rows
            self.splits[open.index].progress.position = block[block.count - 1].position + 1
            self.splits[open.index].activeScan = self.snapshot.number
        }
        if rows.isAtEnd { try self.drain(open.index, open.file, hasRest: false) }
    }

    /// Returns the first record of a CSV file with its newline, without the empty lines before it.
    private func header(of file: DiskFile, at start: Int64, _ disk: DiskInspector) throws(ConnectorError) -> [UInt8] {
        guard let content = try disk.open(file, blockBytes: ContentReader.headBlockBytes) else { return [] }
        try content.seek(to: start)
        return try Self.header { () throws(ConnectorError) in try content.read(count: ContentReader.headBlockBytes) }
    }

    static func header(reading next: () throws(ConnectorError) -> [UInt8]) throws(ConnectorError) -> [UInt8] {
        var header: [UInt8] = []
        var (isQuoted, hasText) = (false, false)
        while header.count < Self.headerLimit {
            let bytes = try next()
            if bytes.isEmpty { break }
            let end = bytes.firstIndex { byte in
                if byte == UInt8(ascii: "\"") { isQuoted.toggle() }
                if byte != UInt8(ascii: "\n"), byte != UInt8(ascii: "\r"), !RecordCutter.byteOrderMark.contains(byte) {
                    hasText = true
                }
                return byte == UInt8(ascii: "\n") && !isQuoted && hasText
            }
            header += bytes[...(end ?? bytes.count - 1)]
            if end != nil { break }
        }
        let text: ArraySlice<UInt8> = header.dropFirst(header.starts(with: RecordCutter.byteOrderMark) ? 3 : 0)
        return Array(text.drop { $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r") })
    }

    /// Delivers records from the open file, and closes the file when its end is reached.
    private func read(_ open: OpenSplit, _ content: ContentReader, into block: MessageBlock) throws(ConnectorError) {
        let path = open.file.record.location
        guard !self.cut(open, into: block, isAtEnd: false), self.cutter.hasCapacity else { return }
        do throws(ConnectorError) {
            var space = try unsafe self.cutter.space(of: path)
            if content.kind == .plain {
                let rest = Int(clamping: max(open.file.readableLength - content.position, 0))
                unsafe space = UnsafeMutableRawBufferPointer(rebasing: space.prefix(rest))
            }
            let count = try unsafe content.read(into: space)
            if content.kind == .plain, space.count > 0 {
                // If the file was truncated, the next scan locates its content.
                guard count == space.count, try Self.isIntact(content, open.file.record) else {
                    return self.current = nil
                }
            }
            self.cutter.add(count)
            try self.cutter.checkIsLineDelimited(path)
            guard !self.cut(open, into: block, isAtEnd: count == 0), count == 0, !self.cutter.isFull else { return }
            try self.drain(open.index, open.file, hasRest: self.cutter.hasRest)
        } catch {
            try self.suspend(open.index, open.file, after: error)
        }
    }

    /// Returns whether a plain file still matches its fingerprint, which proves that it was not truncated before the
    /// last read.
    private static func isIntact(_ content: ContentReader, _ record: FileRecord) throws(ConnectorError) -> Bool {
        let position = content.position
        for case let digest? in [record.head, record.anchor] {
            try content.seek(to: digest.offset)
            guard digest.matches(try content.read(count: digest.length)) else { return false }
        }
        try content.seek(to: position)
        return true
    }

    /// Moves complete records to the block, and returns whether there were any.
    private func cut(_ open: OpenSplit, into block: MessageBlock, isAtEnd: Bool) -> Bool {
        let (count, before) = (block.count, self.splits[open.index].progress)
        let isLast: Bool = isAtEnd && (open.file.isFinal || self.isFinishing)
        self.cutter.cut(into: block, split: open.index, isAtEnd: isAtEnd, isLast: isLast)
        let hasRecords = block.count > count
        let cursor = self.cutter.cursor
        guard hasRecords || cursor != before.cursor else { return false }
        let window = self.cutter.window
        self.splits[open.index].progress = FollowedSplit.Progress(
            position: hasRecords ? block[block.count - 1].position + 1 : before.position,
            cursor: cursor,
            anchor: self.cutter.anchor(before: cursor.offset, in: window)
        )
        guard hasRecords else { return false }
        self.runs.append(Run(index: open.index, before: before, window: window))
        self.splits[open.index].activeScan = self.snapshot.number
        return true
    }

    private func report(loss: String) throws(ConnectorError) {
        guard self.files.allowsPartial else { throw .unaccepted(loss) }
        self.warnings.append(loss)
    }

    private func drain(_ index: Int, _ file: TrackedFile, hasRest: Bool) throws(ConnectorError) {
        if let loss = self.splits[index].drain(file, hasRest: hasRest) { try self.report(loss: loss) }
        self.unterminated[index] = hasRest ? (file.record.location, self.files.clock.now()) : nil
        if self.obstacle?.index == index { self.obstacle = nil }
        self.files.send(.drained(name: file.name, file.version, anchor: self.splits[index].progress.anchor))
        self.current = nil
        // A scan may have found more data while the file was open.
        if self.splits[index].hasMoreToRead { self.queue.insert(index, at: 0) }
    }

    /// Handles a read error.
    ///
    /// If a compressed file is still being written, reading is suspended until the file changes. Any other error is
    /// rethrown.
    private func suspend(_ index: Int, _ file: TrackedFile, after error: ConnectorError) throws(ConnectorError) {
        guard error.isTruncation else { throw error }
        try self.drain(index, file, hasRest: true)
        self.unterminated[index] = nil
        self.obstacle = (index, error.message)
    }

    // MARK: State

    var scanNumber: Int { self.snapshot.number }

    /// Returns the name of a split after the last polled record.
    func currentName(of split: Int) -> String { self.splits[split].currentName() }

    func checkpointName(of split: Int, at position: Int64) -> String {
        guard position != self.splits[split].progress.position,
            let run = self.runs.last(where: { $0.index == split && $0.before.position <= position })
        else { return self.splits[split].currentName() }
        // The checkpoint position falls in the middle of the last block.
        var progress = run.before
        if position > progress.position {
            let anchor = self.cutter.anchor(before: position, in: run.window)
            progress = FollowedSplit.Progress(
                position: position,
                cursor: ReadCursor(position: position),
                anchor: anchor
            )
        }
        return self.splits[split].name(at: progress, isCurrent: false)
    }

    func place(of split: Int) -> SplitPlace {
        let path = FileBookmark.path(in: self.splits[split].name)
        var place: SplitPlace = self.readsFolders ? FolderFields.place(of: path) : SplitPlace(file: path)
        place.shape = self.shapes.shape(of: path) { try StoredFile($0) }
        return place
    }

    func finishLines() throws(ConnectorError) -> Bool {
        if let message = self.obstacle?.message, !self.files.allowsPartial {
            throw ConnectorError(.user, retry: .never, "cannot drain the stream: \(message)")
        }
        if !exchange(&self.isFinishing, with: true) {
            self.queue = self.unterminated.keys.filter { !self.splits[$0].hasMoreToRead }.sorted(by: >)
            self.current = nil
        }
        return !self.queue.isEmpty || self.current != nil
    }

    func isRetired(_ split: Int) -> Bool {
        self.splits[split].isRetired || self.splits[split].isSuperseded
    }

    func remove(_ splits: [Int]) { preconditionFailure("a followed file never expires, because it may reappear") }

    var expectsSplit: Bool {
        self.snapshot.emptyScan.map { self.snapshot.number <= $0 + Self.assignmentScans } ?? (self.snapshot.number == 0)
    }

    func endPosition(of split: Int) -> Int64? {
        self.splits[split].isCaughtUp && split != self.current?.index ? self.splits[split].progress.position : nil
    }

    /// Reports a file as caught up only after a later scan has found no new record.
    ///
    /// Otherwise an idle timeout could expire between two scans while the file is still growing.
    func advance(of split: Int) -> SplitAdvance {
        let isConfirmed = self.isRetired(split) || self.splits[split].activeScan < self.snapshot.number
        let expectsFile: Bool =
            self.snapshot.waitingScan.map { self.snapshot.number <= $0 + Self.assignmentScans } ?? false
        return isConfirmed && !expectsFile && self.endPosition(of: split) != nil ? .caughtUp : .reading
    }

    /// Does nothing, because files have no consumer offsets to publish.
    func publish(_ positions: [StreamSplit]) {}

    func close() {
        (self.current, self.lender) = (nil, nil)
        self.queue = []
        self.snapshot = FollowedFiles.Snapshot()
        self.files.releaseFiles()
    }
}
