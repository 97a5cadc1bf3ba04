internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import TableKit

/// A log whose readers hold back each block until its formats can decode it, and may then convert its messages.
///
/// The subtask keeps taking checkpoints while a block waits, because it has not received the block yet.
struct DecodedLog: LogSource {
    /// A function that appends the converted messages of the first block to the second.
    typealias Conversion = (MessageBlock, MessageBlock) throws(QueryError) -> Void

    var base: any LogSource
    let values: (any MessageCodec)?
    let keys: (any MessageCodec)?
    var losses = LossWarnings()
    var quoting: CSVQuoting?

    /// Whether the conversion applies even if no format has a codec.
    var convertsKeys = false
    var deliversTombstones = false
    var makeConversion: (@Sendable (LossWarnings) throws(QueryError) -> Conversion)?

    var summary: String { self.base.summary }
    var discoveryMilliseconds: Int64 { self.base.discoveryMilliseconds }
    var scan: LogScan { self.base.scan }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] { try self.base.discoverSplits() }
    func discoverLaterSplits() throws(ConnectorError) -> [StreamSplit] { try self.base.discoverLaterSplits() }
    func recall(_ splits: [StreamSplit]) { self.base.recall(splits) }
    func excludes(split name: String) -> Bool { self.base.excludes(split: name) }
    func makeWitness() -> (any StreamWitness)? { self.base.makeWitness() }
    func title(ofSplit name: String) -> String { self.base.title(ofSplit: name) }

    var sourceCapabilities: SourceCapabilities {
        self.base.capabilities.wrapped {
            ($0.log, $0.decodesRecords) = (self, true)
            $0.variants.reportingLosses = { losses in
                var source = self
                source.losses = losses
                return source
            }
        }
    }

    func ranges(isWhole: Bool, noting note: (String) -> Void) throws(ConnectorError) -> [LogRange] {
        try self.base.ranges(isWhole: isWhole, noting: note)
    }

    func telling(_ tell: @escaping @Sendable (String) -> Void) -> any StreamSource {
        var source = self
        source.base = self.base.telling(tell).capabilities.log ?? self.base
        return source
    }

    func makeLogReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any LogReader {
        let reader = try self.base.makeLogReader(wake: wake)
        let isUnchanged = self.values == nil && self.keys == nil && !self.convertsKeys && !self.deliversTombstones
        return isUnchanged ? reader : Reader(reader, of: self, wake: wake)
    }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any StreamReader {
        try self.makeLogReader(wake: wake)
    }

    private final class Reader: LogReader {
        private let base: any LogReader
        private let source: DecodedLog
        private let wake: @Sendable () -> Void
        private var convert: Conversion?
        private var held: MessageBlock?

        /// The reason why ``held`` waits, or nil if it has been delivered.
        private var delay: String?

        /// The splits that have messages in a waiting block.
        private var waiting: Set<Int> = []

        init(_ base: any LogReader, of source: DecodedLog, wake: @escaping @Sendable () -> Void) {
            self.base = base
            self.source = source
            self.wake = wake
        }

        var readerCapabilities: ReaderCapabilities {
            ReaderCapabilities(remote: self) {
                ($0.log, $0.headers, $0.coverage.knowledge) = (self, self, .exactEnds)
                $0.deliversTombstones = self.source.deliversTombstones
            }
        }

        func poll(into block: MessageBlock) throws(ConnectorError) {
            let held = self.held ?? MessageBlock(capacity: block.capacity)
            self.held = held
            block.removeAll()
            block.reader = self
            if self.delay == nil { try self.base.poll(into: held) }
            guard held.count > 0 else { return }
            do throws(QueryError) {
                self.delay = try self.source.values?.delay(before: held, wake: self.wake)
                if self.delay == nil, let keys = self.source.keys, keys.mayWait {
                    self.delay = try keys.delay(before: MessageBlock(keysOf: held, 0..<held.count), wake: self.wake)
                }
                guard self.delay == nil else {
                    if self.waiting.isEmpty { self.waiting = Set((0..<held.count).lazy.map { held[$0].split }) }
                    return
                }
                self.waiting = []
                if self.convert == nil { self.convert = try self.source.makeConversion?(self.source.losses) }
                if let convert = self.convert { return try convert(held, block) }
            } catch {
                throw ConnectorError(error)
            }
            for index in 0..<held.count { block.append(held[index]) }
        }

        func mergeByTime(memoryBytes: Int) { self.base.mergeByTime(memoryBytes: memoryBytes) }

        var warning: String? { self.delay?.isEmpty == false ? self.delay : self.base.warning }

        // The other reader's progress includes the waiting block, so it must not be reported yet.
        func gap(of split: Int) -> Int64 { self.waiting.contains(split) ? 0 : self.base.gap(of: split) }

        func advance(of split: Int) -> SplitAdvance {
            self.waiting.contains(split) ? .reading : self.base.advance(of: split)
        }

        func add(_ splits: [StreamSplit]) throws(ConnectorError) { try self.base.add(splits) }
        func setPaused(_ split: Int, _ isPaused: Bool) throws(ConnectorError) {
            try self.base.setPaused(split, isPaused)
        }
        func endPosition(of split: Int) -> Int64? {
            self.base.endPosition(of: split).map { $0 + self.base.gap(of: split) - self.gap(of: split) }
        }
        func checkForNewSplits() -> Bool { self.base.checkForNewSplits() }
        func confirmEnds() -> Int64? { self.base.confirmEnds() }
        func partition(of split: Int) -> (topic: String, number: Int) { self.base.partition(of: split) }
        func publish(_ positions: [StreamSplit]) { self.base.publish(positions) }
        func close() { self.base.close() }

        func header(_ name: UnsafeRawBufferPointer, of message: StreamMessage) -> UnsafeRawBufferPointer? {
            unsafe self.base.header(name, of: message)
        }

        func appendHeaders(of message: StreamMessage, to bytes: inout [UInt8]) {
            self.base.appendHeaders(of: message, to: &bytes)
        }
    }
}
