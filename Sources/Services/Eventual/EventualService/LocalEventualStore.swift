package import Engine
package import Environment
package import EventualCore
package import FluentSyntax
internal import Locks
internal import Platform

/// The eventually consistent data of this process, with the thread that stores and replicates it.
///
/// Calls from programs change the replica under one lock and return. The thread collects the writes into a step,
/// appends the step's records to the log, and then sends its messages.
///
/// Isolation: any thread. ``close()`` must be called last.
package final class LocalEventualStore: EventualStore {
    /// The disk, network and logging configuration of a store.
    package struct Configuration: Sendable {
        /// The data directory, or nil to keep the data in memory only.
        package var directory: String?
        package var disk: any Disk = PrivateDisk()
        package var changeTime: @Sendable (_ path: String) -> Int64? = { FileChangeTime.of($0) }

        /// This node's number and a function that sends a message on a best-effort basis, or nil for a single-node
        /// cluster.
        package var link: (node: UInt32, send: @Sendable (_ message: [UInt8], _ node: UInt32) -> Void)?
        package var warn: @Sendable (String) -> Void

        package init(directory: String?, warn: @escaping @Sendable (String) -> Void) {
            (self.directory, self.warn) = (directory, warn)
        }
    }

    typealias Reply = Result<[EventualRow], EvaluationError.Code>

    /// A handle on which a thread blocks until a replica step produces its reply.
    final class Waiter: Sendable {
        private let reply = Mutex<Reply?>(nil)
        private let wakeup = Wakeup()

        func resume(_ reply: Reply) {
            self.reply.withLock { $0 = reply }
            self.wakeup.signal()
        }

        func wait() throws(EvaluationError.Code) -> [EventualRow] {
            while true {
                if let reply = self.reply.withLock({ $0 }) { return try reply.get() }
                self.wakeup.wait()
            }
        }
    }

    struct State: ~Copyable {
        /// The replica, excluding increments that are still buffered.
        private var stored: EventualReplica
        private var cache = ReadCache()
        var increments = IncrementBuffer()
        var inputs: [EventualReplica.Input] = []
        var inputBytes = 0
        var lastRequest: UInt64
        var waiters: [UInt64: Waiter] = [:]
        var flushes: [Waiter] = []

        /// The number of pending requests.
        ///
        /// It includes the requests that apply committed writes, which no thread waits for.
        var openRequestCount = 0

        /// The error that every write throws while records cannot be written to disk.
        var failure: EvaluationError.Code?
        var isClosed = false

        init(replica: EventualReplica, lastRequest: UInt64) {
            self.stored = replica
            self.lastRequest = lastRequest
        }

        /// The replica with all increments applied.
        var replica: EventualReplica {
            mutating _read {
                self.increments.drain(into: &self.stored)
                yield self.stored
            }
            _modify {
                self.increments.drain(into: &self.stored)
                self.cache.removeAll()
                yield &self.stored
            }
        }

        mutating func copyValue(of key: Bytes, in collection: Int, to buffer: inout ByteBuffer) -> Bool {
            self.increments.drain(into: &self.stored)
            return self.cache.copyValue(of: key, in: collection, from: self.stored, to: &buffer)
        }

        /// Applies a write if this node stores the key.
        ///
        /// Also returns whether the replica already had unpublished writes.
        mutating func write(
            _ change: EventualChange,
            to key: [UInt8],
            in collection: Int,
            at moment: () -> EventualReplica.Moment
        ) throws(EvaluationError.Code) -> (isApplied: Bool, wasDirty: Bool) {
            let wasDirty = self.stored.isDirty
            guard case .increment = change else {
                return (try self.replica.write(change, to: key, in: collection, at: moment), wasDirty)
            }
            // Increments commute, so the buffered increments need not be applied first.
            self.cache.removeAll()
            guard try self.stored.write(change, to: key, in: collection, at: moment) else { return (false, wasDirty) }
            self.increments.insert(key, in: collection, of: self.stored)
            return (true, wasDirty)
        }

        mutating func submit(_ operation: EventualReplica.Operation, in collection: Int) -> UInt64 {
            self.lastRequest += 1
            self.openRequestCount += 1
            self.inputs.append(.request(self.lastRequest, collection: collection, operation))
            return self.lastRequest
        }
    }

    /// The maximum total size of the incoming messages that are queued for the next step.
    ///
    /// Messages beyond this limit are dropped, and anti-entropy repairs the loss.
    private static let inputBytesLimit = 64 << 20

    let configuration: Configuration
    let state: Mutex<State>
    let wakeup = Wakeup()
    let sentBytes = Atomic(0)
    private let clockOffset: Int64
    private let thread = Mutex<PinnedThreads?>(nil)

    /// Reads the stored data and starts the thread.
    package init(_ configuration: Configuration) throws(EnvironmentError) {
        let entropy = SystemEntropy()
        var replica = EventualReplica(node: configuration.link?.node ?? 1, seed: entropy.next())
        var log: EventualLog?
        if let directory = configuration.directory {
            log = try EventualLog(disk: configuration.disk, directory: directory, changeTime: configuration.changeTime)
            { replica.restore($0) }
        }
        for path in log?.damaged ?? [] {
            let repair = configuration.link == nil ? "" : " and will be recovered from other nodes if possible"
            configuration.warn(
                "'\(path)' is damaged or ends in an incomplete write; the affected writes are skipped\(repair)"
            )
        }
        var now = replica.restoredMoment?.now ?? 0
        // A cluster node ignores its own downtime, so that an incorrect wall clock cannot expire entries for the whole
        // cluster.
        if configuration.link == nil, let wall = replica.restoredMoment?.wall {
            now += max(0, SystemWallClock().millisecondsSince1970 - wall)
        }
        replica.start(isComplete: log?.damaged.isEmpty == true && log?.isOriginal == true, now: now)
        if configuration.link == nil { replica.use(EventualMembers(replicas: [replica.node])) }
        self.configuration = configuration
        self.clockOffset = now - SystemMonotonicClock().nanoseconds / 1_000_000
        self.state = Mutex(State(replica: replica, lastRequest: entropy.next() >> 2))
        try self.thread.withLock { [log] thread throws(EnvironmentError) in
            thread = try PinnedThreads(count: 1, name: "weir-crdt", isPinned: false) { _ in self.run(log) }
        }
    }

    /// Writes the remaining records to disk and stops the thread.
    package func close() {
        self.state.withLock { state in
            state.isClosed = true
            state.failure = state.failure ?? Self.closed
        }
        self.wakeup.signal()
        self.thread.withLock { $0 = nil }
    }

    static let closed = EvaluationError.Code.unavailable("cannot use eventually consistent data: the node is stopping")

    var now: Int64 { SystemMonotonicClock().nanoseconds / 1_000_000 + self.clockOffset }

    var moment: EventualReplica.Moment {
        EventualReplica.Moment(now: self.now, wall: SystemWallClock().millisecondsSince1970)
    }

    // MARK: The cluster

    package func use(_ members: EventualMembers) {
        self.state.withLock { $0.inputs.append(.members(members)) }
        self.wakeup.signal()
    }

    /// Queues a message from another node.
    ///
    /// A message that this version cannot read is dropped.
    package func receive(_ bytes: [UInt8], from node: UInt32) {
        guard let message = try? EventualMessage(bytes, now: self.now) else { return }
        let isTaken = self.state.withLock { state in
            guard state.failure == nil, state.inputBytes < Self.inputBytesLimit else { return false }
            state.inputBytes += bytes.count
            state.inputs.append(.received(message, from: node))
            return true
        }
        if isTaken { self.wakeup.signal() }
    }

    /// Whether this node has writes that no replica has acknowledged.
    package var hasHandoffs: Bool {
        self.state.withLock { $0.openRequestCount > 0 || $0.replica.isDirty || $0.replica.handoffCount > 0 }
    }

    // MARK: Calls from programs

    package func open(_ collection: EventualCollection) throws(EvaluationError.Code) -> Int {
        try self.state.withLock { state throws(EvaluationError.Code) in try state.replica.open(collection) }
    }

    package func read(_ key: [UInt8], in collection: Int, mayWait: Bool) throws(EvaluationError.Code) -> EventualValue?
    {
        if let value = self.state.withLock({ $0.replica.read(key, in: collection) { self.now } }) { return value }
        guard mayWait else { throw .cancelled }
        return try self.request(.read(key), in: collection).first?.value
    }

    package func copyValue(of key: Bytes, in collection: Int, to buffer: inout ByteBuffer) -> Bool {
        self.state.withLock { $0.copyValue(of: key, in: collection, to: &buffer) }
    }

    package func addIfBuffered(_ amount: Int64, to key: Bytes, in collection: Int) -> Bool {
        self.state.withLock { $0.failure == nil && $0.increments.add(amount, to: key, in: collection) }
    }

    package func write(_ change: EventualChange, to key: [UInt8], in collection: Int) throws(EvaluationError.Code) {
        let (isApplied, wasDirty) = try self.state.withLock { state throws(EvaluationError.Code) in
            if let failure = state.failure { throw failure }
            return try state.write(change, to: key, in: collection) { self.moment }
        }
        if !isApplied {
            _ = try self.request(.write(key, change, isChecked: true), in: collection)
        } else if !wasDirty {
            self.wakeup.signal()
        }
    }

    package func checkWritable(_ change: EventualChange) throws(EvaluationError.Code) {
        try self.state.withLock { state throws(EvaluationError.Code) in
            if let failure = state.failure { throw failure }
            if change != .remove { try state.replica.checkCapacity() }
        }
    }

    package func apply(_ writes: [EventualWrite]) {
        guard !writes.isEmpty else { return }
        let moment = self.moment
        self.state.withLock { state in
            for write in writes {
                let (key, change, collection) = (write.key, write.change, write.collection)
                // An unchecked write does not throw.
                guard (try? state.replica.write(change, to: key, in: collection, isChecked: false) { moment }) == false
                else { continue }
                _ = state.submit(.write(key, change, isChecked: false), in: collection)
            }
        }
        self.wakeup.signal()
    }

    package func scan(_ collection: Int, prefix: [UInt8]) throws(EvaluationError.Code) -> [EventualRow] {
        // Take a copy-on-write snapshot, so that the scan runs without the lock.
        let replica = self.state.withLock { $0.replica }
        if let rows = replica.scan(collection, prefix: prefix, now: self.now) { return rows }
        return try self.request(.scan(prefix: prefix), in: collection)
    }

    /// The collections that any node has opened.
    package var collections: [EventualCollection] { self.state.withLock { $0.replica.declarations } }

    /// Returns all entries of a collection with their times to live.
    package func export(_ collection: EventualCollection) throws(EvaluationError.Code) -> [EventualRow] {
        try self.request(.export, in: try self.open(collection))
    }

    package func changes(of collection: Int, after position: UInt64?) throws(EvaluationError.Code) -> EventualChanges {
        let changes = self.state.withLock { $0.replica.changes(of: collection, after: position, now: self.now) }
        guard position == nil else { return changes }
        // Existing entries are fetched from the other nodes first, so that they are not reported as changes. If those
        // nodes are unreachable, their entries are reported when they arrive.
        _ = try? self.request(.scan(prefix: Self.prefixOfNoKey), in: collection)
        return self.state.withLock { $0.replica.changes(of: collection, after: nil, now: self.now) }
    }

    private static let prefixOfNoKey: [UInt8] = [0]

    package func flush() throws(EvaluationError.Code) {
        let waiter = Waiter()
        try self.state.withLock { state throws(EvaluationError.Code) in
            if let failure = state.failure { throw failure }
            state.flushes.append(waiter)
        }
        self.wakeup.signal()
        _ = try waiter.wait()
    }

    private func request(
        _ operation: EventualReplica.Operation,
        in collection: Int
    ) throws(EvaluationError.Code) -> [EventualRow] {
        let waiter = Waiter()
        try self.state.withLock { state throws(EvaluationError.Code) in
            if let failure = state.failure { throw failure }
            let number = state.submit(operation, in: collection)
            state.waiters[number] = waiter
        }
        self.wakeup.signal()
        return try waiter.wait()
    }
}
