/// An ordered queue of the stream elements that one subtask has produced for an external edge.
///
/// Isolation: one worker thread.
package final class ExternalChannel {
    private var ready: [RoutedElement] = []
    private var hasSentIdle = false
    /// The latest watermark sent on the edge.
    ///
    /// After a restore, this is the checkpointed watermark.
    package private(set) var sentWatermark: Int64

    /// Creates a channel.
    ///
    /// If `sentWatermark` is the final watermark, it will be sent again.
    package init(sentWatermark: Int64) { self.sentWatermark = min(sentWatermark, WatermarkTracker.end - 1) }

    /// Queues a batch of rows for the given downstream subtask.
    package func send(_ batch: any ExternalBatch, to subtask: Int) {
        self.ready.append(RoutedElement(destination: subtask, element: .external(batch)))
    }

    /// Queues the watermark if it has advanced, and a status marker if this subtask has become idle or active.
    package func pass(_ watermark: Int64, isIdle: Bool) {
        // Repeating an unchanged watermark clears the idle status downstream.
        if watermark > self.sentWatermark || (self.hasSentIdle && !isIdle) {
            self.sentWatermark = max(self.sentWatermark, watermark)
            self.hasSentIdle = false
            self.broadcast(.watermark(self.sentWatermark))
        }
        guard isIdle, !self.hasSentIdle, self.sentWatermark != WatermarkTracker.end else { return }
        self.hasSentIdle = true
        self.broadcast(.idle)
    }

    /// Queues an element for every downstream subtask.
    package func broadcast(_ element: StreamElement) {
        self.ready.append(RoutedElement(destination: nil, element: element))
    }

    package var isEmpty: Bool { self.ready.isEmpty }

    package func takeReady() -> [RoutedElement] { exchange(&self.ready, with: []) }
}
