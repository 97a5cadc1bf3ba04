package import ClusterService
package import Engine
internal import EventualCore
package import FluentSyntax
internal import Locks

/// A client for a cluster's eventually consistent data, used by a program that connects to a node over HTTP.
///
/// Calls are never retried, because increments are not idempotent.
package final class RemoteEventualStore: EventualStore {
    private let send: @Sendable ([UInt8]) -> Result<[UInt8], ClusterError>
    private let collections = Mutex<[EventualCollection]>([])

    /// The collection that was written most recently, or nil if nothing has been written since the last flush.
    private let unflushed = Mutex<Int?>(nil)

    /// Creates the store.
    ///
    /// `send` passes a call to ``EventualNodeService/serve(_:reply:)`` on a node.
    package init(send: @escaping @Sendable ([UInt8]) -> Result<[UInt8], ClusterError>) { self.send = send }

    package func open(_ collection: EventualCollection) -> Int {
        self.collections.withLock { collections in
            if let index = collections.firstIndex(of: collection) { return index }
            collections.append(collection)
            return collections.count - 1
        }
    }

    package func read(_ key: [UInt8], in collection: Int, mayWait: Bool) throws(EvaluationError.Code) -> EventualValue?
    {
        guard mayWait else { throw .cancelled }
        return try self.call(.read(key), collection).rows?.first?.value
    }

    package func write(_ change: EventualChange, to key: [UInt8], in collection: Int) throws(EvaluationError.Code) {
        _ = try self.call(.write(key, change), collection)
        self.unflushed.withLock { $0 = collection }
    }

    package func checkWritable(_ change: EventualChange) throws(EvaluationError.Code) {
        throw .host(message: "actors can use eventually consistent data only on a node or under weir run")
    }

    package func apply(_ writes: [EventualWrite]) { precondition(writes.isEmpty, "checkWritable rejects all writes") }

    package func scan(_ collection: Int, prefix: [UInt8]) throws(EvaluationError.Code) -> [EventualRow] {
        try self.call(.scan(prefix: prefix), collection).rows ?? []
    }

    package func changes(of collection: Int, after position: UInt64?) throws(EvaluationError.Code) -> EventualChanges {
        try self.call(.changes(after: position), collection)
    }

    package func flush() throws(EvaluationError.Code) {
        if let collection = self.unflushed.withLock({ $0.take() }) { _ = try self.call(.flush, collection) }
    }

    private func call(_ operation: RemoteCall.Operation, _ index: Int) throws(EvaluationError.Code) -> EventualChanges {
        let call = RemoteCall(operation, on: self.collections.withLock { $0[index] })
        switch self.send(call.encoded) {
        case .failure(.unknownOutcome):
            throw .unavailable(
                "the node's reply did not arrive or exceeded 64 MiB; a write may still have been applied"
            )
        case .failure(let error): throw .unavailable(error.description)
        case .success(let bytes):
            guard let reply = try? RemoteCall.reply(bytes) else {
                throw .host(message: "cannot decode the node's reply: run the same version of weir everywhere")
            }
            return try reply.get()
        }
    }
}
