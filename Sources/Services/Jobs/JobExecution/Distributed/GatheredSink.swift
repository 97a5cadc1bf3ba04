internal import ConnectorKit
internal import Engine
internal import Locks
internal import WorkerService

/// A sink that writes output on behalf of workers that cannot reach the target, and commits it together with the parts
/// that other workers write directly.
///
/// If the target supports writes from workers, relayed records are written immediately. If only this process can write
/// to it, they are buffered on disk until the job commits. An irreversible target such as standard output thus receives
/// only the records of successful attempts, exactly once.
///
/// Isolation: any thread.
final class GatheredSink: ForwardingSink {
    private enum Part {
        case kept(SinkContent, any SpillRunWriter)
        case written(any SinkWriter)
        /// A completed part, which holds no open file.
        case finished(SinkPart)
    }

    let base: any Sink
    private let store: any SpillStore

    /// The parts by token.
    private let parts = Mutex<[String: Part]>([:])

    init(_ target: any Sink, store: any SpillStore) {
        self.base = target
        self.store = store
    }

    /// Buffers or writes a chunk of records that a worker has relayed.
    ///
    /// - Returns: Whether the records were relayed only because the worker cannot access the target.
    func take(_ piece: RelayedPiece) throws -> Bool {
        try self.parts.withLock { parts in
            let part = try parts[piece.token] ?? self.makePart(piece)
            parts[piece.token] = part
            switch part {
            case .finished:
                throw ConnectorError(.internal, retry: .never, "a worker wrote to a part that it had already finished")
            case .written(let writer):
                try writer.write(all: piece.bytes)
                return true
            case .kept(_, let run):
                try run.append(all: piece.bytes)
                return false
            }
        }
    }

    private func makePart(_ piece: RelayedPiece) throws -> Part {
        guard self.base.ticket != nil else { return .kept(piece.content, try self.store.makeRun()) }
        return .written(
            try self.base.makeWriter(
                partition: piece.partition,
                attempt: piece.attempt,
                contentType: piece.content
            )
        )
    }

    /// Completes the parts of an attempt that has ended.
    func finish(_ parts: [SinkPart]) throws {
        for part in parts where RelayedPiece.isToken(part.token) {
            try self.parts.withLock { parts in
                guard case .written(let writer) = parts[part.token] else { return }
                parts[part.token] = .finished(try writer.finish())
            }
        }
    }

    func commit(_ parts: [SinkPart]) throws(ConnectorError) {
        var committed: [SinkPart] = []
        for part in parts.sorted(by: { $0.partition < $1.partition }) {
            committed.append(RelayedPiece.isToken(part.token) ? try self.finish(part) : part)
        }
        self.discardRest()
        try self.base.commit(committed)
    }

    /// Finishes writing a part that a worker has relayed, and returns it with the partition number under which it will
    /// be committed.
    private func finish(_ part: SinkPart) throws(ConnectorError) -> SinkPart {
        let writer: any SinkWriter
        let known = self.parts.withLock { $0.removeValue(forKey: part.token).map { Taken(part: $0) } }
        switch known?.part {
        case .finished(let written): return Self.part(written, of: part)
        case .written(let begun): writer = begun
        case .kept(let content, let run):
            writer = try self.makeWriter(partition: part.partition, attempt: part.attempt, contentType: content)
            try Self.copy(run, to: writer)
        case nil:
            // The worker sent nothing, so create an empty part.
            writer = try self.makeWriter(partition: part.partition, attempt: part.attempt, contentType: .text)
        }
        return Self.part(try writer.finish(), of: part)
    }

    private static func part(_ written: SinkPart, of sent: SinkPart) -> SinkPart {
        var part = SinkPart(
            partition: sent.partition,
            attempt: written.attempt,
            bytes: written.bytes,
            token: written.token
        )
        part.shape = sent.shape
        return part
    }

    // SAFETY: the caller that has removed a part from the table holds the only reference to it.
    private struct Taken: @unchecked Sendable {
        let part: Part
    }

    private static func copy(_ run: any SpillRunWriter, to writer: any SinkWriter) throws(ConnectorError) {
        do {
            let reader = try run.finish().makeReader()
            let block = SourceBlock(capacity: SpillLimits.blockBytes)
            while try reader.next(into: block) {
                try unsafe writer.write(UnsafeRawBufferPointer(start: block.base, count: block.count))
            }
        } catch let error as ConnectorError {
            throw error
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    /// Discards the output parts of uncommitted attempts.
    private func discardRest() {
        self.parts.withLock { parts in
            for case .written(let writer) in parts.values { writer.discard() }
            parts = [:]
        }
    }

    func abort() {
        self.discardRest()
        self.base.abort()
    }
}
