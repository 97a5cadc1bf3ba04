package import DataCore
package import Engine
internal import WireFormat

/// A message that an actor did not handle, with the reason.
///
/// It is kept for two weeks so that users can inspect and resend it.
package struct DeadLetter: Hashable, Sendable {
    package let actor: ActorAddress

    /// The message as it was encoded in the mailbox.
    package let message: [UInt8]
    package let reason: String

    private static let milliseconds: Int64 = 14 * 86_400_000
    private static let spacePrefix = KeySpace.deadLetters.rawValue
    private static let reasonBytesLimit = 2_000

    init(of actor: ActorAddress, _ message: [UInt8], _ reason: String) {
        self.actor = actor
        self.message = message
        self.reason = String(reason.prefix(Self.reasonBytesLimit))
    }

    package static func space(of program: String) -> String { self.spacePrefix + program }

    /// Returns a program's dead letters that were stored after a version of the store, oldest first.
    package static func all(of program: String, after version: UInt64, in store: DataStore) -> [DeadLetter] {
        let rows = store.keys(in: self.space(of: program), prefix: []).sorted().compactMap { store[$0] }
        return rows.filter { $0.version > version }.compactMap { DeadLetter($0.value) }
    }

    /// Returns the operation that stores the dead letter.
    ///
    /// `numbers` form its unique key. The first must be a queue item number or sort consistently with item numbers.
    func row(_ numbers: [UInt64]) -> DataTransaction.Operation? {
        let bytes = numbers.flatMap { number in
            (0..<8).reversed().map { UInt8(truncatingIfNeeded: number >> UInt64(8 * $0)) }
        }
        return DataKey(Self.space(of: self.actor.program), bytes).map {
            .set($0, self.encoded, milliseconds: Self.milliseconds)
        }
    }

    package var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.actor.encoding)
        writer.write(self.reason)
        writer.write(self.message)
        return writer.bytes
    }

    package init?(_ bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        guard let encoding = try? reader.readBytes(), let actor = ActorAddress(encoding: encoding),
            let reason = try? reader.readText(), let message = try? reader.readBytes(), reader.count == 0
        else { return nil }
        (self.actor, self.reason, self.message) = (actor, reason, message)
    }
}
