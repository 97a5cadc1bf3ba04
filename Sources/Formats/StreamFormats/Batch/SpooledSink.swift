package import Columns
package import ConnectorKit
internal import CoreTypes
internal import Environment
internal import Locks
internal import Platform
internal import TableKit

/// A batch sink that keeps its parts in temporary files, and commits them as one delivery to a sink of messages.
///
/// A part is a sequence of frames, each of which has two lengths of 4 bytes, followed by two fields of those lengths.
package final class SpooledSink: Sink {
    /// A function that appends the messages of some frames to a block.
    package typealias Decoder = ([(Bytes, Bytes)], OutputBlock) throws(QueryError) -> Void

    private static let readBytes = 1 << 20

    /// The maximum number of attempts to deliver, whose marker prevents duplicates.
    private static let attemptLimit = 12
    private static let pauseMilliseconds: Int64 = 200

    private let base: any StreamSink
    private let makeDecoder: @Sendable () throws(QueryError) -> Decoder
    private let parts = Mutex<[String: Part]>([:])

    package init(_ base: any StreamSink, makeDecoder: @escaping @Sendable () throws(QueryError) -> Decoder) {
        self.base = base
        self.makeDecoder = makeDecoder
    }

    package var summary: String { self.base.summary }

    package func prepare() throws(ConnectorError) {
        do { _ = try self.makeDecoder() } catch { throw ConnectorError(error) }
        try self.base.prepareStream()
    }

    package func abort() { self.parts.withLock { $0 = [:] } }

    package func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) -> any SinkWriter {
        let part = Part(partition: partition, attempt: attempt)
        self.parts.withLock { $0[part.token] = part }
        return part
    }

    package func commit(_ committed: [SinkPart]) throws(ConnectorError) {
        let tokens = committed.sorted { $0.partition < $1.partition }.map(\.token)
        let parts = self.parts.withLock { parts in tokens.compactMap { parts[$0] }.filter { $0.byteCount > 0 } }
        guard !parts.isEmpty else { return }
        if let sink = self.base as? any ExactlyOnceSink, sink.wantsExactlyOnce != false {
            try self.deliver(parts, to: sink)
        } else {
            try self.write(parts)
        }
        self.abort()
    }

    private func deliver(_ parts: [Part], to sink: any ExactlyOnceSink) throws(ConnectorError) {
        // A job that restarts after its commit has the same output ID, so it finds its marker.
        let id = ConnectorCaller.current?.outputID ?? String(UInt64.random(in: 0...UInt64.max), radix: 36)
        let name = "weir-batch-" + id
        let delivery = try sink.makeDelivery(DeliveryIdentity(transactionalID: name, markerGroup: name))
        defer { delivery.close() }
        for attempt in 1...Self.attemptLimit {
            do throws(ConnectorError) {
                _ = try delivery.deliver(checkpoint: 1, recorded: nil, records: try self.blocks(of: parts))
                return
            } catch {
                guard error.retry != .never, attempt < Self.attemptLimit, ConnectorCaller.current?.isCancelled() != true
                else { throw error }
                Wakeup().wait(milliseconds: Self.pauseMilliseconds)
            }
        }
    }

    /// Writes without a transaction, for as long as the writer's own timeouts allow.
    private func write(_ parts: [Part]) throws(ConnectorError) {
        let (wakeup, next) = (Wakeup(), try self.blocks(of: parts))
        let writer = try self.base.makeStreamWriter(subtask: 0, content: .bytes) { wakeup.signal() }
        defer { writer.close() }
        while let block = try next() {
            var count = 0
            while count < block.count {
                count += try writer.write(block, from: count)
                if count < block.count { wakeup.wait(milliseconds: Self.pauseMilliseconds) }
            }
        }
        while try !writer.flush() { wakeup.wait(milliseconds: Self.pauseMilliseconds) }
    }

    /// Returns a function that returns the next messages of the parts.
    private func blocks(of parts: [Part]) throws(ConnectorError) -> () throws(ConnectorError) -> OutputBlock? {
        let (decode, block): (Decoder, OutputBlock)
        do { (decode, block) = (try self.makeDecoder(), OutputBlock()) } catch { throw ConnectorError(error) }
        var (rest, offset, wanted) = (parts[...], Int64(0), 0)
        return { () throws(ConnectorError) in
            guard let part = rest.first else { return nil }
            let buffer = try part.read(
                max(wanted, Int(min(part.byteCount - offset, Int64(Self.readBytes)))),
                at: offset
            )
            defer { extendLifetime(buffer) }
            var (frames, bytes) = ([(Bytes, Bytes)](), buffer.bytes)
            wanted = 8
            while bytes.count >= 8 {
                let middle = 8 + Int(UInt32(truncatingIfNeeded: bytes.word(at: 0)))
                let end = middle + Int(bytes.word(at: 0) >> 32)
                guard end <= bytes.count else {
                    wanted = end
                    break
                }
                frames.append((bytes[8..<middle], bytes[middle..<end]))
                bytes = bytes[end..<bytes.count]
            }
            offset += Int64(buffer.byteCount - bytes.count)
            if offset == part.byteCount { (rest, offset) = (rest.dropFirst(), 0) }
            block.removeAll()
            do throws(QueryError) { try decode(frames, block) } catch { throw ConnectorError(error) }
            return block
        }
    }

    // SAFETY: one thread writes a part, and it is read only after that thread has finished it.
    private final class Part: SinkWriter, @unchecked Sendable {
        private let partition: Int
        private let attempt: Int
        private var file: (any DiskFile)?
        private(set) var byteCount: Int64 = 0

        init(partition: Int, attempt: Int) { (self.partition, self.attempt) = (partition, attempt) }

        var token: String { "\(self.partition).\(self.attempt)" }

        func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
            guard bytes.count > 0 else { return }
            do {
                self.file = try self.file ?? LocalDisk().createUnnamedFile(in: LocalScratchSpace.standardDirectory)
                try unsafe self.file?.write(bytes, at: self.byteCount)
            } catch {
                throw Self.failure(error)
            }
            self.byteCount += Int64(bytes.count)
        }

        func read(_ count: Int, at offset: Int64) throws(ConnectorError) -> Buffer {
            let buffer = Buffer(byteCount: count)
            var filled = 0
            while filled < count {
                let rest = unsafe UnsafeMutableRawBufferPointer(start: buffer.base + filled, count: count - filled)
                let added: Int
                do { added = try unsafe self.file?.read(at: offset + Int64(filled), into: rest) ?? 0 } catch {
                    throw Self.failure(error)
                }
                guard added > 0 else { throw Self.failure("it is truncated") }
                filled += added
            }
            return buffer
        }

        func finish() -> SinkPart {
            SinkPart(partition: self.partition, attempt: self.attempt, bytes: self.byteCount, token: self.token)
        }

        func discard() { self.file = nil }

        private static func failure(_ reason: Any) -> ConnectorError {
            let message = "cannot keep the messages in a temporary file: \(reason); choose another disk with TMPDIR"
            return ConnectorError(.external, retry: .never, message)
        }
    }
}

