internal import Engine

/// The steps through which a test takes a stream, in place of the clock ticks of its runner.
///
/// The stream has one thread, which asks for the next step only when none of its subtasks has any work left.
///
/// Source: docs/decisions/0199-a-test-steps-the-real-stream.md
package protocol StreamScript: Sendable {
    /// Returns the next step of a stream with the given number of unbounded sources.
    func nextStep(of stream: String, unboundedCount: Int) -> ScriptStep
}

package enum ScriptStep: Hashable, Sendable {
    /// The sources may have new records.
    case read
    /// A clock tick with a time in milliseconds, after which the stages publish what they have buffered.
    case tick(Int64)
    /// The watermark of every source advances to this time.
    case watermark(Int64)
    /// The stream ends, and its open windows fire if `fires` is true.
    case stop(fires: Bool)
}

/// The connection between a script and the thread of its stream.
struct ScriptPlayer {
    let script: any StreamScript
    let stream: String
    let unboundedCount: Int
    let source: StreamSourceSubtask

    /// Whether every tick reaches the stages, which queries need in order to publish their updates.
    let flushes: Bool

    /// The number of rounds without progress that precede a step, because a subtask that waits may have sent data.
    private static let quietRounds = 3
    private var quietCount = 0
    private var hasStopped = false

    init(_ script: any StreamScript, _ stream: CompiledStream, _ sources: StreamSources, _ source: StreamSourceSubtask)
    {
        (self.script, self.stream, self.source) = (script, stream.name, source)
        self.unboundedCount = sources.parts.count { !$0.isBounded }
        self.flushes = stream.external != nil && stream.earlyMilliseconds != nil
    }

    /// Returns whether the thread must run another round instead of waiting.
    mutating func endRound(hasProgressed: Bool) -> Bool {
        guard self.source.isAssigned, !self.hasStopped else { return hasProgressed }
        self.quietCount = hasProgressed ? 0 : self.quietCount + 1
        guard self.quietCount >= Self.quietRounds else { return true }
        self.quietCount = 0
        let step = self.script.nextStep(of: self.stream, unboundedCount: self.unboundedCount)
        if case .stop = step { self.hasStopped = true }
        self.source.perform(step, flushes: self.flushes)
        return true
    }
}
