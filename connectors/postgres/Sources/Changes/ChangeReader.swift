internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Environment
internal import Platform
internal import Synchronization

/// The slots of one subtask, which start when every table has received its split.
///
/// Isolation: one worker thread.
final class ChangeGroup {
    let sources: [ChangeSource]
    private let scratchDirectory: String
    private let wake: @Sendable () -> Void
    private var splits: [(bookmark: TableBookmark, position: Int64, mark: CommitMark?)?]

    /// The channel of each source, and the index of the source among that channel's members.
    private(set) var places: [(channel: ChangeChannel, member: Int)?]

    /// The channel that is in the middle of a transaction.
    ///
    /// The others wait for it, so that all of them are regularly between transactions at the same time.
    var current: ChangeChannel?

    init(_ sources: [ChangeSource], scratchDirectory: String, wake: @escaping @Sendable () -> Void) {
        self.sources = sources
        self.scratchDirectory = scratchDirectory
        self.wake = wake
        self.splits = sources.map { _ in nil }
        self.places = sources.map { _ in nil }
    }

    func assign(_ bookmark: TableBookmark, at split: StreamSplit, to index: Int) {
        self.splits[index] = (bookmark, split.position, CommitMark(stored: split.recordTime, before: split.position))
        let splits = self.splits.compactMap(\.self)
        guard splits.count == self.sources.count else { return }
        for indexes in Dictionary(grouping: splits.indices, by: { splits[$0].bookmark.slot }).values {
            let capture = SlotCapture(indexes.map { (self.sources[$0], splits[$0].bookmark) })
            // The positions can differ only by a part of the log that has no changes of these tables.
            let position = indexes.map { splits[$0].position }.max() ?? LogPosition.beforeSnapshot
            // An earlier version replaces only the marks of the tables that change, which makes the others outdated.
            let resumed: [Int] = indexes.filter { !capture.isSeparable || splits[$0].position > 0 }
            let marks = resumed.compactMap { splits[$0].mark }
            let isMarked = marks.count == resumed.count && position != LogPosition.beforeSnapshot
            let mark = isMarked ? marks.max { $0.position < $1.position } : nil
            let channel = ChangeChannel(
                capture,
                members: LogMembers(
                    positions: indexes.map { capture.isSeparable ? splits[$0].position : position },
                    failed: Set(capture.members.filter { $0.source.separateTable?.failure != nil }.map(\.index))
                ),
                queue: .init(memberCount: indexes.count, position: position, mark: mark),
                scratchDirectory: self.scratchDirectory,
                wake: self.wake
            )
            for (member, index) in indexes.enumerated() { self.places[index] = (channel, member) }
        }
    }
}

/// The reader of one table.
///
/// For SQL, a message is an entry of a ``ChangePage``, and its handle is the page's layout. For FluentAI, it is JSON.
final class ChangeReader: TransactionalReader {
    private let group: ChangeGroup
    private let index: Int
    private var records: ChangeRecords

    /// The objects into which the last messages point.
    private var delivered: (buffer: Buffer, layout: ChangeLayout)?

    init(_ index: Int, of group: ChangeGroup) {
        self.group = group
        self.index = index
        self.records = ChangeRecords(acceptsJSON: group.sources[index].acceptsJSON)
    }

    private var action: String { "read \(self.group.sources[self.index].summary)" }

