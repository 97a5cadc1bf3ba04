import Locks
import Platform

/// A log filter that suppresses lines that were written recently and counts the repetitions.
///
/// Isolation: any thread.
final class RepeatedLines: Sendable {
    private struct Line {
        var writtenAt: Duration
        var omittedCount = 0
    }

    private let next: @Sendable (String) -> Void
    private let clock = SystemMonotonicClock()
    private let lines = Mutex<[String: Line]>([:])

    private static let pause = Duration.seconds(30)
    private static let linesLimit = 256

    init(_ next: @escaping @Sendable (String) -> Void) {
        self.next = next
    }

    /// Writes a line unless it is a repetition.
    ///
    /// Lines with the same `kind`, which defaults to the text, are treated as identical.
    func write(_ text: String, as kind: String? = nil) {
        let now = self.clock.now
        let kind = kind ?? text
        let omitted = self.lines.withLock { lines -> Int? in
            if let line = lines[kind], now - line.writtenAt < Self.pause {
                lines[kind]?.omittedCount += 1
                return nil
            }
            if lines.count >= Self.linesLimit { lines = lines.filter { now - $0.value.writtenAt < Self.pause } }
            let last = lines[kind]?.omittedCount ?? 0
            if lines.count < Self.linesLimit || lines[kind] != nil { lines[kind] = Line(writtenAt: now) }
            return last
        }
        guard let omitted else { return }
        self.next(omitted == 0 ? text : "\(text) (repeated \(omitted) times since it was last logged)")
    }
}
