import ClusterCore
import CoreTypes
import Environment
import Locks
import Platform
import RaftCore
import RaftStorage
import WireFormat

/// The storage of one replica, which executes the Raft core's requests in order on a dedicated thread and reports the
/// results.
///
/// All pending log writes are made durable in one batch. Snapshots are written part by part between log writes, so that
/// they do not delay the log.
final class ReplicaStorage: Sendable {
    enum Request: Sendable {
        case write(LogWrite)
        case discardLog(through: LogIndex)
        case saveSnapshot(SnapshotMetadata, of: any StateMachine)
        case storeChunk(SnapshotChunk)
        case installSnapshot(SnapshotMetadata)
        case readChunk(SnapshotChunkCommand)
        case stop
    }

    enum Event: Sendable {
        /// The storage has been opened.
        ///
        /// The payload is the recovered Raft state and the matching state machine.
        case opened(RecoveredState, any StateMachine)
        /// Writes have become durable.
        ///
        /// `took` is the duration of the whole batch.
        case stored(through: WriteID, took: Duration)
        case snapshotSaved(SnapshotMetadata)
        case snapshotFailed
        case snapshotInstalled(SnapshotMetadata, any StateMachine)
        case snapshotRejected
        case chunkRead(RaftMessage)
        /// The storage thread has exited without executing the pending requests.
        case failed(RaftStorageError)
        case stopped
    }

    private let waiting = Mutex<[Request]>([])
    private let wakeup = Wakeup()

    func submit(_ request: Request) {
        self.waiting.withLock { $0.append(request) }
        self.wakeup.signal()
    }

    /// Opens the storage and serves requests until it is stopped or fails.
    ///
    /// The last event reports whether it was stopped or failed. If the storage does not exist yet, it is initialised
    /// with `founding`.
    func run(
        disk: any Disk,
        directory: String,
        founding: RecoveredState,
        machine: any StateMachine.Type,
        report: @escaping @Sendable (Event) -> Void
    ) {
        do throws(RaftStorageError) {
            var worker = try StorageWorker(disk, directory, founding, machine, report)
            while try self.serve(&worker) {}
            report(.stopped)
        } catch {
            report(.failed(error))
        }
    }

    /// Serves the pending requests, or waits if there are none.
    ///
    /// Returns false after a stop request.
    private func serve(_ worker: inout StorageWorker) throws(RaftStorageError) -> Bool {
        let requests = self.waiting.withLock { waiting in
            defer { waiting = [] }
            return waiting
        }
        if requests.isEmpty {
            guard try !worker.continueSnapshot() else { return true }
            self.wakeup.wait(milliseconds: Self.idleMilliseconds)
            if self.waiting.withLock(\.isEmpty) { try worker.noteEnd() }
            return true
        }
        return try worker.perform(requests)
    }

    /// The idle time in milliseconds after which the log's end position is saved.
    private static let idleMilliseconds: Int64 = 1_000
}

/// The state owned by the storage thread of a ``ReplicaStorage``.
private struct StorageWorker {
    private let store: RaftLogStore
    private let clock = SystemMonotonicClock()
    private let machineType: any StateMachine.Type
    private let report: @Sendable (ReplicaStorage.Event) -> Void

    /// The local snapshot that is currently being written.
    private var saving: (writer: SnapshotFile.Writer, metadata: SnapshotMetadata, machine: any StateMachine, part: Int)?

    /// The snapshot that is being received from the leader, and the last log index that it covers.
    private var receiving: (writer: SnapshotFile.Writer, index: LogIndex)?

    /// The number of log bytes read and written since free memory was last returned to the kernel.
    private var heldBytes: Int

    /// The value of `heldBytes` at which free memory is returned to the kernel.
    ///
    /// Finding free memory takes time, and the allocator reuses memory that is not returned.
    private static let returnedBytes = 32 << 20

    /// The maximum length of a snapshot part.
    ///
    /// A longer length prefix means that the snapshot is damaged.
    private static let partBytesLimit = 1 << 30