    private func withState<Value: Sendable>(_ body: (inout ChangeChannel.State, _ member: Int) -> Value?) -> Value? {
        guard let (channel, member) = self.group.places[self.index] else { return nil }
        return channel.state.withLock { body(&$0, member) }
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        for split in splits {
            guard let bookmark = TableBookmark(split.name) else {
                throw PostgresError("the split '\(split.name)' is not that of a table").connectorError(self.action)
            }
            self.group.assign(bookmark, at: split, to: self.index)
        }
    }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        self.delivered = nil
        guard let (channel, member) = self.group.places[self.index], (self.group.current ?? channel) === channel else {
            return
        }
        if let failure = channel.state.withLock({ $0.failure }) {
            throw failure.connectorError(
                "read the changes of the PostgreSQL database \(self.group.sources[self.index].server)"
            )
        }
        guard let (page, file) = self.take(member, from: channel) else { return }
        let position: Int64 = channel.state.withLock { $0.queue.position }
        do throws(PostgresError) {
            let buffer = try Self.content(of: page, in: file)
            self.delivered = (buffer, page.layout)
            guard page.layout.isForRecords else {
                return block.append(entriesOf: buffer, page.layout, position: position - 1)
            }
            try self.records.append(entriesOf: buffer, page.layout, position: position - 1, to: block)
        } catch {
            throw error.connectorError(self.action)
        }
    }

    private func take(_ member: Int, from channel: ChangeChannel) -> (page: ChangePage, file: (any DiskFile)?)? {
        let (join, standing) = channel.state.withLock { ($0.join, $0.members.standings[member]) }
        defer { if join != nil { channel.completeJoin() } }
        // A table without a position is not shown to anyone, so a barrier may divide its transactions.
        if standing != .following, let join, !join.state.withLock({ $0.queue.isEmpty }) {
            defer { join.wakeup.signal() }
            if let taken = join.state.withLock({ $0.queue.take(for: member) }) { return taken }
            if standing != .lost { return nil }
        }
        let (taken, isComplete) = channel.state.withLock { ($0.queue.take(for: member), $0.queue.allowsBarrier) }
        guard taken != nil else { return nil }
        self.group.current = isComplete ? nil : channel
        if isComplete { channel.wakeup.signal() }
        return taken
    }

    private static func content(of page: ChangePage, in file: (any DiskFile)?) throws(PostgresError) -> Buffer {
        switch page.content {
        case .memory(let buffer): return buffer
        case .file(let range):
            let buffer = Buffer(byteCount: range.count)
            var filled = 0
            while filled < range.count {
                let rest = unsafe UnsafeMutableRawBufferPointer(
                    start: buffer.base + filled,
                    count: range.count - filled
                )
                let count: Int
                do { count = try unsafe file?.read(at: range.lowerBound + Int64(filled), into: rest) ?? 0 } catch {
                    throw PostgresError("\(error)")
                }
                guard count > 0 else {
                    throw PostgresError("the scratch file is shorter than the data that was written to it")
                }
                filled += count
            }
            return buffer
        }
    }

    var allowsBarrier: Bool { self.group.current == nil }
    var position: Int64 { self.withState { $0.position(of: $1) } ?? LogPosition.beforeSnapshot }
    var hasSnapshot: Bool { self.withState { state, _ in state.queue.position != LogPosition.beforeSnapshot } ?? false }
    var warning: String? { self.withState { state, _ in state.warning } }

    var historyMark: Int64? {
        self.withState { state, member in
            let position = state.position(of: member)
            return position == LogPosition.beforeSnapshot ? nil : state.queue.mark.stored(before: position)
        }
    }

    func noteCheckpoint() {
        guard self.position != LogPosition.beforeSnapshot else { return }
        self.group.places[self.index]?.channel.state.withLock { $0.isNeeded = true }
    }

    func release(before position: Int64) {
        self.group.places[self.index]?.channel.state.withLock { $0.released = max($0.released, position) }
    }

    /// Adds the number of received changes to the position, because the server does not count those in its log.
    func endPosition(of split: Int) -> Int64? {
        self.withState { state, member in state.position(of: member) + Int64(state.queue.pendingCounts[member]) }
    }

    func advance(of split: Int) -> SplitAdvance {
        let now = ChangeChannel.now
        let isCaughtUp = self.withState { state, _ in
            state.warning == nil && !state.isReceiving && state.queue.isCaughtUp(at: now)
        }
        return isCaughtUp == true ? .caughtUp : .reading
    }

    func confirmEnds() -> Int64? {
        guard self.group.places[self.index] != nil else { return 0 }
        return self.withState { state, _ in state.warning == nil ? state.queue.confirmedAt : nil }.map {
            ChangeChannel.now - $0
        }
    }

    func gap(of split: Int) -> Int64 { 0 }

    /// Does nothing, because the other tables could not complete their transactions if one were paused.
    func setPaused(_ split: Int, _ isPaused: Bool) {}

    /// Does nothing, because a restart may use an older checkpoint.
    func publish(_ positions: [StreamSplit]) {}

    func close() { self.group.places[self.index]?.channel.close() }
}
