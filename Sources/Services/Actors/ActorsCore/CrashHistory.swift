/// A record of the messages that were being handled when the process crashed.
///
/// It prevents a poison message from crashing the process repeatedly.
package struct CrashHistory: Sendable {
    /// The number of the in-progress message at each crash, oldest first.
    package let messages: [UInt64]
    private let fatal: Set<UInt64>

    package static let messagesLimit = 1_024
    private static let crashLimit = 3

    /// The failure reason that is reported for a poison message.
    package static let reason =
        "the process crashed \(crashLimit) times while handling this message; fix the cause and resend it"

    /// Creates a history from message numbers, ignoring zeros.
    package init(_ messages: [UInt64]) {
        self.messages = messages.filter { $0 != 0 }.suffix(Self.messagesLimit)
        let deaths = Dictionary(self.messages.map { ($0, 1) }, uniquingKeysWith: +)
        self.fatal = Set(deaths.filter { $0.value >= Self.crashLimit }.keys)
    }

    package func isFatal(_ message: UInt64) -> Bool { self.fatal.contains(message) }
}
