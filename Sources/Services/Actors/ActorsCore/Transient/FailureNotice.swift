package import DataCore
package import Engine
internal import WireFormat

/// A notice that is sent to a client or durable actor if a transient actor that it called or watched is lost in a node
/// failure.
///
/// The notice is stored as a row. The row is written when the message is dequeued from the log, and deleted when the
/// reply or notification is delivered, in the same transaction each time.
package struct FailureNotice: Hashable, Sendable {
    /// The identity of the node, incarnation and turn that dequeued the message from the log.
    package struct Maker: Hashable, Sendable {
        package let node: UInt32

        /// A random ID that is generated when the node starts running the program's actors.
        package let incarnation: UInt64

        /// A number that identifies the transaction within this incarnation.
        package let turn: UInt64

        package init(node: UInt32, incarnation: UInt64, turn: UInt64) {
            (self.node, self.incarnation, self.turn) = (node, incarnation, turn)
        }
    }

    let maker: Maker

    /// The reply row or mailbox to which `content` is delivered.
    let recipient: DataKey
    let content: [UInt8]

    package static let reason = "its node was lost"

    /// The maximum number of notices delivered in one scan.
    private static let executedLimit = 1_000

    package static func space(of program: String) -> String { KeySpace.failureNotices.name(of: program) }

    static func key(of request: ActorRequest, in program: String) -> DataKey? {
        DataKey(self.space(of: program), request.replyKey.key)
    }

    /// Returns the key of the notice for a watch.
    ///
    /// `number` identifies the message that requested the watch.
    static func key(ofWatch number: UInt64, in program: String) -> DataKey? {
        DataKey(self.space(of: program), (0..<8).map { UInt8(truncatingIfNeeded: number >> UInt64(8 * $0)) })
    }

    var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.maker.node)
        writer.write(self.maker.incarnation)
        writer.write(self.maker.turn)
        writer.write(self.recipient.bytes)
        writer.write(self.content)
        return writer.bytes
    }

    /// Returns transactions that deliver a batch of due failure notices, usually the notices of a failed node.
    ///
    /// Each notice is delivered only once, even if several nodes try to deliver it.
    package static func executions(
        of program: String,
        in store: DataStore,
        isDue: (DataKey, Maker) -> Bool
    ) -> [DataTransaction] {
        let space = self.space(of: program)
        guard store.bytes[space] != nil else { return [] }
        var transactions: [DataTransaction] = []
        for key in store.keys(in: space, prefix: []) where transactions.count < self.executedLimit {
            guard let row = store[key], let failureNotice = FailureNotice(row.value), isDue(key, failureNotice.maker)
            else { continue }
            var transaction = DataTransaction(
                reads: [DataTransaction.Read(key, version: row.version)],
                operations: [.remove(key)]
            )
            if failureNotice.recipient.space != ActorRequest.space {
                transaction.operations.append(.append(failureNotice.recipient, failureNotice.content, milliseconds: 0))
            } else if store[failureNotice.recipient] == nil {
                // The request may have been passed to a durable actor, whose reply must not be overwritten.
                transaction.reads.append(DataTransaction.Read(failureNotice.recipient, version: 0))
                transaction.operations.append(
                    .set(failureNotice.recipient, failureNotice.content, milliseconds: ActorRequest.replyMilliseconds)
                )
            }
            transactions.append(transaction)
        }
        return transactions
    }
}

extension FailureNotice {
    private init?(_ bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        guard let maker = try? Maker(node: reader.read(), incarnation: reader.read(), turn: reader.read()),
            let recipient = (try? reader.readBytes()).flatMap({ DataKey(bytes: $0) }),
            let content = try? reader.readBytes()
        else { return nil }
        self.init(maker: maker, recipient: recipient, content: content)
    }
}

extension ActorRequest {
    /// Returns the operations that deliver a transient actor's reply to a client.
    package func operations(giving reply: ActorReply, in program: String) -> [DataTransaction.Operation] {
        let failureNotice =
            FailureNotice.key(of: self, in: program).map { [DataTransaction.Operation.remove($0)] } ?? []
        return [.set(self.replyKey, reply.encoded, milliseconds: Self.replyMilliseconds)] + failureNotice
    }
}
