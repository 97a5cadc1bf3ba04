import Columns
import ConnectorKit
import CoreTypes
import Environment
import Locks
import Platform

/// The reader of one table.
final class DatabaseReader: TransactionalReader {
    /// The tables of one subtask, whose receiver starts when each of them has its split.
    final class Group {
        private let sources: [DatabaseSource]
        private let wake: @Sendable () -> Void
        private var members: [Int: DatabaseReceiver.Member] = [:]
        private var positions: [Int: Int64] = [:]
        private(set) var receiver: DatabaseReceiver?

        init(_ sources: [DatabaseSource], wake: @escaping @Sendable () -> Void) {
            self.sources = sources
            self.wake = wake
        }

        func assign(_ split: StreamSplit, to index: Int) throws(ConnectorError) {
            guard let bookmark = DatabaseBookmark(split.name) else {
                throw Database.failure("the split '\(split.name)' is not that of a table")
            }
            self.members[index] = DatabaseReceiver.Member(source: self.sources[index], bookmark: bookmark)
            self.positions[index] = split.position
            guard self.members.count == self.sources.count else { return }
            let members = self.sources.indices.compactMap { self.members[$0] }
            let receiver = DatabaseReceiver(
                members,
                positions: self.sources.indices.map { self.positions[$0] ?? 0 },
                wake: self.wake
            )
            do { try DetachedThread.start(name: "model-changes") { receiver.run() } } catch {
                throw Database.failure("\(error)")
            }
            self.receiver = receiver
        }
    }

    /// The age of the last confirmation up to which the reader counts as caught up.
    private static let delayMilliseconds: Int64 = 2_000

    private let group: Group
    private let index: Int

    /// The buffers into which the last messages point.
    private var delivered: [Buffer] = []

    init(_ index: Int, of group: Group) {
        self.group = group
        self.index = index
    }

    private var state: DatabaseReceiver.State? { self.group.receiver?.current }
    var allowsBarrier: Bool { self.state?.queue.allowsBarrier ?? true }
    var position: Int64 {
        self.state.map { $0.members.standings[self.index] == .following ? $0.queue.position : 0 } ?? 0
    }
    var hasSnapshot: Bool { self.state?.queue.position ?? 0 > 0 }
    var warning: String? { self.state?.warning }
    var historyMark: Int64? { nil }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        for split in splits { try self.group.assign(split, to: self.index) }
    }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        guard let receiver = self.group.receiver else { return }
        let index = self.index
        let (failure, messages, position) = receiver.state.withLock {
            ($0.failure, $0.failure == nil ? $0.queue.take(for: index) : [], $0.queue.position)
        }
        if let failure { throw failure }
        receiver.completeJoin()
        self.delivered = messages.map { Buffer(copying: DatabaseFormat.encode($0)) }
        for buffer in self.delivered {
            let time = SystemWallClock().millisecondsSince1970
            let value = unsafe UnsafeRawBufferPointer(start: buffer.base, count: buffer.byteCount)
            unsafe block.append(
                StreamMessage(value: value, key: nil, timestamp: time, position: position - 1, split: 0)
            )
        }
    }

    func noteCheckpoint() { self.group.receiver?.state.withLock { $0.isNeeded = $0.queue.position > 0 } }

    func release(before position: Int64) {
        self.group.receiver?.state.withLock { $0.released = max($0.released, position) }
    }

    func endPosition(of split: Int) -> Int64? {
        self.state.map { self.position + Int64($0.queue.pendingCount(of: self.index)) }
    }

    func advance(of split: Int) -> SplitAdvance {
        guard self.group.receiver != nil, let age = self.confirmEnds() else { return .reading }
        return age < Self.delayMilliseconds ? .caughtUp : .reading
    }

    func confirmEnds() -> Int64? {
        guard let state = self.state else { return 0 }
        guard state.warning == nil, let time = state.queue.confirmedAt else { return nil }
        return SystemMonotonicClock().milliseconds - time
    }

    func gap(of split: Int) -> Int64 { 0 }
    func setPaused(_ split: Int, _ isPaused: Bool) {}
    func publish(_ positions: [StreamSplit]) {}
    func close() { self.group.receiver?.close() }
}
