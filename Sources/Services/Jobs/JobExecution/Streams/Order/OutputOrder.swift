internal import ConnectorKit
internal import Environment
internal import Locks
internal import Platform
internal import Storage

/// The ordering of one sink's output by event time, which its writers and its delivery share.
///
/// Isolation: any thread.
final class OutputOrder: Sendable {
    private struct State {
        var newest: Int64 = .min
        var hasNewOutput: Bool = false
        var hasSeveralSplits = false
        var hasWarned = false
    }

    private let directory: String
    let memoryBytes: Int
    private let warn: @Sendable (String) -> Void
    private let state = Mutex(State())

    /// Whether each writer's order is always kept, so that waiting for a backlog would not improve the order.
    let onlyMerges: Bool

    /// The check of the delivered records, or nil if their times need not be in order.
    let disorder: DisorderWatch?

    init(
        directory: String,
        memoryBytes: Int,
        onlyMerges: Bool,
        disorder: DisorderWatch? = nil,
        warn: @escaping @Sendable (String) -> Void
    ) {
        self.disorder = disorder
        self.directory = directory
        self.memoryBytes = memoryBytes
        self.onlyMerges = onlyMerges
        self.warn = warn
    }

    var hasSeveralSplits: Bool { self.state.withLock { $0.hasSeveralSplits } }

    /// Whether the interleaving of splits can put the output out of order.
    var sorts: Bool { !self.onlyMerges && self.hasSeveralSplits }

    /// The newest event time of the output of this run, and whether there is output since the last barrier.
    var newest: Int64 { self.state.withLock { $0.newest } }
    var hasNewOutput: Bool { self.state.withLock { $0.hasNewOutput } }

    func noteSplits(count: Int) { self.state.withLock { $0.hasSeveralSplits = count > 1 } }

    func noteWritten(_ records: OutputBlock, from first: Int) {
        var newest = Int64.min
        for index in first..<records.count where !self.onlyMerges { newest = max(newest, records.eventTime(index)) }
        self.noteOutput(newest: min(newest, SystemWallClock().millisecondsSince1970))
    }

    func noteOutput(newest: Int64) {
        self.state.withLock { ($0.newest, $0.hasNewOutput) = (max($0.newest, newest), true) }
    }

    /// Returns whether there is output since the last call.
    @discardableResult
    func takeNewOutput() -> Bool { self.state.withLock { exchange(&$0.hasNewOutput, with: false) } }

    func makeSorter() -> OutboxSorter {
        let now = SystemWallClock().millisecondsSince1970
        return OutboxSorter(directory: self.directory, on: LocalDisk(), memoryBytes: self.memoryBytes, now: now)
    }

    /// Returns the records of the given files in order, or only merged if the disk is too full for a sort.
    func merge(_ tokens: [String], with sorter: OutboxSorter) throws(CheckpointError) -> RecordMerge {
        do {
            let merge = try sorter.merge(tokens, sorts: self.sorts)
            if sorter.hasOverflowed { self.report("its keys do not fit in memory; increase --memory") }
            return merge
        } catch {
            try self.tolerateFullDisk(error)
            sorter.removeScratchFiles()
            return try self.makeSorter().merge(tokens, sorts: false)
        }
    }

    /// Moves all records into the first of the given files, in order.
    ///
    /// No stored checkpoint may refer to the files, because they are not replaced atomically.
    func rewrite(_ tokens: [String]) throws(CheckpointError) {
        guard tokens.count > (self.hasSeveralSplits ? 0 : 1) else { return }
        let (sorter, disk) = (self.makeSorter(), LocalDisk())
        defer { sorter.removeScratchFiles() }
        let drafts = tokens.map { _ in sorter.makeScratchPath() }
        do {
            var merge = try self.merge(tokens, with: sorter)
            for draft in drafts { try merge.write(to: draft, on: disk) }
        } catch {
            return try self.tolerateFullDisk(error)
        }
        do {
            for (draft, token) in zip(drafts, tokens) { try disk.rename(draft, to: "\(self.directory)/\(token)") }
            try disk.synchronizeDirectory(self.directory)
        } catch {
            throw .disk(error)
        }
    }

    private func tolerateFullDisk(_ error: CheckpointError) throws(CheckpointError) {
        guard case .disk(let cause) = error, cause.reason == .noSpace else { throw error }
        self.report("the disk of '\(self.directory)' is full")
    }

    private func report(_ reason: String) {
        guard !self.state.withLock({ exchange(&$0.hasWarned, with: true) }) else { return }
        self.warn(
            "a checkpoint's output is not sorted by event time, so its readers may drop records as late: \(reason)"
        )
    }
}
