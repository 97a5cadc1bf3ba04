internal import Locks
internal import Platform

/// The most recent log output of this node's worker processes since the node started, by job.
///
/// Isolation: any thread.
package final class WorkerLogs: Sendable {
    private struct State {
        var texts: [UInt64: [UInt8]] = [:]

        /// The jobs in the order of their last output, most recent last.
        var jobs: [UInt64] = []
    }

    private let state = Mutex(State())

    /// The number of bytes retained per job.
    ///
    /// The buffer grows to twice this size before the older half is dropped.
    static let bytesLimit = 256 << 10

    /// The maximum number of jobs whose output is retained in memory.
    ///
    /// The output of other jobs remains only in the node's log.
    static let jobsLimit = 64

    package init() {}

    /// Appends output from a job's workers and forwards it to this node's log.
    func append(_ bytes: [UInt8], of job: UInt64) {
        ProcessOutput.errors.waitForCapacity()
        ProcessOutput.writeErrors(bytes)
        self.note(bytes, of: job)
    }

    /// Appends a status line about a worker to the job's log.
    func note(_ line: String, of job: UInt64) { self.note(Array("[\(line)]\n".utf8), of: job) }

    /// Appends complete lines to the job's log.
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

    /// Returns the newest complete lines of a job, up to ``bytesLimit`` bytes.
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
