internal import ConnectorKit
internal import Locks
internal import Storage
internal import WorkerService

/// The identity of a stream split, which consists of the source index and the source's own name for the split.
struct SourceSplit: Hashable, Sendable {
    let part: Int
    let localName: String
}

/// A check, run before each checkpoint completes, that the sources' underlying logs have not been replaced.
///
/// The records at the previous checkpoint's positions must still exist, which shows that everything read since then
/// came from the same logs. Every completed checkpoint therefore refers to the logs that the job started with.
///
/// Isolation: called from one thread. The lock exists only to satisfy the compiler's concurrency checks.
final class InputWitness: Sendable {
    private struct State {
        /// The log identity checker for each source, by source number, or nil for a source that needs none.
        var witnesses: [Int: (any StreamWitness)?] = [:]

        /// The read positions of the sources at their last successful check.
        var seen: [Int: [StreamSplit]]
    }

    private let sources: StreamSources
    private let fail: @Sendable (ConnectorError) -> Void
    private let state: Mutex<State>

    /// Creates the check.
    ///
    /// `beginning` has the positions at which the job starts or resumes, by source number. `fail` is called to fail the
    /// job.
    init(
        _ sources: StreamSources,
        beginning: [Int: [StreamSplit]],
        fail: @escaping @Sendable (ConnectorError) -> Void
    ) {
        self.sources = sources
        self.fail = fail
        self.state = Mutex(State(seen: beginning))
    }

    /// Verifies the sources and records their new positions, which are keyed by source number.
    ///
    /// If a source is now reading a different log, this fails the job and throws an error. If `needsProof` is true, it
    /// also throws if a source has new records and gives no answer, so that they wait for a later checkpoint.
    func check(_ positions: [Int: [StreamSplit]], needsProof: Bool = false) throws(CheckpointError) {
        var unproven: Int?
        let foreign = self.state.withLock { state -> ConnectorError? in
            for (part, splits) in positions.sorted(by: { $0.key < $1.key }) {
                let made =
                    state.witnesses[part] ?? (self.sources.parts[part].source as? any StreamSource)?.makeWitness()
                state.witnesses[part] = .some(made)
                guard let witness = made else { continue }
                let seen = state.seen[part] ?? []
                do throws(ConnectorError) {
                    var isProven = try witness.check(seen)
                    let isNeeded = !isProven && needsProof && !Set(splits).isSubset(of: seen)
                    // A slow first connection or a topic that has just been deleted needs only another attempt.
                    if isNeeded { isProven = try witness.check(seen) }
                    if isProven { state.seen[part] = splits } else if isNeeded { unproven = part }
                } catch {
                    return error
                }
            }
            return nil
        }
        if let foreign {
            self.fail(foreign)
            throw .state(foreign.message)
        }
        guard let unproven else { return }
        throw .state("\(self.sources.parts[unproven].source.summary) does not respond, and may have been recreated")
    }

    func close() {
        self.state.withLock { state in
            for witness in state.witnesses.values { witness?.close() }
            state.witnesses = [:]
        }
    }
}
