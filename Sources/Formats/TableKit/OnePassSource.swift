package import ConnectorKit
internal import CoreTypes

/// A source through which a stream reads a connector's table as one split, unless the table names its splits.
///
/// A stream can resume before the first row or after the last one. In between, it needs the same immutable snapshot.
package struct OnePassSource: CapableSource {
    /// The meaning of a position within one of the table's own splits.
    package enum Positions: Sendable {
        /// A row number, at which the split can be opened.
        case rows
        /// The block's own offset in generated text, which depends on the columns that the function describes.
        case bytes(columns: @Sendable () throws(ConnectorError) -> String)
    }

    /// The position of the empty block that follows the last row, which checkpoints store.
    private static let endPosition: Int64 = 1 << 60

    /// The number of low bits in a position, above which it has the index of the table's own split.
    private static let offsetBits = 37

    private let base: any Source
    private let emptyBlock: [UInt8]
    private let positions: Positions
    private let isStable: Bool
    private let hasNamedSplits: Bool

    /// Creates the source, given the content of a block without records, and whether rows have a stable order.
    package init(
        _ base: any Source,
        emptyBlock: [UInt8],
        positions: Positions,
        isStable: Bool,
        hasNamedSplits: Bool = false
    ) {
        self.hasNamedSplits = hasNamedSplits
        (self.base, self.emptyBlock, self.positions, self.isStable) = (base, emptyBlock, positions, isStable)
    }

    package var summary: String { self.base.summary }
    package var sourceCapabilities: SourceCapabilities { .init { $0.decodesRecords = true } }

    /// The start of the resource of each named split.
    private var prefix: String { "\(self.summary)/" }

    package func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        if self.hasNamedSplits {
            // A split without an end stays open while others are read.
            return try self.base.enumerateSplits(framing: framing, targetBytes: .max).map {
                Split(id: $0.id, resource: self.prefix + $0.resource, start: 0, end: nil, weightBytes: 0)
            }
        }
        let whole = Split(id: SplitID(rawValue: 0), resource: self.summary, start: 0, end: .max, weightBytes: 0)
        guard self.isStable else { return [whole] }
        return [whole.with(version: try self.version(self.base.enumerateSplits(framing: framing, targetBytes: .max)))]
    }

    /// Describes everything on which the positions in a snapshot depend.
    private func version(_ splits: [Split]) throws(ConnectorError) -> String {
        let snapshot = "\(splits.first?.version ?? "") \(splits.count)"
        guard case .bytes(let columns) = self.positions else { return snapshot }
        return "\(snapshot) \(try columns())"
    }

    package func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        let start: Int64 = split.end == nil ? split.resumedPosition : split.start
        guard start < Self.endPosition else { return Reader(self, nil, framing, from: 0) }
        guard start == 0 || self.isStable else {
            let message =
                "cannot resume in the middle of \(self.summary): its rows have no stable order; start the job without "
                + "its checkpoint and with empty sinks, or use a batch job"
            throw ConnectorError(.user, retry: .never, message)
        }
        guard split.end != nil else {
            let name = String(decoding: split.resource.utf8.dropFirst(self.prefix.utf8.count), as: UTF8.self)
            return Reader(self, [split.renumbered(0, resource: name)], framing, from: 0)
        }
        let splits = try self.base.enumerateSplits(framing: framing, targetBytes: .max)
        if let listed = split.version, try listed != self.version(splits) {
            let message = "cannot read \(self.summary): it changed while the job was starting; select a snapshot"
            throw ConnectorError(.external, retry: .after(.seconds(1)), message)
        }
        return Reader(self, splits, framing, from: split.start)
    }

    private final class Reader: SourceReader {
        private let source: OnePassSource
        private let framing: Framing
        private let start: Int64
        /// The unopened splits, or nil after the empty block.
        private var splits: ArraySlice<Split>?
        private var current: (any SourceReader)?
        /// The position of the current split's start.
        private var position: Int64 = 0

        init(_ source: OnePassSource, _ splits: [Split]?, _ framing: Framing, from start: Int64) {
            (self.source, self.framing, self.start) = (source, framing, start)
            self.splits = splits?.dropFirst(Int(start >> OnePassSource.offsetBits))
        }

        func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
            while try self.next(into: block) {
                block.position += self.position
                if case .rows = self.source.positions { return .block }
                let skipped = Int(max(self.start - block.position, 0))
                block.position = max(block.position, self.start)
                guard skipped < block.count else { continue }
                block.count -= skipped
                if skipped > 0 { unsafe block.base.copyMemory(from: block.base + skipped, byteCount: block.count) }
                return .block
            }
            block.reset()
            guard self.splits.take() != nil else { return .end }
            block.fill(with: self.source.emptyBlock)
            (block.position, block.consumedBytes) = (OnePassSource.endPosition, 0)
            return .block
        }

        /// Reads the next block of the table's own splits, or returns false after the last.
        private func next(into block: SourceBlock) throws(ConnectorError) -> Bool {
            while try self.current?.poll(into: block) != .block {
                self.close()
                guard let rest = self.splits, var split = self.splits?.popFirst() else { return false }
                self.position = Int64(rest.startIndex) << OnePassSource.offsetBits
                if case .rows = self.source.positions, case let row = self.start - self.position, row > 0 {
                    split = Split(id: split.id, resource: split.resource, start: row, end: split.end, weightBytes: 0)
                }
                split.resumedPosition = max(self.start - self.position, 0)
                self.current = try self.source.base.makeReader(for: split, framing: self.framing)
            }
            return true
        }

        func close() { self.current.take()?.close() }
    }
}
