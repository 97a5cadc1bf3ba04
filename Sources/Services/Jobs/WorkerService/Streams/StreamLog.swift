internal import CoreTypes
internal import Engine
internal import FluentSyntax
internal import Locks
internal import Platform

/// The log of a stream's functions in one process, which writes a limited number of lines to standard error.
final class StreamLog: FunctionLog {
    private struct State {
        /// The start of the current second, and the number of lines that were admitted in it.
        var startedAt: Int64 = .min
        var lineCount: Int = 0
        var omittedCount: Int = 0
    }

    static let linesPerSecond: Int = 20

    private let name: String
    private let state = Mutex(State())

    init(stream name: String) { self.name = name }

    deinit { self.reportOmitted() }

    func admitsLine() -> Bool {
        let now: Int64 = SystemMonotonicClock().milliseconds
        return self.state.withLock { state in
            if now - 1_000 >= state.startedAt { (state.startedAt, state.lineCount) = (now, 0) }
            guard state.lineCount < Self.linesPerSecond else {
                state.omittedCount += 1
                return false
            }
            state.lineCount += 1
            return true
        }
    }

    func write(_ line: [UInt8], level: String) {
        self.reportOmitted()
        self.write(String(decoding: line, as: UTF8.self), level: level)
    }

    private func reportOmitted() {
        let count: Int = self.state.withLock { exchange(&$0.omittedCount, with: 0) }
        guard count > 0 else { return }
        self.write(
            "\(count) log lines were omitted, because the limit is \(Self.linesPerSecond) per second",
            level: "info"
        )
    }

    private func write(_ text: String, level: String) {
        let line: String = "\(level): stream \(self.name): \(text)".escapingControls()
        ProcessOutput.writeErrors(Array("\(line)\n".utf8))
    }
}
