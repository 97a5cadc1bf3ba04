internal import Columns
package import ConnectorKit
internal import CoreTypes

/// A source through which a stream reads a table whose rows have no stable order, such as that of a database.
///
/// The table is one split. A stream can resume before its first row or after its last one, and fails in between.
package struct OnePassSource: DecodingSource {
    /// The position of the empty block that follows the last row, which checkpoints store.
    private static let endPosition: Int64 = 1 << 60

    private let base: any Source
    private let emptyBlock: [UInt8]

    /// Creates the source, given the content of a block without records.
    package init(_ base: any Source, emptyBlock: [UInt8]) {
        self.base = base
        self.emptyBlock = emptyBlock
    }

    package var summary: String { self.base.summary }
    package var streamed: any Source { self }

    package func reading(_ fields: [String], required: [String]) -> any Source { self }
    package func record(at position: Int64, in resource: String) -> (row: Int64, text: [UInt8])? { nil }

    package func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] {
        [Split(id: SplitID(rawValue: 0), resource: self.summary, start: 0, end: .max, weightBytes: 0)]
    }

    package func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        guard split.start < Self.endPosition else { return Reader(self, nil, framing) }
        guard split.start == 0 else {
            let message =
                "cannot resume in the middle of \(self.summary): its rows have no stable order; start the job without "
                + "its checkpoint and with empty sinks, or use a batch job"
            throw ConnectorError(.user, retry: .never, message)
        }
        return Reader(self, try self.base.enumerateSplits(framing: framing, targetBytes: .max), framing)
    }

    private final class Reader: SourceReader {
        private let source: OnePassSource
        private let framing: Framing
        /// The unopened splits, or nil after the empty block.
        private var splits: ArraySlice<Split>?
        private var current: (any SourceReader)?
        private var position: Int64 = 0

        init(_ source: OnePassSource, _ splits: [Split]?, _ framing: Framing) {
            self.source = source
            self.splits = splits?[...]
            self.framing = framing
        }

        func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
            while try self.current?.poll(into: block) != .block {
                self.close()
                guard let split = self.splits?.popFirst() else {
                    block.reset()
                    guard self.splits.take() != nil else { return .end }
                    block.fill(with: self.source.emptyBlock)
                    (block.position, block.consumedBytes) = (OnePassSource.endPosition, 0)
                    return .block
                }
                self.current = try self.source.base.makeReader(for: split, framing: self.framing)
            }
            block.position = self.position
            // The offsets in a block count either bytes or rows.
            self.position += Int64(max(block.count, ColumnBatch.rowLimit))
            return .block
        }

        func close() { self.current.take()?.close() }
    }
}
