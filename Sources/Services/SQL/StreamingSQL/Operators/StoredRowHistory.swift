internal import Columns
internal import Engine
internal import RowState
internal import StreamOperators

/// The history of a join, in which a payload consists of the row's side, its matched flag and the row.
final class StoredRowHistory: RowHistory {
    let store: LateHistory
    private(set) var isRestored: Bool = false

    init(_ store: LateHistory) { self.store = store }

    func finishRestoring(keeping pieces: [StatePiece]) throws(EngineError) {
        self.isRestored = try self.store.finishRestoring(keeping: pieces)
    }

    private static func owner(_ key: RowKey) -> BlockOwner {
        let start = unsafe key.bytes.baseAddress ?? UnsafeRawPointer(bitPattern: 16).unsafelyUnwrapped
        return BlockOwner(bytes: .init(unsafe Columns.Bytes(start, count: key.bytes.count)), hash: key.hash)
    }

    func append(_ row: ExpiredRow, of key: RowKey, time: Int64) throws(QueryError) {
        do {
            try self.store.append(Self.owner(key), time: time) { buffer in
                buffer.append(row.side)
                buffer.append(UInt8(row.isMatched ? 1 : 0))
                buffer.append(.init(row.bytes))
            }
        } catch {
            throw Self.failure(error)
        }
    }

    func find(_ key: RowKey, times: ClosedRange<Int64>) { self.store.find(Self.owner(key), times: times) }

    func next() throws(QueryError) -> ExpiredRow? {
        do throws(EngineError) {
            guard let payload = try self.store.next()?.payload else { return nil }
            guard payload.count >= 2 else { throw .corrupt("cannot decode an expired row of a join") }
            let bytes = unsafe Columns.Bytes(payload.start + 2, count: payload.count - 2)
            return ExpiredRow(side: payload[0], isMatched: payload[1] != 0, bytes: bytes)
        } catch {
            throw Self.failure(error)
        }
    }

    func forget(_ times: ClosedRange<Int64>) { self.store.forget(times) }
    func hasForgotten(_ times: ClosedRange<Int64>) -> Bool { self.store.hasForgotten(times) }

    private static func failure(_ error: EngineError) -> QueryError {
        guard case .spill(let spill) = error else { return QueryError("damaged-state", "\(error)", cause: .permanent) }
        return QueryError("spill-failed", spill.message, cause: .permanent)
    }
}

extension Engine.Bytes {
    fileprivate init(_ bytes: Columns.Bytes) {
        unsafe self.init(start: bytes.base.assumingMemoryBound(to: UInt8.self), count: bytes.count)
    }
}
