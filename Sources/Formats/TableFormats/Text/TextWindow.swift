internal import Columns
internal import ConnectorKit
internal import TableKit

/// A read buffer that holds the unconsumed bytes of an input file.
///
/// Text columns may retain its memory.
final class TextWindow {
    /// The number of padding bytes after the content, enough for the widest load that any scanner performs.
    private static let readAhead = 128

    private let block: SourceBlock
    private var reader: (any SourceReader)?
    private(set) var buffer = Buffer(byteCount: 0)
    private(set) var count = 0

    /// The index of the first unread byte.
    var index = 0

    /// The file offset of the buffer's first byte.
    private(set) var position: Int64 = 0
    private(set) var consumedBytes: Int64 = 0

    init(blockBytes: Int) { self.block = SourceBlock(capacity: blockBytes) }

    deinit { self.reader?.close() }

    var bytes: Bytes { unsafe Bytes(self.buffer.base, count: self.count) }
    var offset: Int64 { self.position + Int64(self.index) }

    /// Whether the buffer contains the last byte of the input.
    var isAtEnd: Bool { self.reader == nil }

    /// Whether the last block was not full, so that no more input follows.
    var isNearEnd: Bool { self.block.count < self.block.capacity }

    func open(_ split: Split, of source: any Source, framing: Framing) throws(QueryError) {
        self.close()
        self.position = split.start
        do { self.reader = try source.makeReader(for: split, framing: framing) } catch { throw QueryError(error) }
    }

    /// Replaces the input with records that are already in memory.
    func load(_ text: RecordText) {
        self.close()
        text.terminate()
        (self.buffer, self.count, self.position) = (text.buffer, text.byteCount, 0)
    }

    func close() {
        self.reader?.close()
        self.reader = nil
        (self.index, self.count) = (0, 0)
    }

    /// Drops the bytes that have been read, and appends the next block unless the input has ended.
    func refill() throws(QueryError) {
        guard let reader = self.reader else { return }
        let poll: SourcePoll
        do { poll = try reader.poll(into: self.block) } catch { throw QueryError(error) }
        self.consumedBytes += self.block.consumedBytes
        guard poll == .block else {
            reader.close()
            self.reader = nil
            return
        }
        let kept = self.count - self.index
        let needed = kept + self.block.count + Self.readAhead
        let isReusable = isKnownUniquelyReferenced(&self.buffer) && self.buffer.byteCount >= needed
        let target = isReusable ? self.buffer : Buffer(byteCount: needed + needed / 16)
        unsafe target.base.copyMemory(from: self.buffer.base + self.index, byteCount: kept)
        unsafe (target.base + kept).copyMemory(from: self.block.base, byteCount: self.block.count)
        self.buffer = target
        self.position = self.block.position - Int64(kept)
        self.index = 0
        self.count = kept + self.block.count
        unsafe (target.base + self.count).initializeMemory(as: UInt8.self, repeating: 0, count: Self.readAhead)
    }
}