    init(
        _ disk: any Disk,
        _ directory: String,
        _ founding: RecoveredState,
        _ machineType: any StateMachine.Type,
        _ report: @escaping @Sendable (ReplicaStorage.Event) -> Void
    ) throws(RaftStorageError) {
        try Self.found(founding, disk, directory)
        let store: RaftLogStore
        var state: RecoveredState
        (store, state) = try RaftLogStore.open(disk: disk, directory: directory)
        state.logByteCount = try Self.logByteCount(disk, directory)
        self.heldBytes = state.logByteCount
        self.store = store
        self.machineType = machineType
        self.report = report
        var machine = machineType.init()
        if let snapshot = store.snapshot { machine = try Self.restore(snapshot, as: machineType) }
        report(.opened(state, machine))
    }

    /// Creates the storage of a new replica atomically, by writing a temporary directory and renaming it.
    private static func found(
        _ founding: RecoveredState,
        _ disk: any Disk,
        _ directory: String
    ) throws(RaftStorageError) {
        let (parent, name) = Self.split(directory)
        // No group name contains a tilde, so the temporary directory cannot be the folder of another group.
        let draft = "\(directory)~.new"
        do {
            try disk.createDirectory(parent)
            let names = try disk.list(parent)
            guard !names.contains(name) else { return }
            if names.contains("\(name)~.new") {
                for file in try disk.list(draft) { try disk.remove("\(draft)/\(file)") }
                try disk.remove(draft)
            }
        } catch {
            throw .disk(error)
        }
        try RaftLogStore.create(founding, disk: disk, directory: draft)
        do {
            try disk.rename(draft, to: directory)
            try disk.synchronizeDirectory(parent)
        } catch {
            throw .disk(error)
        }
    }

    /// Returns the total size of the log files.
    private static func logByteCount(_ disk: any Disk, _ directory: String) throws(RaftStorageError) -> Int {
        do {
            var count = 0
            for name in try disk.list(directory) where name.hasPrefix("log-") {
                count += Int(try disk.openFile("\(directory)/\(name)").size)
            }
            return count
        } catch {
            throw .disk(error)
        }
    }

    private static func split(_ path: String) -> (parent: String, name: String) {
        let slash = path.lastIndex(of: "/") ?? path.startIndex
        return (String(path[..<slash]), String(path[path.index(after: slash)...]))
    }

    /// Executes requests in order.
    ///
    /// Returns false at a stop request, after completing the requests before it.
    mutating func perform(_ requests: [ReplicaStorage.Request]) throws(RaftStorageError) -> Bool {
        var writes: [LogWrite] = []
        for request in requests {
            if case .write(let write) = request {
                writes.append(write)
                continue
            }
            try self.flush(&writes)
            switch request {
            case .write: break
            case .discardLog(let index):
                do { try self.store.discard(through: index) } catch { throw .disk(error) }
                if self.heldBytes >= Self.returnedBytes {
                    HeapMemory.returnFree()
                    self.heldBytes = 0
                }
            case .saveSnapshot(let metadata, let machine): self.beginSaving(metadata, machine)
            case .storeChunk(let chunk): self.store(chunk)
            case .installSnapshot(let metadata): self.install(metadata)
            case .readChunk(let order): try self.read(order)
            case .stop: return false
            }
        }
        try self.flush(&writes)
        return true
    }

    private mutating func flush(_ writes: inout [LogWrite]) throws(RaftStorageError) {
        guard let last = writes.last else { return }
        let begin = self.clock.now
        self.heldBytes += writes.reduce(0) { $0 + $1.entries.reduce(0) { $0 + $1.byteCount } }
        do {
            try self.store.write(writes)
            try self.store.synchronize()
        } catch {
            throw .disk(error)
        }
        writes = []
        self.report(.stored(through: last.id, took: self.clock.now - begin))
    }

