package import CatalogCore
package import ConnectorKit
internal import CoreTypes
internal import Environment
private import Locks
internal import Platform

/// The source of a materialized view, which has one constant record for each checkpoint that it has loaded.
///
/// The next stage computes the changes, because it has the rows of the previous checkpoint as its state.
///
/// Source: docs/decisions/0181-a-stream-reads-a-view-as-differences.md
package final class ViewSource: StreamSource, CapableSource {
    package let summary: String

    /// The properties of the rows for which the stream was planned.
    package let traits: RowTraits
    package let feed: (any ViewFeed)?

    /// The table without its columns, if the feed is that of a capture.
    package let part: CapturedRows?
    private let obstacle = Mutex<String?>(nil)

    private static let splitName = "checkpoints"
    private static let pollMilliseconds: Int64 = 20

    init(_ name: String, _ traits: RowTraits, _ feed: (any ViewFeed)?, part: CapturedRows? = nil) {
        (self.summary, self.traits, self.feed, self.part) = (name, traits, feed, part)
    }

    /// Records why the stream cannot apply the view's newest checkpoint, or that it can.
    package func report(obstacle: String?) { self.obstacle.withLock { $0 = obstacle } }

    package var sourceCapabilities: SourceCapabilities {
        .init { [feed] in $0.pace = { _, isResting in if !isResting { feed?.hurry() } } }
    }

    package func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] { [] }

    package func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw ConnectorError(.internal, retry: .never, "a materialized view has no files")
    }

    /// Waits for the view's rows, because a new stream would otherwise take the view to be empty.
    package func discoverSplits() throws(ConnectorError) -> [StreamSplit] {
        let pause = Wakeup()
        while case let state = try self.state(), state.number == 0 {
            if let error = state.rowError { throw ConnectorError(.user, retry: .never, error) }
            if let delay = state.delay { throw ConnectorError(.user, retry: .never, delay) }
            guard ConnectorCaller.current?.isCancelled() != true else {
                throw ConnectorError(.external, retry: .after(.seconds(1)), "the view '\(self.summary)' is not ready")
            }
            pause.wait(milliseconds: Self.pollMilliseconds)
        }
        return self.discoverLaterSplits()
    }

    package func discoverLaterSplits() -> [StreamSplit] { [StreamSplit(name: Self.splitName, position: 0)] }

    package func makeStreamReader(wake: @escaping @Sendable () -> Void) -> any StreamReader { Reader(self, wake: wake) }

    private func state() throws(ConnectorError) -> ViewFeedState {
        guard let state = self.feed?.state(after: .max) else {
            let message = "cannot read the materialized view '\(self.summary)' outside its cluster"
            throw ConnectorError(.user, retry: .never, message)
        }
        guard state.isDropped else { return state }
        let subject = self.part == nil ? "the materialized view" : "the capture of the table"
        throw ConnectorError(.user, retry: .never, "\(subject) '\(self.summary)' has been dropped")
    }

    private final class Reader: RemoteStreamReader {
        private let source: ViewSource
        private let wake: @Sendable () -> Void

        /// The position of the next message, or nil if another subtask has the split.
        private var position: Int64?
        private var polled = ViewFeedState()

        init(_ source: ViewSource, wake: @escaping @Sendable () -> Void) { (self.source, self.wake) = (source, wake) }

        var readerCapabilities: ReaderCapabilities {
            ReaderCapabilities(remote: self) { $0.coverage.knowledge = .polled }
        }

        func add(_ splits: [StreamSplit]) {
            guard let split = splits.first else { return }
            self.position = split.position
            self.source.feed?.observe(self.wake)
        }

        func poll(into block: MessageBlock) throws(ConnectorError) {
            block.removeAll()
            guard let position else { return }
            var state = try self.source.state()
            state.versions = []
            guard exchange(&self.polled, with: state).number != state.number else { return }
            let (record, now): (StaticString, Int64) = (#"{"n":0}"#, SystemWallClock().millisecondsSince1970)
            let value = unsafe UnsafeRawBufferPointer(start: record.utf8Start, count: record.utf8CodeUnitCount)
            unsafe block.append(StreamMessage(value: value, key: nil, timestamp: now, position: position, split: 0))
            self.position = position + 1
        }

        func confirmEnds() -> Int64? {
            self.polled.confirmedAt.map { Int64((SystemMonotonicClock().now - $0) / .milliseconds(1)) }
        }

        var warning: String? {
            self.source.obstacle.withLock { $0 } ?? self.polled.warning ?? self.polled.delay
        }

        func endPosition(of split: Int) -> Int64? { self.polled.number == 0 ? nil : self.position }
        func advance(of split: Int) -> SplitAdvance { self.polled.number == 0 ? .unanswered : .caughtUp }
        func gap(of split: Int) -> Int64 { 0 }
        func setPaused(_ split: Int, _ isPaused: Bool) {}
        func publish(_ positions: [StreamSplit]) {}
        func close() {}
    }
}
