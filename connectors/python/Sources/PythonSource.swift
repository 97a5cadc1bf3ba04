internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Platform
internal import PythonProcess
internal import PythonProtocol
internal import Locks
internal import TableFormats
internal import WireFormat

/// A followed Python source, whose rows reach both languages as JSON messages.
struct PythonSource: StreamSource {
    let owner: PythonClass
    let schema: RowSchema
    let isForRecords: Bool
    let acknowledges: Bool
    let summary: String
    private let hasSplits: Bool

    init(_ owner: PythonClass, _ schema: RowSchema, isForRecords: Bool, mayAcknowledge: Bool) throws(QueryError) {
        let methods: Set<String> = try owner.methods(needing: ["read"])
        (self.owner, self.schema, self.isForRecords) = (owner, schema, isForRecords)
        (self.acknowledges, self.hasSplits) = (
            mayAcknowledge && methods.contains("acknowledge"), methods.contains("splits")
        )
        self.summary = "python \(owner.code.target) (\(methods.contains("acknowledge") ? "at least" : "exactly") once)"
    }

    /// The start of each split's name, so that another class does not inherit the positions.
    var prefix: String { "\(self.owner.code.target.split(separator: ":").last ?? "")/" }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] {
        do throws(PythonFailure) {
            let names: [String] = self.hasSplits ? try PythonInstance(self.owner, schema: self.schema).splits() : ["0"]
            return names.map { StreamSplit(name: self.prefix + $0, position: 0) }
        } catch {
            throw self.owner.connectorError(error)
        }
    }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) -> any StreamReader { PythonReader(self, wake: wake) }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        throw self.unbounded
    }
    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw self.unbounded
    }

    private var unbounded: ConnectorError { self.owner.call.error("only a stream can read it with :follow true") }
}

/// The thread that calls the source of one subtask, and the rows that it has fetched.
private final class Fetcher: Sendable {
    /// Consecutive lines of one split.
    struct Lines: Sendable {
        let split: Int
        let text: Buffer
        let positions: [Int64]
    }

    struct SplitState {
        let name: String

        /// The position after the last fetched row.
        var position: Int64
        var isOpen: Bool = false
        var isPaused: Bool = false

        /// Whether the source had no further row at the last request, and whether that has ever happened.
        var isIdle: Bool = false
        var hasCaughtUp: Bool = false

        /// The position before which rows must be acknowledged, and that of the last acknowledgement.
        var durable: Int64
        var acknowledged: Int64
    }

    struct State {
        var splits: [SplitState] = []
        var ready: [Lines] = []
        var failure: ConnectorError?
        var hasEnded: Bool = false
    }

    /// The number of fetched batches at which the thread waits.
    private static let readyLimit: Int = 2
    private static let idleMilliseconds: Int64 = 20

    let state = Mutex(State())
    let wakeup = Wakeup()
    let ended = Wakeup()
    let isClosed = Atomic<Bool>(false)
    let isAbandoned = Atomic<Bool>(false)
    private let source: PythonSource
    private let wake: @Sendable () -> Void

    init(_ source: PythonSource, wake: @escaping @Sendable () -> Void) { (self.source, self.wake) = (source, wake) }

    func run() {
        do throws(PythonFailure) {
            let instance = try PythonInstance(self.source.owner, schema: self.source.schema) {
                self.isAbandoned.load(ordering: .relaxed)
            }
            let fields = self.source.schema.fields
            let records = RecordLines(fields, self.source.owner.call)
            let encoder = JSONRowEncoder(fields, isArray: false, keepsNames: true)
            let encode: Encoder = self.source.isForRecords ? records.encode : encoder.encode
            while !self.isClosed.load(ordering: .acquiring) {
                try self.acknowledge(instance)
                if try !self.fetch(instance, encode) { self.wakeup.wait(milliseconds: Self.idleMilliseconds) }
            }
            try self.acknowledge(instance)
        } catch {
            self.state.withLock { $0.failure = self.source.owner.connectorError(error) }
        }
        self.state.withLock { $0.hasEnded = true }
        self.ended.signal()
        if !self.isClosed.load(ordering: .acquiring) { self.wake() }
    }

    private typealias Encoder = (ColumnBatch, (Bytes) throws(QueryError) -> Void) throws(QueryError) -> Void

    private func acknowledge(_ instance: PythonInstance) throws(PythonFailure) {
        guard self.source.acknowledges else { return }
        for (index, split) in self.state.withLock({ $0.splits }).enumerated() where split.durable > split.acknowledged {
            try instance.request("acknowledge", ["split": .string(split.name), "position": .integer(split.durable)])
            self.state.withLock { $0.splits[index].acknowledged = split.durable }
        }
    }