    /// Saves the log's end position.
    ///
    /// This is called when the replica is idle.
    func noteEnd() throws(RaftStorageError) {
        do { try self.store.noteEnd() } catch { throw .disk(error) }
    }

    // MARK: Saving

    private mutating func beginSaving(_ metadata: SnapshotMetadata, _ machine: any StateMachine) {
        // Only one snapshot can be in progress. One that is arriving from the leader takes priority, unless its
        // transfer was abandoned and the local log has since advanced beyond it.
        if let receiving, receiving.index <= metadata.position.index { self.receiving = nil }
        // Skipping the snapshot is safe, because the log still has all entries.
        guard self.receiving == nil, let writer = try? self.store.makeSnapshot() else {
            return self.report(.snapshotFailed)
        }
        self.saving = (writer, metadata, machine, 0)
    }

    /// Writes the next part of the snapshot in progress.
    ///
    /// Returns false if no snapshot is in progress.
    mutating func continueSnapshot() throws(RaftStorageError) -> Bool {
        guard var saving = self.saving else { return false }
        do {
            if let part = saving.machine.part(saving.part) {
                var frame = ByteWriter()
                frame.append(UInt32(part.count))
                try saving.writer.append(frame.bytes)
                try saving.writer.append(part)
                saving.part += 1
                self.saving = saving
                return true
            }
            self.saving = nil
            let metadata = saving.metadata
            try self.store.install(saving.writer, position: metadata.position, membership: metadata.membership)
            self.report(.snapshotSaved(self.store.snapshot?.metadata ?? metadata))
        } catch {
            self.saving = nil
            self.report(.snapshotFailed)
        }
        return true
    }

    // MARK: Receiving

    private mutating func store(_ chunk: SnapshotChunk) {
        if chunk.offset == 0 {
            if self.saving != nil {
                self.saving = nil
                self.report(.snapshotFailed)
            }
            // If the file cannot be created, installation fails later and the leader resends the snapshot.
            let index = chunk.snapshot.position.index
            self.receiving = (try? self.store.makeSnapshot()).map { ($0, index) }
        }
        do {
            try self.receiving?.writer.append(chunk.bytes)
        } catch {
            self.receiving = nil
        }
    }

    private mutating func install(_ metadata: SnapshotMetadata) {
        guard let writer = self.receiving?.writer else { return self.report(.snapshotRejected) }
        self.receiving = nil
        do {
            try self.store.install(writer, position: metadata.position, membership: metadata.membership)
            guard let snapshot = self.store.snapshot else { return self.report(.snapshotRejected) }
            let machine = try Self.restore(snapshot, as: self.machineType)
            self.report(.snapshotInstalled(snapshot.metadata, machine))
        } catch {
            self.report(.snapshotRejected)
        }
    }

    /// Reads a snapshot chunk for a follower.
    ///
    /// A damaged snapshot stops the storage. When it is reopened, the damage is detected and the missing data is
    /// fetched.
    private func read(_ order: SnapshotChunkCommand) throws(RaftStorageError) {
        guard let snapshot = self.store.snapshot, snapshot.metadata.position == order.snapshot.position else { return }
        self.report(.chunkRead(order.message(with: try snapshot.read(at: order.offset, count: order.byteCount))))
    }

    private static func restore(
        _ snapshot: SnapshotFile,
        as type: any StateMachine.Type
    ) throws(RaftStorageError) -> any StateMachine {
        var machine = type.init()
        var offset = 0
        let end = snapshot.metadata.byteCount
        while offset < end {
            var reader = ByteReader(try snapshot.read(at: offset, count: min(4, end - offset))[...])
            guard let count = reader.read(UInt32.self).map(Int.init),
                count <= min(Self.partBytesLimit, end - offset - 4),
                machine.restore(try snapshot.read(at: offset + 4, count: count)[...])
            else {
                throw .snapshotDamaged(
                    snapshot.metadata.position,
                    reason: "there is no valid snapshot part at byte \(offset)"
                )
            }
            offset += 4 + count
        }
        return machine
    }
}
