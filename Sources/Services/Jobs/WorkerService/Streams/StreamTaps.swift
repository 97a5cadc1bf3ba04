internal import Engine
package import JobsCore
internal import Locks
internal import Platform

/// The taps of a stream in one process, and the watchers of their records.
///
/// Isolation: any thread. The subtasks use it only to find their taps.
package final class StreamTaps: Sendable {
    private struct State {
        var queues = SampleQueues()
        var refilledAt: Int64 = 0
    }

    /// The least time between two refills, which bounds the work however often watchers ask.
    private static let refillMilliseconds: Int64 = 100

    private let taps = Mutex<[String: RecordTap]>([:])
    private let state = Mutex(State())

    /// Returns the tap of a source, a stage or a sink.
    subscript(name: String) -> RecordTap {
        self.taps.withLock { taps in
            let tap: RecordTap = taps[name] ?? RecordTap()
            taps[name] = tap
            return tap
        }
    }

    /// Starts or continues to watch, and returns the records that have been sampled for the watcher.
    package func poll(_ request: SampleRequest) -> StageSample {
        let now: Int64 = SystemMonotonicClock().milliseconds
        return self.state.withLock { state in
            guard state.queues.renew(request, now: now) else { return StageSample() }
            let refills: Bool = now - state.refilledAt >= Self.refillMilliseconds
            if refills { state.refilledAt = now }
            for name in Set(state.queues.requests.flatMap(\.taps)).sorted() {
                Self.distribute(self[name].take(refills: refills), of: name, to: &state.queues)
            }
            return state.queues.take(for: request.watcher)
        }
    }

    private static func distribute(
        _ taken: (records: [TappedRecord], skippedCount: Int),
        of tap: String,
        to queues: inout SampleQueues
    ) {
        guard taken.skippedCount > 0 || !taken.records.isEmpty else { return }
        let watchers = queues.requests.filter { $0.taps.contains(tap) }.compactMap { request in
            (try? RecordFilter(conditions: request.conditions, text: request.text)).map { (request.watcher, $0) }
        }
        let examined = TappedRecord.examine(taken.records, with: watchers.map(\.1))
        for (index, (watcher, _)) in watchers.enumerated() {
            let accepted = examined.filter { $0.1[index] }.map { StageSample.Record(stage: tap, json: $0.json) }
            var sample = StageSample(accepted)
            sample.filteredCount = Int64(examined.count - accepted.count)
            sample.skippedCount += Int64(taken.skippedCount)
            queues.add(sample, for: watcher)
        }
    }

    /// Adds the records that another process has sampled.
    func add(_ sample: StageSample, for watcher: UInt64) { self.state.withLock { $0.queues.add(sample, for: watcher) } }

    /// Closes the taps that are no longer watched.
    package func expire() {
        self.state.withLock { state in
            state.queues.expire(now: SystemMonotonicClock().milliseconds)
            let watched = Set<String>(state.queues.requests.flatMap(\.taps))
            for (name, tap) in self.taps.withLock({ $0 }) where !watched.contains(name) { tap.close() }
        }
    }
}

extension WrittenOutput.Sink {
    /// The name under which users watch the sink.
    package var tapName: String { if case .side(let name) = self { "output/\(name)" } else { self.rawValue } }
}
