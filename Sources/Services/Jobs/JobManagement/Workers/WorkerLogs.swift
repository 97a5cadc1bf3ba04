internal import Platform
internal import Synchronization

/// The newest of what the worker processes of this node said, for each job, since the node was started.
///
/// Isolation: any thread.
package final class WorkerLogs: Sendable {
    private struct State {
        var texts: [UInt64: [UInt8]] = [:]

        /// The one that spoke last comes last.
        var jobs: [UInt64] = []
    }

    private let state = Mutex(State())

    /// Bytes of each job, twice that before the older half goes.
    static let bytesLimit = 256 << 10

    /// Of others only the log of the node still has something.
    static let jobsLimit = 64

    package init() {}

    /// Adds what workers of a job said, and hands it on to the log of this node.
    func append(_ bytes: [UInt8], of job: UInt64) {
        ProcessOutput.writeErrors(bytes)
        self.note(bytes, of: job)
    }

    /// Adds a line about a worker.
    func note(_ line: String, of job: UInt64) { self.note(Array("[\(line)]\n".utf8), of: job) }

    /// Adds whole lines.
    package func note(_ bytes: [UInt8], of job: UInt64) {
        self.state.withLock { state in
            if let place = state.jobs.firstIndex(of: job) { state.jobs.remove(at: place) }
            state.jobs.append(job)
            if state.jobs.count > Self.jobsLimit { state.texts[state.jobs.removeFirst()] = nil }
            var text = state.texts.removeValue(forKey: job) ?? []
            text += bytes
            if text.count > 2 * Self.bytesLimit { text = Self.newest(of: text) }
            state.texts[job] = text
        }
    }

    /// Whole lines, ``bytesLimit`` at most.
    func text(of job: UInt64) -> [UInt8] {
        let text = self.state.withLock { $0.texts[job] } ?? []
        return text.count > Self.bytesLimit ? Self.newest(of: text) : text
    }

    private static func newest(of text: [UInt8]) -> [UInt8] {
        let rest = text.suffix(self.bytesLimit)
        guard let end = rest.firstIndex(of: UInt8(ascii: "\n")) else { return Array(rest) }
        return Array(rest[(end + 1)...])
    }
}
