internal import ConnectorKit
internal import Engine
internal import Platform

/// The rows of a table over a topic or over the changes of a database.
///
/// Each poll adds a layer, and a layer is merged into the one below it when it reaches a quarter of that one's size.
final class LogFeed: TableFeed {
    private let table: RecordTable
    private let source: any StreamSource
    private let bytesLimit: Int
    private let reader: any StreamReader
    /// The same reader, if the messages describe the changes of a database.
    private let changes: (any TransactionalReader)?
    private var splits: [StreamSplit] = []
    private var positions: [Int64] = []
    /// The ends that the splits had at some time, which the reader passes even if it never reaches the current ends.
    private var target: (time: Int64, ends: [Int64])?
    /// The time of the last check whether a migration has changed rows without logging them.
    private var checkedAt: Duration = SystemMonotonicClock().now
    private static let catalogInterval = Duration.seconds(2)
    private let block = MessageBlock(capacity: 1_024)
    /// The ``LookupTableBuilder/rowKeys`` of all layers.
    private var rowKeys: [[UInt8]: [UInt8]] = [:]
    /// The estimated size of an entry of ``rowKeys``.
    private static let rowKeyBytes: Int = 160

    private(set) var layers: [LookupTable] = []
    private(set) var completeTime: Int64 = .min
    let wakeup: Wakeup
    var summary: String { self.source.summary }
    var pauseMilliseconds: Int64 { 50 }
    var waitsForCheckpoint: Bool { false }

    /// The timeout for receiving the next message before the end has been reached.
    private static let silenceTimeout = Duration.seconds(60)
    private static let blocksPerLayer: Int = 64
    private static let growthRatio: Int = 4

    /// Reads the source up to the end that it first reports.
    init(_ table: RecordTable, _ source: any StreamSource, bytesLimit: Int) throws(ConnectorError) {
        let wakeup = Wakeup()
        (self.table, self.source, self.bytesLimit, self.wakeup) = (table, source, bytesLimit, wakeup)
        let found: [StreamSplit]
        if let log = source.capabilities.transactions {
            found = try log.discoverSplits(of: [log], known: [[]], owner: nil)
            let reader: any TransactionalReader = log.makeReaders(of: [log], scratchDirectory: nil) { wakeup.signal() }[
                0
            ]
            (self.reader, self.changes) = (reader, reader)
        } else {
            found = try source.discoverLaterSplits()
            (self.reader, self.changes) = (try source.makeStreamReader { wakeup.signal() }, nil)
        }
        try self.add(found)
        var builder: LookupTableBuilder = self.makeBuilder(over: [])
        let clock = SystemMonotonicClock()
        var lastMessageAt: Duration = clock.now
        while self.completeTime == .min {
            let hasMessages: Bool = try self.read(into: &builder)
            self.noteEnds()
            if hasMessages { lastMessageAt = clock.now }
            guard !hasMessages, self.completeTime == .min else { continue }
            guard clock.now - lastMessageAt < Self.silenceTimeout else { throw self.silence }
            wakeup.wait(milliseconds: self.pauseMilliseconds)
        }
        do { self.layers = [try builder.finish()] } catch { throw table.failure(error) }
    }

    deinit { self.reader.close() }

    /// Returns the rows that the source had at the start.
    func closed() -> LookupTable { self.layers[0] }

    private func add(_ found: [StreamSplit]) throws(ConnectorError) {
        let known = Set(self.splits.map(\.name))
        let new: [StreamSplit] = found.filter { !known.contains($0.name) }
        guard !new.isEmpty else { return }
        try self.reader.add(new)
        (self.splits, self.positions, self.target) = (self.splits + new, self.positions + new.map(\.position), nil)
    }

    private func makeBuilder(over base: [LookupTable]) -> LookupTableBuilder {
        LookupTableBuilder(
            self.table.definition,
            bytesLimit: self.bytesLimit,
            warnings: self.table.warnings,
            over: base
        )
    }

    /// Adds one block of messages, and returns false if there was none.
    private func read(into builder: inout LookupTableBuilder) throws(ConnectorError) -> Bool {
        try self.reader.poll(into: self.block)
        try self.addBlock(to: &builder)
        return self.block.count > 0
    }