    /// Asks once for the rows of each split, and returns whether any had some.
    private func fetch(_ instance: PythonInstance, _ encode: Encoder) throws(PythonFailure) -> Bool {
        let fields: [Field] = self.source.schema.fields
        var hasFetched: Bool = false
        for (index, split) in self.state.withLock({ $0.splits }).enumerated() where !split.isPaused {
            while self.state.withLock({ $0.ready.count }) >= Self.readyLimit, !self.isClosed.load(ordering: .acquiring)
            {
                try self.acknowledge(instance)
                self.wakeup.wait(milliseconds: Self.idleMilliseconds)
            }
            guard !self.isClosed.load(ordering: .acquiring) else { break }
            let piece = try instance.read(
                split.name,
                from: split.position,
                restarts: !split.isOpen,
                Array(fields.indices),
                of: fields
            )
            var text: [UInt8] = []
            do { if piece.rows.count > 0 { try encode(piece.rows) { text += $0.array } } } catch {
                throw PythonFailure(.invalid, error.message, help: error.help)
            }
            let lines = Lines(split: index, text: Buffer(copying: text), positions: piece.positions)
            self.state.withLock { state in
                (state.splits[index].isOpen, state.splits[index].isIdle) = (true, piece.isIdle)
                if piece.isIdle { state.splits[index].hasCaughtUp = true }
                guard let last = lines.positions.last else { return }
                state.splits[index].position = last + 1
                state.ready.append(lines)
            }
            hasFetched = hasFetched || !piece.isIdle
            if piece.rows.count > 0 || piece.isIdle != split.isIdle { self.wake() }
        }
        return hasFetched
    }
}

private final class PythonReader: StreamReader {
    /// The time for which closing waits for the last acknowledgements.
    private static let closingMilliseconds: Int64 = 5_000

    private let fetcher: Fetcher
    private let prefix: String
    private var isStarted: Bool = false
    private var indexes: [String: Int] = [:]

    /// The batch that is being delivered, with the number of its delivered rows and bytes.
    private var current: (lines: Fetcher.Lines, row: Int, offset: Int)?

    init(_ source: PythonSource, wake: @escaping @Sendable () -> Void) {
        (self.fetcher, self.prefix) = (Fetcher(source, wake: wake), source.prefix)
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        self.fetcher.state.withLock { state in
            for split in splits {
                self.indexes[split.name] = state.splits.count
                let (name, position) = (String(split.name.trimmingPrefix(self.prefix)), split.position)
                state.splits.append(.init(name: name, position: position, durable: position, acknowledged: position))
            }
        }
        guard !splits.isEmpty, !self.isStarted else { return }
        do { try DetachedThread.start(name: "py-source", body: self.fetcher.run) } catch {
            throw ConnectorError(.external, retry: .after(.seconds(1)), "\(error)")
        }
        self.isStarted = true
    }

    func setPaused(_ split: Int, _ isPaused: Bool) {
        self.fetcher.state.withLock { $0.splits[split].isPaused = isPaused }
    }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        if self.current.map({ $0.row == $0.lines.positions.count }) ?? true {
            let (next, failure) = self.fetcher.state.withLock {
                ($0.ready.isEmpty ? nil : $0.ready.removeFirst(), $0.failure)
            }
            self.current = next.map { ($0, 0, 0) }
            if next == nil, let failure { throw failure }
            if next != nil { self.fetcher.wakeup.signal() }
        }
        guard case (let lines, var row, var offset)? = self.current else { return }
        let text: Bytes = lines.text.bytes
        while row < lines.positions.count, !block.isFull {
            var end: Int = offset
            while end < text.count, text[end] != UInt8(ascii: "\n") { end += 1 }
            let value = unsafe UnsafeRawBufferPointer(start: text.base + offset, count: end - offset)
            unsafe block.append(
                StreamMessage(
                    value: value,
                    key: nil,
                    timestamp: nil,
                    position: lines.positions[row],
                    split: lines.split
                )
            )
            (row, offset) = (row + 1, min(end + 1, text.count))
        }
        self.current = (lines, row, offset)
    }

    func endPosition(of split: Int) -> Int64? {
        self.fetcher.state.withLock { $0.splits[split].isIdle ? $0.splits[split].position : nil }
    }

    func advance(of split: Int) -> SplitAdvance {
        self.fetcher.state.withLock {
            $0.splits[split].hasCaughtUp ? .caughtUp : $0.splits[split].isOpen ? .reading : .unanswered
        }
    }

    /// Receives the positions of a durable checkpoint, before which a queue may forget its rows.
    func publish(_ positions: [StreamSplit]) {
        self.fetcher.state.withLock { state in
            for split in positions {
                guard let index = self.indexes[split.name] else { continue }
                state.splits[index].durable = max(state.splits[index].durable, split.position)
            }
        }
        self.fetcher.wakeup.signal()
    }

    func close() {
        self.fetcher.isClosed.store(true, ordering: .releasing)
        self.fetcher.wakeup.signal()
        if self.isStarted, !self.fetcher.state.withLock({ $0.hasEnded }) {
            self.fetcher.ended.wait(milliseconds: Self.closingMilliseconds)
        }
        self.fetcher.isAbandoned.store(true, ordering: .relaxed)
    }
}
