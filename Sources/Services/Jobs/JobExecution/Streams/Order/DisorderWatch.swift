internal import ConnectorKit
internal import JobsCore
internal import Locks
internal import Platform
internal import WorkerService

/// The greatest distance in event time by which a record of a sink has followed a newer one, in milliseconds.
struct OutputDisorder {
    private var (oldest, newest) = (Int64.max, Int64.min)
    private(set) var greatest: Int64 = 0

    mutating func add(_ records: OutputBlock, _ range: Range<Int>, now: Int64) {
        for index in range {
            // A time in the future does not advance the watermark of a reader.
            guard case let time = records.eventTime(index), (0...now).contains(time) else { continue }
            self.newest = max(self.newest, time)
            (self.oldest, self.greatest) = (min(self.oldest, time), max(self.greatest, self.newest - time))
        }
    }

    /// Adds the disorder that another writer has measured among its own records.
    mutating func note(_ disorder: Int64) { self.greatest = max(self.greatest, disorder) }

    /// Adds records that another process has written after the known ones.
    mutating func add(_ span: OutputSpan) {
        guard span.oldest >= 0, span.oldest <= span.newest else { return }
        self.note(max(span.disorder, max(self.newest, span.oldest) - span.oldest))
        self.newest = max(self.newest, span.newest)
    }

    /// Returns the records since the last call, or nil if none of them has a time.
    mutating func takeSpan() -> OutputSpan? {
        guard self.oldest < .max else { return nil }
        var span = OutputSpan()
        (span.oldest, span.newest, span.disorder) = (exchange(&self.oldest, with: .max), self.newest, self.greatest)
        return span
    }
}

/// A check that warns if the interleaving of several splits has put a sink's records out of order.
///
/// Isolation: any thread.
final class DisorderWatch: Sendable {
    private struct State {
        var disorder = OutputDisorder()
        var hasSeveralSplits = false
        var reported: Int64 = 0
    }

    /// The default watermark delay of a reader.
    private static let readerDelay: Int64 = 2_000

    private let inputDelay: Int64
    private let warn: @Sendable (_ seconds: Int64) -> Void
    private let state = Mutex(State())

    /// Creates a check for a stream whose input is declared to be out of order by `inputDelay` milliseconds.
    init(inputDelay: Int64, warn: @escaping @Sendable (_ seconds: Int64) -> Void) {
        self.inputDelay = inputDelay
        self.warn = warn
    }

    var measured: OutputDisorder { self.state.withLock { $0.disorder } }

    func noteSplits(count: Int) { self.state.withLock { $0.hasSeveralSplits = count > 1 } }

    /// Updates the disorder, and warns again only if it has doubled.
    func update(_ body: (inout OutputDisorder) -> Void) {
        let disorder = self.state.withLock { state -> Int64? in
            body(&state.disorder)
            let limit = max(
                Self.readerDelay,
                self.inputDelay + OutputCut.disorderLimit,
                2 * state.reported
            )
            guard state.hasSeveralSplits, state.disorder.greatest > limit else { return nil }
            state.reported = state.disorder.greatest
            return state.reported
        }
        if let disorder { self.warn((disorder + 999) / 1_000) }
    }
}

/// An at-least-once sink whose records pass a ``DisorderWatch``.
struct WatchedSink: ForwardingStreamSink {
    let base: any StreamSink
    let watch: DisorderWatch

    func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        WatchedWriter(try self.base.makeStreamWriter(subtask: subtask, content: content, wake: wake), self.watch)
    }
}

private final class WatchedWriter: ForwardingWriter {
    let base: any StreamWriter
    private let watch: DisorderWatch

    init(_ base: any StreamWriter, _ watch: DisorderWatch) {
        self.base = base
        self.watch = watch
    }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        let count = try self.base.write(records, from: first)
        let now = SystemWallClock().millisecondsSince1970
        self.watch.update { $0.add(records, first..<first + count, now: now) }
        return count
    }
}