    private func addBlock(to builder: inout LookupTableBuilder) throws(ConnectorError) {
        swap(&builder.rowKeys, &self.rowKeys)
        defer { swap(&builder.rowKeys, &self.rowKeys) }
        guard builder.rowKeys.count <= self.bytesLimit / Self.rowKeyBytes else {
            throw self.table.failure(.tooLarge(bytesLimit: self.bytesLimit))
        }
        for index in 0..<self.block.count {
            let message: StreamMessage = self.block[index]
            self.positions[message.split] = message.position + 1
            let name: String = self.splits[message.split].name
            do {
                if self.changes == nil {
                    try builder.add(message, ofSplit: name)
                } else {
                    try builder.add(change: message, ofSplit: name)
                }
            } catch {
                try self.skip(error)
            }
        }
    }

    /// Reports a malformed message, or throws unless the job has chosen to skip failed records.
    private func skip(_ error: LookupTableError) throws(ConnectorError) {
        let failure: ConnectorError = self.table.failure(error)
        if case .tooLarge = error { throw failure }
        guard self.changes == nil else { throw failure }
        guard self.table.skipsErrors else {
            throw ConnectorError(
                .user,
                retry: .never,
                "\(failure.message); a stream with :on-error 'skip omits such messages"
            )
        }
        self.table.warnings?.report("a lookup table omits a message: \(error)", about: "messages of \(self.summary)")
    }

    /// Advances ``completeTime`` if the reader has passed ends that the source has confirmed.
    private func noteEnds() {
        if let changes = self.changes {
            guard changes.position > 0, changes.allowsBarrier else { return }
            self.positions[0] = changes.position
            changes.noteCheckpoint()
            changes.release(before: changes.position)
        }
        let now: Int64 = SystemWallClock().millisecondsSince1970
        let age: Int64? = self.reader.capabilities.remote.map { $0.confirmEnds() } ?? 0
        let ends: [Int64] = self.splits.indices.compactMap(self.reader.endPosition)
        guard ends.count == self.splits.count else { return }
        let current = (time: age.map { now - $0 } ?? max(self.completeTime, .min + 1), ends: ends)
        for goal in [self.target, current].compactMap(\.self) {
            guard self.splits.indices.allSatisfy({ self.positions[$0] >= min(goal.ends[$0], ends[$0]) }) else {
                return self.target = goal
            }
            (self.completeTime, self.target) = (max(self.completeTime, goal.time), nil)
        }
    }

    /// Returns whether the table must be loaded again, because the database has changed rows without logging them.
    func hasMissedChanges() -> Bool {
        guard SystemMonotonicClock().now - self.checkedAt >= Self.catalogInterval else { return false }
        defer { self.checkedAt = SystemMonotonicClock().now }
        do { try self.source.capabilities.checkDiscovery?() } catch { return true }
        return false
    }

    func poll() throws(ConnectorError) -> Bool {
        if self.changes == nil, self.reader.capabilities.remote?.checkForNewSplits() == true {
            try self.add((try? self.source.discoverLaterSplits()) ?? [])
        }
        defer { self.noteEnds() }
        try self.reader.poll(into: self.block)
        guard self.block.count > 0 else { return false }
        var builder: LookupTableBuilder = self.makeBuilder(over: self.layers)
        try self.addBlock(to: &builder)
        var blockCount: Int = 1
        // A transaction becomes visible as a whole.
        while blockCount < Self.blocksPerLayer || self.changes?.allowsBarrier == false, try self.read(into: &builder) {
            blockCount += 1
        }
        do throws(LookupTableError) {
            self.layers.insert(try builder.finish(), at: 0)
            while self.layers.count > 1, self.needsMerge {
                var merged: LookupTableBuilder = self.makeBuilder(over: Array(self.layers[2...]))
                try merged.add(self.layers[1])
                try merged.add(self.layers[0])
                self.layers[0...1] = [try merged.finish()]
            }
        } catch {
            throw self.table.failure(error)
        }
        return true
    }

    private var needsMerge: Bool {
        self.layers[0].byteCount * Self.growthRatio >= self.layers[1].byteCount
            || self.layers.reduce(0) { $0 + $1.byteCount } > self.bytesLimit
    }

    private var silence: ConnectorError {
        let reason: String = self.reader.warning.map { " (\($0))" } ?? ""
        let message: String =
            "cannot load a table from \(self.source.summary): no data arrived for "
            + "\(Self.silenceTimeout.components.seconds) s\(reason); check that it is reachable, and run the job "
            + "again"
        return ConnectorError(.external, retry: .never, message)
    }
}