/// An encoder of rows as the frames of a ``SpooledSink``.
///
/// The first field has the timestamp and the lengths of the key and the value. The second has the key, the value and
/// the headers.
final class FrameEncoder: TableEncoder {
    private let encoder: ChangeEncoder
    private let block = OutputBlock()

    init(_ encoder: ChangeEncoder) { self.encoder = encoder }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        self.block.removeAll()
        try self.encoder.encode(ChangeBatch(batch), to: self.block)
        var frames: [UInt8] = []
        frames.reserveCapacity(self.block.byteCount + 24 * self.block.count)
        for index in 0..<self.block.count {
            unsafe self.block.withHeaders(index) { headers in
                unsafe self.block.withRecord(index) { key, value, time in
                    let (keyCount, valueCount) = unsafe (Int32(key?.count ?? -1), Int32(value?.count ?? -1))
                    let total = UInt32(Int(max(keyCount, 0)) + Int(max(valueCount, 0)) + headers.count)
                    unsafe withUnsafeBytes(of: (UInt32(16), total, time ?? .min, keyCount, valueCount)) {
                        unsafe frames += $0
                    }
                    if let key = unsafe key { unsafe frames += key }
                    if let value = unsafe value { unsafe frames += value }
                    unsafe frames += headers
                }
            }
        }
        let buffer = Buffer(copying: frames)
        defer { extendLifetime(buffer) }
        try output(buffer.bytes)
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) {}

    static func decode(_ frames: [(Bytes, Bytes)], into block: OutputBlock) {
        for (head, body) in frames {
            let (time, counts) = (Int64(bitPattern: head.word(at: 0)), Int64(bitPattern: head.word(at: 8)))
            let (keyCount, valueCount) = (Int(Int32(truncatingIfNeeded: counts)), Int(counts >> 32))
            let (middle, end) = (max(keyCount, 0), max(keyCount, 0) + max(valueCount, 0))
            let (key, value) = (keyCount < 0 ? nil : body[0..<middle], valueCount < 0 ? nil : body[middle..<end])
            unsafe block.append(key: key?.buffer, value: value?.buffer, timestamp: time)
            unsafe block.appendHeaders(body[end..<body.count].buffer)
        }
    }
}
