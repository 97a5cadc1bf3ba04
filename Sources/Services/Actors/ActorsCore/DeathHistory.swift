/// The messages that were being handled when the process crashed.
///
/// The history prevents a poison message from crashing the process forever.
package struct DeathHistory: Sendable {
    /// The message numbers, one entry for each crash, with the newest last.
    package let letters: [UInt64]
    private let fatal: Set<UInt64>

    package static let lettersLimit = 1_024
    private static let deathsLimit = 3

    /// The failure reason that is reported for a poison message.
    package static let reason =
        "the process crashed \(deathsLimit) times while handling this message; fix the cause and resend it"

    /// Creates a history from message numbers, ignoring zeros.
    package init(_ letters: [UInt64]) {
        self.letters = letters.filter { $0 != 0 }.suffix(Self.lettersLimit)
        let deaths = Dictionary(self.letters.map { ($0, 1) }, uniquingKeysWith: +)
        self.fatal = Set(deaths.filter { $0.value >= Self.deathsLimit }.keys)
    }

    package func isFatal(_ letter: UInt64) -> Bool { self.fatal.contains(letter) }
}
