internal import CoreTypes
package import DataCore
package import Engine

/// The handling of a transient actor's mailbox in the log, which holds messages from clients and durable actors.
extension ActorTurn {
    /// Whether the turn only dequeues messages from the log and forwards them to a transient actor after it commits.
    ///
    /// This gives at-most-once delivery.
    package var isPassing: Bool { !self.types[self.type].isDurable }

    /// Adds a message to the batch to be forwarded.
    ///
    /// Returns false if ``take(_:by:at:)`` must handle the message instead.
    package mutating func pass(_ item: QueueItem, by maker: FailureNotice.Maker) -> Bool {
        guard self.isPassing, let message = try? MailboxMessage(item.content) else { return false }
        var failureNotice: UInt64?
        switch message {
        case .reply, .restartOthers: return false
        case .message(let content, let envelope):
            guard !envelope.isForeign || self.types[self.type].isExported else { return false }
            let reason = "\(self.address.type): \(FailureNotice.reason)"
            guard case .client(let request)? = ActorMessage.failure(of: content, reason: reason)?.target else { break }
            self.addFailureNotice(
                FailureNotice(maker: maker, recipient: request.replyKey, content: ActorReply.failure(reason).encoded),
                as: FailureNotice.key(of: request, in: self.address.program),
                milliseconds: ActorRequest.replyMilliseconds
            )
        case .watch(let watcher):
            guard let mailbox = watcher.dataKey else { break }
            let notice = MailboxMessage.message(ActorMessage.down(self.address, reason: FailureNotice.reason))
            failureNotice = item.number
            self.addFailureNotice(
                FailureNotice(maker: maker, recipient: mailbox, content: notice.encoded),
                as: FailureNotice.key(ofWatch: item.number, in: self.address.program),
                milliseconds: nil
            )
        case .spawn, .restart: break
        }
        self.operations.append(.take(self.key, number: item.number, attempt: item.attempt))
        self.byteCount += item.content.count
        self.passed +=
            Signal.message(message, failureNotice: failureNotice)
            .message(to: TransientID(type: self.type, key: self.address.key ?? [])).row
        return true
    }

    private mutating func addFailureNotice(_ failureNotice: FailureNotice, as key: DataKey?, milliseconds: Int64?) {
        if let key { self.operations.append(.set(key, failureNotice.encoded, milliseconds: milliseconds)) }
    }
}

/// A command, stored as a row, to restart all transient actors of a type.
///
/// The log has no record of these actors, so the nodes that host them watch the log for such rows.
package struct RestartCommand: Hashable, Sendable {
    package let type: String

    /// The actor that failed, which has already been restarted.
    package let exception: ActorAddress?

    /// The time to live of the row that stores the command.
    ///
    /// A node that lags by more than this has already lost its actors.
    private static let milliseconds: Int64 = 60_000

    /// Returns the operation that stores a restart command.
    ///
    /// Commands share the supervisors' key space, and cannot collide because supervisor names contain no zero byte.
    static func operation(for type: String, after failed: ActorAddress) -> DataTransaction.Operation? {
        RestartHistory.key(of: "\0" + type, in: failed.program).map {
            .set($0, failed.encoding, milliseconds: self.milliseconds)
        }
    }

    /// Returns the commands that were logged after `version`.
    package static func all(of program: String, after version: UInt64, in store: DataStore) -> [Self] {
        guard let space = RestartHistory.key(of: "", in: program)?.space, store.bytes[space] != nil,
            let changes = store.changes.after(version)
        else { return [] }
        return changes.compactMap { change in
            guard case .row(let key) = change, key.space == space, key.key.first == 0, let row = store[key] else {
                return nil
            }
            let type = String(decoding: key.key.dropFirst(), as: UTF8.self)
            return RestartCommand(type: type, exception: ActorAddress(encoding: row.value))
        }
    }
}

extension TransientPlacement {
    package init(_ places: DataPlaces) {
        let nodes = ActorNodes(up: places.all.map(\.node), names: places.names.mapValues(\.node))
        let owners = (0..<DataKey.bucketCount).compactMap { places.owner(of: $0)?.node }
        self.init(itself: places.itself.node, nodes: nodes, owners: owners)
    }
}
