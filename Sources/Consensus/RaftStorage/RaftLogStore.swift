package import CoreTypes
package import Environment
package import RaftCore
import WireFormat

/// The storage of one replica, which keeps the hard state, the log and the snapshot in a dedicated directory.
///
/// | file | contents |
/// | --- | --- |
/// | `state` | ``HardStateSlots`` |
/// | `log-NUMBER-BATCH-RECORD` | a ``LogSegment`` of ``LogRecord``s; named `log.new` while it is being rewritten |
/// | `snapshot-TERM-INDEX` | ``SnapshotFile`` |
///
/// ## Order of calls
/// Alternate `write` and `synchronize`. Everything passed to one `write` becomes durable together (group commit). A
/// batch starts only after the previous one is durable, which ``LogRecovery`` relies on.
///
/// - Important: After an error, reopen the store before making any other call, because it is unknown what is durable
///   after a failed sync. Reopening makes the recovered data durable by rewriting it.
///
/// Isolation: a single thread.
package final class RaftLogStore {
    package struct Configuration: Hashable, Sendable {
        /// The size above which a new segment is started.
        package var segmentBytes = 16 << 20

        /// The number of zero bytes to preallocate at the end of a segment, or 0 to disable preallocation.
        ///
        /// A sync is faster if the file's length has not changed.
        package var preparedBytes = 1 << 20

        /// The bugs to inject, for testing.
        package var plantedBugs: PlantedBugs = []

        package init() {}
    }

    /// The segment that is being written.
    private struct OpenSegment {
        let file: any DiskFile

        /// The offset at which the next batch starts.
        var end = 0

        /// The file size in bytes.
        ///
        /// The part after `end` contains only zeros.
        var byteCount = 0
    }

    let disk: any Disk
    package let directory: String
    private let configuration: Configuration
    private var slots: HardStateSlots
    private var content: HardStateSlots.Content

    /// The segments on disk, oldest first, up to and including ``current``.
    private var segments: [LogSegment]

    /// The segments that follow a damaged part of the log.
    ///
    /// They are removed before anything is written.
    private var stale: [LogSegment]
    private var current: OpenSegment?
    private var next: LogRecord.Place
    private var lastPosition: LogPosition

    /// The reset record to write with the next batch if the recovered log does not continue from the snapshot.
    private var pendingReset: LogPosition?

    /// Whether the log was truncated during recovery and the hard state file does not record that yet.
    private var isCut: Bool

    /// The position that the log had reached before recovery found it damaged.
    private var damagedEnd: LogPosition?
    private var isBatchOpen = false
    private var hasNewName = false

    /// The newest snapshot.
    package internal(set) var snapshot: SnapshotFile?

    // MARK: Opening

    /// Creates the storage of a new replica.
    ///
    /// `state` is the bootstrap state for an initial member of a group, and is empty otherwise.
    package static func create(
        _ state: RecoveredState,
        disk: any Disk,
        directory: String,
        configuration: Configuration = Configuration()
    ) throws(RaftStorageError) {
        do {
            try disk.createDirectory(directory)
            if try disk.list(directory).isEmpty {
                return try Self.found(state, disk: disk, directory: directory, configuration)
            }
        } catch {
            throw .disk(error)
        }
        throw .notEmpty(directory: directory)
    }

    private static func found(
        _ state: RecoveredState,
        disk: any Disk,
        directory: String,
        _ configuration: Configuration
    ) throws(EnvironmentError) {
        let content = HardStateSlots.Content(hardState: state.hardState)
        let slots = try HardStateSlots(content, number: 0, disk: disk, directory: directory)
        let nothing = LogRecovery([], contents: [], known: content.known)
        // Skip preallocation, because opening the store starts a new segment.
        var configuration = configuration
        configuration.preparedBytes = 0
        let store = RaftLogStore(disk, directory, configuration, slots, content, nothing)
        try store.write([LogWrite(id: .zero, entries: state.entries)])
        try store.synchronize()
    }

    /// Opens existing storage, makes its contents durable and returns them.
    package static func open(
        disk: any Disk,
        directory: String,
        configuration: Configuration = Configuration()
    ) throws(RaftStorageError) -> (store: RaftLogStore, state: RecoveredState) {
        do {
            if let opened = try Self.find(disk: disk, directory: directory, configuration) {
                return opened
            }
        } catch {
            throw .disk(error)
        }
        throw .hardStateLost(directory: directory)
    }

    /// Recovers the storage, or returns nil if no hard state can be read.
    private static func find(
        disk: any Disk,
        directory: String,
        _ configuration: Configuration
    ) throws(EnvironmentError) -> (store: RaftLogStore, state: RecoveredState)? {
        let names = try disk.list(directory)
        guard names.contains(HardStateSlots.fileName),
            let newest = HardStateSlots.newest(in: try Self.contents(of: HardStateSlots.fileName, directory, disk))
        else { return nil }
        let all = names.compactMap { LogSegment(name: $0) }
        let segments = LogSegment.newest(of: all)
        let contents = try segments.map { segment throws(EnvironmentError) in
            try Self.contents(of: segment.name, directory, disk)
        }
        for segment in Set(all).subtracting(segments).sorted() { try disk.remove("\(directory)/\(segment.name)") }
        try disk.synchronizeDirectory(directory)
        let recovery = LogRecovery(segments, contents: contents, known: newest.content.known)
        // All batches but the newest are durable. The newest may not be, unless its end position was recorded.
        if recovery.usedCount > 0, recovery.next.number > newest.content.known.nextRecord,
            !configuration.plantedBugs.contains(.trustsPageCache)
        {
            let last = recovery.usedCount - 1
            try Self.renew(segments[last], contents[last], directory, disk)
        }
        var content = newest.content
        if recovery.damagedEnd == nil {
            content.known = KnownEnd(nextRecord: recovery.next.number, position: recovery.lastPosition)
        }
        let slots = try HardStateSlots(content, number: newest.number, disk: disk, directory: directory)
        let store = RaftLogStore(disk, directory, configuration, slots, content, recovery)
        let damaged = try store.findSnapshot(names)
        let state = store.state(recovery, damagedSnapshot: damaged)
        store.damagedEnd = state.damagedEnd
        return (store, state)
    }

    private init(
        _ disk: any Disk,
        _ directory: String,
        _ configuration: Configuration,
        _ slots: HardStateSlots,
        _ content: HardStateSlots.Content,
        _ recovery: LogRecovery
    ) {
        self.disk = disk
        self.directory = directory
        self.configuration = configuration
        self.slots = slots
        self.content = content
        self.segments = Array(recovery.segments.prefix(recovery.usedCount))
        self.stale = Array(recovery.segments.dropFirst(recovery.usedCount))
        self.next = recovery.next
        self.lastPosition = recovery.lastPosition
        self.isCut = recovery.damagedEnd != nil
    }

    private func state(_ recovery: LogRecovery, damagedSnapshot: LogPosition?) -> RecoveredState {
        var state = RecoveredState()
        state.hardState = self.content.hardState
        state.entries = recovery.entries
        state.snapshot = self.snapshot?.metadata
        state.appliedIndex = state.snapshot?.position.index ?? .zero
        state.damagedEnd = recovery.damagedEnd
        if let damagedSnapshot {
            state.damagedEnd = [recovery.damagedEnd, recovery.entries.last?.position, damagedSnapshot].compactMap(
                \.self
            ).max()
        }
        self.align(&state)
        return state
    }

    /// Drops a log that does not continue from the snapshot, which happens if its reset record or the intervening
    /// entries were lost.
    private func align(_ state: inout RecoveredState) {
        let base = state.snapshot?.position ?? .zero
        guard let first = state.entries.first, let last = state.entries.last else { return }
        if first.index > base.index.next() {
            state.damagedEnd = max(state.damagedEnd ?? .zero, last.position)
        } else if first.index == base.index.next() {
            return
        } else if last.index >= base.index, state.entries[first.index.distance(to: base.index)].term == base.term {
            return
        }
        state.entries = []
        self.pendingReset = base
        self.lastPosition = base
    }

    private static func contents(
        of name: String,
        _ directory: String,
        _ disk: any Disk
    ) throws(EnvironmentError) -> [UInt8] {
        let file = try disk.openFile("\(directory)/\(name)")
        // A killed process may have left data that has not reached the disk yet.
        try file.synchronize()
        return try file.read(at: 0, count: Int(try file.size))
    }

    /// Rewrites a segment into a new file, which then replaces the original.
    ///
    /// After a failed sync, Linux still returns the unwritten data and lets later syncs succeed, so only data that this
    /// process has written is known to be durable.
    ///
    /// Source: Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020.
    private static func renew(
        _ segment: LogSegment,
        _ content: [UInt8],
        _ directory: String,
        _ disk: any Disk
    ) throws(EnvironmentError) {
        let draft = "\(directory)/\(LogSegment.draftName)"
        let file = try disk.createDraft(draft)
        try file.append(content)
        try file.synchronize()
        try disk.rename(draft, to: "\(directory)/\(segment.name)")
        try disk.synchronizeDirectory(directory)
    }

    // MARK: Writing

    /// Performs the writes in order.
    ///
    /// Hard states are durable when this returns, and entries when ``synchronize()`` returns.
    package func write(_ writes: [LogWrite]) throws(EnvironmentError) {
        precondition(!self.isBatchOpen, "the previous batch must be durable before another starts")
        if let hardState = writes.last(where: { $0.hardState != nil })?.hardState {
            self.content.hardState = hardState
            try self.writeSlots()
        }
        var contents: [LogRecord.Content] = []
        for write in writes {
            if let reset = write.reset { contents.append(.reset(reset)) }
            contents += write.entries.map { .entry($0) }
        }
        guard !contents.isEmpty else { return }
        if let base = self.pendingReset, writes.first(where: { !$0.entries.isEmpty || $0.reset != nil })?.reset == nil {
            contents.insert(.reset(base), at: 0)
        }
        self.pendingReset = nil
        if self.isCut { try self.writeSlots() }
        try self.removeStale()
        try self.append(contents)
    }

    /// Writes the hard state together with the known durable end of the log.
    private func writeSlots() throws(EnvironmentError) {
        self.content.known = KnownEnd(nextRecord: self.next.number, position: self.lastPosition)
        try self.slots.write(self.content)
        self.isCut = false
    }

    private func removeStale() throws(EnvironmentError) {
        guard !self.stale.isEmpty else { return }
        // Remove the newest segment first, so that any segment left after a crash still shows that entries are missing.
        while let segment = self.stale.popLast() { try self.disk.remove(self.path(segment)) }
        try self.disk.synchronizeDirectory(self.directory)
    }

    private func path(_ segment: LogSegment) -> String { "\(self.directory)/\(segment.name)" }

    private func append(_ contents: [LogRecord.Content]) throws(EnvironmentError) {
        if (self.current?.end ?? .max) >= self.configuration.segmentBytes { try self.beginSegment() }
        guard var segment = self.current else { preconditionFailure("a segment must be open") }
        var writer = ByteWriter()
        for (offset, content) in contents.enumerated() {
            let record = LogRecord(place: self.next, content: content, isLastOfBatch: offset == contents.count - 1)
            self.next.formerChecksum = record.append(to: &writer)
            self.next.number += 1
            self.note(content)
        }
        writer.pad(to: LogRecovery.blockBytes)
        let end = segment.end + writer.bytes.count
        if end > segment.byteCount {
            writer.appendZeros(self.preparedCount(after: writer.bytes.count, from: segment.end))
            segment.byteCount = segment.end + writer.bytes.count
        }
        try segment.file.write(writer.bytes, at: Int64(segment.end))
        segment.end = end
        self.current = segment
        self.next.batch += 1
        self.isBatchOpen = true
    }

    /// Returns the number of zero bytes to preallocate after a batch that extends a segment file.
    ///
    /// Nothing is preallocated after a large batch, because writing that space twice would cost more time than it
    /// saves.
    private func preparedCount(after batchBytes: Int, from start: Int) -> Int {
        guard batchBytes <= self.configuration.preparedBytes / 16 else { return 0 }
        let end = min(start + self.configuration.preparedBytes, self.configuration.segmentBytes)
        return max(0, end - start - batchBytes)
    }

    private func note(_ content: LogRecord.Content) {
        let last = self.segments.count - 1
        switch content {
        case .entry(let entry):
            self.segments[last].lastIndex = max(self.segments[last].lastIndex, entry.index)
            self.lastPosition = entry.position
        case .reset(let position):
            for index in self.segments.indices { self.segments[index].lastIndex = .zero }
            self.lastPosition = position
        }
    }

    private func beginSegment() throws(EnvironmentError) {
        let number = (self.segments.last?.number ?? 0) + 1
        let segment = LogSegment(number: number, firstBatch: self.next.batch, firstRecord: self.next.number)
        let file = try self.disk.createFile(self.path(segment))
        self.segments.append(segment)
        self.current = OpenSegment(file: file)
        self.hasNewName = true
    }

    /// Makes all previous writes durable.
    package func synchronize() throws(EnvironmentError) {
        guard self.isBatchOpen, let segment = self.current else { return }
        try segment.file.synchronize()
        if self.hasNewName { try self.disk.synchronizeDirectory(self.directory) }
        self.hasNewName = false
        self.isBatchOpen = false
    }

    /// Records the durable end of the log, so that a later loss of its tail is detected.
    ///
    /// Call this when the replica is idle.
    package func noteEnd() throws(EnvironmentError) {
        guard !self.isBatchOpen, !self.isCut, self.content.known.nextRecord != self.next.number else { return }
        try self.writeSlots()
    }

    /// Removes the log and snapshot of a replica that is no longer a member.
    ///
    /// Its vote and the last position of its log are retained. That position includes entries that were lost to
    /// damage, because the replica may have acknowledged them.
    package func erase() throws(EnvironmentError) {
        precondition(!self.isBatchOpen, "the last batch must be durable before the log is erased")
        let end = max(self.lastPosition, self.snapshot?.metadata.position ?? .zero, self.damagedEnd ?? .zero)
        self.content.hardState.repairFloor = max(end, self.content.hardState.repairFloor ?? .zero)
        self.content.known = KnownEnd()
        try self.slots.write(self.content)
        self.current = nil
        self.snapshot = nil
        for name in try self.disk.list(self.directory).reversed() {
            guard LogSegment(name: name) != nil || SnapshotFile.position(name) != nil else { continue }
            try self.disk.remove("\(self.directory)/\(name)")
        }
        try self.disk.synchronizeDirectory(self.directory)
        self.segments = []
        self.stale = []
        self.next = LogRecord.Place()
        self.lastPosition = .zero
        self.pendingReset = nil
        self.isCut = false
    }

    /// Removes the segments that contain no valid entry after `index`.
    package func discard(through index: LogIndex) throws(EnvironmentError) {
        var isChanged = false
        while self.segments.count > 1, self.segments[0].lastIndex <= index {
            try self.disk.remove(self.path(self.segments.removeFirst()))
            isChanged = true
        }
        if isChanged { try self.disk.synchronizeDirectory(self.directory) }
    }
}
