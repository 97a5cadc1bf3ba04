package import DataCore
package import Engine
internal import WireFormat

/// A failure notice, delivered to a client or durable actor if the node of the transient actor that it calls or watches
/// is lost.
///
/// The notice is a row. It is written by the transaction that removes the message from the log, and deleted together
/// with the reply or the notification.
package struct Will: Hashable, Sendable {
    /// The node, incarnation and turn that removed the message from the log.
    package struct Maker: Hashable, Sendable {
        package let node: UInt32

        /// A random number chosen when the node starts to run the program's actors.
        package let life: UInt64

        /// A number that distinguishes the transactions of this incarnation.
        package let turn: UInt64

        package init(node: UInt32, life: UInt64, turn: UInt64) {
            (self.node, self.life, self.turn) = (node, life, turn)
        }
    }

    let maker: Maker

    /// The reply row or mailbox to which `content` is delivered.
    let heir: DataKey
    let content: [UInt8]

    package static let reason = "its node was lost"

    /// The maximum number of notices delivered in one scan.
    private static let executedLimit = 1_000

    package static func space(of program: String) -> String { KeySpace.failureNotices.name(of: program) }

    static func key(of question: ActorQuestion, in program: String) -> DataKey? {
        DataKey(self.space(of: program), question.answerKey.key)
    }

    /// Returns the key of the notice for a watch.
    ///
    /// `number` is the number of the message that requested the watch.
    static func key(ofWatch number: UInt64, in program: String) -> DataKey? {
        DataKey(self.space(of: program), (0..<8).map { UInt8(truncatingIfNeeded: number >> UInt64(8 * $0)) })
    }

    var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.maker.node)
        writer.write(self.maker.life)
        writer.write(self.maker.turn)
        writer.write(self.heir.bytes)
        writer.write(self.content)
        return writer.bytes
    }

    /// Returns transactions that deliver a batch of due notices, usually those whose node is gone.
    ///
    /// Each notice is delivered once, however many nodes try.
    package static func executions(
        of program: String,
        in store: DataStore,
        isDue: (DataKey, Maker) -> Bool
    ) -> [DataTransaction] {
        let space = self.space(of: program)
        guard store.bytes[space] != nil else { return [] }
        var transactions: [DataTransaction] = []
        for key in store.keys(in: space, prefix: []) where transactions.count < self.executedLimit {
            guard let row = store[key], let will = Will(row.value), isDue(key, will.maker) else { continue }
            var transaction = DataTransaction(
                reads: [DataTransaction.Read(key, version: row.version)],
                operations: [.remove(key)]
            )
            if will.heir.space != ActorQuestion.space {
                transaction.operations.append(.append(will.heir, will.content, milliseconds: 0))
            } else if store[will.heir] == nil {
                // The request may have been passed to a durable actor, whose reply must not be overwritten.
                transaction.reads.append(DataTransaction.Read(will.heir, version: 0))
                transaction.operations.append(
                    .set(will.heir, will.content, milliseconds: ActorQuestion.answerMilliseconds)
                )
            }
            transactions.append(transaction)
        }
        return transactions
    }
}

extension Will {
    private init?(_ bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        guard let maker = try? Maker(node: reader.read(), life: reader.read(), turn: reader.read()),
            let heir = (try? reader.readBytes()).flatMap({ DataKey(bytes: $0) }), let content = try? reader.readBytes()
        else { return nil }
        self.init(maker: maker, heir: heir, content: content)
    }
}

extension ActorQuestion {
    /// Returns the operations that deliver a transient actor's reply to a client.
    package func operations(giving answer: ActorAnswer, in program: String) -> [DataTransaction.Operation] {
        let will = Will.key(of: self, in: program).map { [DataTransaction.Operation.remove($0)] } ?? []
        return [.set(self.answerKey, answer.encoded, milliseconds: Self.answerMilliseconds)] + will
    }
}
