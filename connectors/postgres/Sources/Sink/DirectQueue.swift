internal import Columns
internal import ConnectorKit
internal import Dispatch
internal import Synchronization

/// The output of a stream without checkpoints, which all subtasks write through one connection in the background.
///
/// The transactions have a marker too, so that an outage duplicates no rows.
final class DirectQueue: Sendable {
    fileprivate struct State {
        var bytes: [UInt8] = []

        /// The number of the transaction that will contain `bytes`, and that of the last committed one.
        var number: Int64 = 1
        var committed: Int64 = 0
        var wakes: [ObjectIdentifier: @Sendable () -> Void] = [:]
        var warning: String?
        var failure: ConnectorError?
    }

    /// The size of the waiting output at which writers accept no more.
    private static let bytesLimit = 4 << 20

    /// The time for which output is collected before it is written.
    private static let lingerMilliseconds = 100

    fileprivate let state = Mutex(State())
    private let target: SinkTarget

    /// The stream that has prepared the sink.
    private let owner = ConnectorCaller.current
    private let session: Mutex<MarkedSession>
    private let thread = DispatchQueue(label: "weir-postgres")

    init(_ target: SinkTarget) {
        self.target = target
        self.session = Mutex(MarkedSession(target, id: nil, isOfStream: true))
    }

    /// Queues records, and returns the number of their transaction, or nil if the queue is full.
    fileprivate func add(
        _ records: OutputBlock,
        from first: Int,
        after header: [UInt8]
    ) throws(ConnectorError) -> Int64? {
        try self.state.withLock { state throws(ConnectorError) in
            if let failure = state.failure { throw failure }
            guard state.bytes.count < Self.bytesLimit else { return nil }
            let number = state.number
            if state.bytes.isEmpty {
                self.thread.asyncAfter(deadline: .now() + .milliseconds(Self.lingerMilliseconds)) { self.write(number) }
            }
            state.bytes += header
            unsafe records.withBytes(from: first) { unsafe state.bytes.append(contentsOf: $0) }
            if state.bytes.count >= Self.bytesLimit { self.thread.async { self.write(number) } }
            return number
        }
    }

    private func write(_ number: Int64) {
        let output = self.state.withLock { state -> Buffer? in
            guard state.number == number, state.failure == nil else { return nil }
            state.number += 1
            return Buffer(copying: exchange(&state.bytes, with: []))
        }
        guard let output else { return }
        self.update { _ in }
        let warn: @Sendable (String) -> Void = { text in
            Outage.log(text)
            self.update { $0.warning = text }
        }
        do {
            let caller = ConnectorCaller(warn: warn, warnOfLoss: { (self.owner?.reportLoss ?? Outage.log)($0) }) {
                self.state.withLock { $0.wakes.isEmpty }
            }
            try caller.run { () throws(PostgresError) in
                try self.target.address.outage.waiting { () throws(PostgresError) in try self.attempt(number, output) }
            }
            self.update { ($0.committed, $0.warning) = (number, nil) }
        } catch {
            // An idle stream would not call its writers, and so would not report the failure.
            if error != .interrupted { Outage.log(self.target.error(error).message) }
            self.update { $0.failure = self.target.error(error) }
        }
    }

    private func attempt(_ number: Int64, _ output: Buffer) throws(PostgresError) {
        try self.session.withLock { session throws(PostgresError) in
            _ = try session.deliver(number, recorded: number - 1) { text in
                text.append(output.bytes)
                return false
            }
        }
    }

    private func update(_ change: @Sendable (inout State) -> Void) {
        // The lock is held so that no writer is woken after it has been closed.
        self.state.withLock { state in
            change(&state)
            for wake in state.wakes.values { wake() }
        }
    }

    /// Removes the marker, unless a transaction is in progress.
    func finish() { _ = self.session.withLockIfAvailable { $0.forget() } }
}

/// The writer of one subtask to a ``DirectQueue``.
final class DirectWriter: StreamWriter {
    private let queue: DirectQueue

    /// The number of the transaction that contains the last accepted record.
    private var number: Int64 = 0

    /// The last header, which is repeated because a block may arrive in pieces with other writers' output between them.
    private var header: [UInt8] = []

    init(_ queue: DirectQueue, wake: @escaping @Sendable () -> Void) {
        self.queue = queue
        let id = ObjectIdentifier(self)
        queue.state.withLock { $0.wakes[id] = wake }
    }

    var warning: String? { self.queue.state.withLock { $0.failure?.message ?? $0.warning } }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        guard first < records.count, let number = try self.queue.add(records, from: first, after: self.header) else {
            return 0
        }
        for index in (first..<records.count).reversed() {
            let header = unsafe records.withRecord(index) { _, value, _ -> [UInt8]? in
                guard let value = unsafe value, let base = value.baseAddress else { return nil }
                let record = unsafe Bytes(base, count: value.count)
                return LineLayout.isHeader(record) ? record.lineEnd(from: 0).map { record[0..<$0].array } : nil
            }
            guard let header else { continue }
            self.header = header
            break
        }
        self.number = number
        return records.count - first
    }

    func flush() throws(ConnectorError) -> Bool {
        let (failure, committed) = self.queue.state.withLock { ($0.failure, $0.committed) }
        if let failure { throw failure }
        return committed >= self.number
    }

    func close() {
        let id = ObjectIdentifier(self)
        self.queue.state.withLock { $0.wakes[id] = nil }
    }
}
