internal import WireFormat

/// A progress marker row that records how much of a job's output has been committed to the store and which run may
/// write more.
package struct SinkMarker: Hashable, Sendable {
    /// The random identifier of the run that most recently opened the marker.
    var owner: UInt64

    /// The epoch of the owning run.
    ///
    /// A run with an earlier epoch cannot take over the marker.
    var epoch: UInt64

    /// The newest fully committed checkpoint, or 0 if there is none.
    package internal(set) var completed: Int64 = 0

    /// The partially committed checkpoint, or 0 if there is none.
    package internal(set) var partial: Int64 = 0

    /// The number of committed parts of the partially committed checkpoint.
    ///
    /// `recordCount` is the number of records in those parts.
    var partCount: Int64 = 0
    package internal(set) var recordCount: Int64 = 0

    private static let format: UInt8 = 1

    init(owner: UInt64, epoch: UInt64) {
        self.owner = owner
        self.epoch = epoch
    }

    var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(Self.format)
        writer.write(self.owner)
        writer.write(self.epoch)
        for number in [self.completed, self.partial, self.partCount, self.recordCount] { writer.write(number) }
        return writer.bytes
    }

    /// Decodes a marker, or returns nil if the bytes are not a valid marker.
    package init?(_ bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        do throws(MessageError) {
            guard try reader.read(UInt8.self) == Self.format else { return nil }
            self.owner = try reader.read()
            self.epoch = try reader.read()
            self.completed = Int64(try reader.readCount(limit: Stamp.indexLimit))
            self.partial = Int64(try reader.readCount(limit: Stamp.indexLimit))
            self.partCount = Int64(try reader.readCount(limit: Stamp.indexLimit))
            self.recordCount = Int64(try reader.readCount(limit: Stamp.indexLimit))
            try reader.end()
        } catch {
            return nil
        }
    }
}

/// The operations in one sink transaction, one for each record.
package struct SinkPortion: Sendable {
    package private(set) var operations: [DataTransaction.Operation] = []
    private var byteCount = 0
    private let recordLimit: Int

    /// The size limit of one sink transaction in bytes.
    ///
    /// The limit is needed because a replica cannot yield while it applies a transaction.
    private static let bytesLimit = 512 << 10

    package init(recordLimit: Int) { self.recordLimit = recordLimit }

    package var isFull: Bool { self.operations.count >= self.recordLimit || self.byteCount >= Self.bytesLimit }

    package mutating func add(_ operation: DataTransaction.Operation) {
        switch operation {
        case .set(let key, let content, _), .append(let key, let content, _):
            self.byteCount += DataStore.cost(key, content)
        case .remove(let key): self.byteCount += DataStore.cost(key, [])
        default: break
        }
        self.operations.append(operation)
    }
}

/// The state machine that lets one run of a job write its output to the store exactly once.
///
/// Every transaction is conditional on the version of the sink's marker row and updates that row. A transaction
/// therefore commits at most once, even if it is resent, and a run is fenced off once another run takes over the
/// marker.
package struct SinkProtocol: Sendable {
    package enum Input: Sendable {
        /// Reads the progress marker.
        ///
        /// The first read also takes ownership of the marker, which fences off earlier runs.
        case open

        /// Writes the next records of a checkpoint.
        ///
        /// `offset` is the number of records that precede them in the checkpoint.
        case write(SinkPortion, checkpoint: Int64, offset: Int64, isLast: Bool)
        case read(DataStore.Row?)
        case committed(DataOutcome)
    }

    package enum Effect: Sendable {
        case read(DataKey)
        case commit(DataTransaction)
        case finish(Result<SinkMarker, Failure>)
    }

    package enum Failure: Error, Hashable, Sendable {
        /// Another run has taken over the marker, or the marker was removed.
        case fenced

        /// A delayed transaction from this run has advanced the marker, so the caller must reopen it.
        case moved

        /// Every attempt to take over the marker conflicted with another run.
        case contended
        case unreadable
        case refused(DataOutcome)
    }

    private let key: DataKey
    private let owner: UInt64
    private let epoch: UInt64
    private var current: (marker: SinkMarker, version: UInt64)?

    /// The new marker value that the in-flight transaction writes.
    private var proposed: SinkMarker?
    private var takeoverCount = 0

    private static let takeoverLimit = 16

    package init(_ key: DataKey, owner: UInt64, epoch: UInt64) {
        self.key = key
        self.owner = owner
        self.epoch = epoch
    }

    package mutating func step(_ input: Input) -> Effect {
        switch input {
        case .open:
            (self.proposed, self.takeoverCount) = (nil, 0)
            return .read(self.key)
        case .write(let portion, let checkpoint, let offset, let isLast):
            guard let (marker, version) = self.current else { preconditionFailure("a sink must be opened before use") }
            var next = SinkMarker(owner: self.owner, epoch: self.epoch)
            next.completed = isLast ? checkpoint : marker.completed
            if !isLast {
                next.partial = checkpoint
                next.partCount = (offset == 0 ? 0 : marker.partCount) + 1
                next.recordCount = offset + Int64(portion.operations.count)
            }
            return self.propose(next, portion.operations, version: version)
        case .read(let row): return self.inspect(row)
        case .committed(.done(let version, _)):
            guard let marker = self.proposed.take() else { preconditionFailure("no commit is awaiting an outcome") }
            self.current = (marker, version)
            return .finish(.success(marker))
        // An earlier copy of the same transaction may have committed.
        case .committed(.conflict): return .read(self.key)
        case .committed(let outcome): return .finish(.failure(.refused(outcome)))
        }
    }

    private mutating func inspect(_ row: DataStore.Row?) -> Effect {
        let found = row.flatMap { SinkMarker($0.value) }
        guard row == nil || found != nil else { return .finish(.failure(.unreadable)) }
        if let row, let found, found.owner == self.owner {
            self.current = (found, row.version)
            let isExpected = self.proposed.take().map { $0 == found } ?? true
            return .finish(isExpected ? .success(found) : .failure(.moved))
        }
        // A run takes over the marker only once. If it could reclaim the marker, two runs could keep taking it from
        // each other.
        guard self.current == nil, found?.epoch ?? 0 <= self.epoch else { return .finish(.failure(.fenced)) }
        self.takeoverCount += 1
        guard self.takeoverCount <= Self.takeoverLimit else { return .finish(.failure(.contended)) }
        var marker = found ?? SinkMarker(owner: self.owner, epoch: self.epoch)
        (marker.owner, marker.epoch) = (self.owner, self.epoch)
        return self.propose(marker, [], version: row?.version ?? 0)
    }

    private mutating func propose(
        _ marker: SinkMarker,
        _ operations: [DataTransaction.Operation],
        version: UInt64
    ) -> Effect {
        self.proposed = marker
        let advance = DataTransaction.Operation.set(self.key, marker.encoded, milliseconds: nil)
        let reads = [DataTransaction.Read(self.key, version: version)]
        return .commit(DataTransaction(reads: reads, operations: operations + [advance]))
    }
}
