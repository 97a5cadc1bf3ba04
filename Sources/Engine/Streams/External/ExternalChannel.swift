/// The elements that one subtask has produced for an external edge, in the order in which they must be sent.
///
/// Isolation: one worker thread.
package final class ExternalChannel {
    private var ready: [RoutedElement] = []
    private var hasSentIdle = false
    /// The newest watermark of the edge, which after a restore is that of the checkpoint.
    package private(set) var sentWatermark: Int64

    /// Creates a channel.
    ///
    /// If `sentWatermark` is the final watermark, it will be sent again.
    package init(sentWatermark: Int64) { self.sentWatermark = min(sentWatermark, WatermarkTracker.end - 1) }

    /// Adds rows for one subtask of the edge's consumer.
    package func send(_ batch: any ExternalBatch, to subtask: Int) {
        self.ready.append(RoutedElement(destination: subtask, element: .external(batch)))
    }

    /// Adds the watermark if it has advanced, and a marker if the producer has become idle or active.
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

    /// Adds an element for all subtasks of the edge's consumer.
    package func broadcast(_ element: StreamElement) {
        self.ready.append(RoutedElement(destination: nil, element: element))
    }

    package var isEmpty: Bool { self.ready.isEmpty }

    package func takeReady() -> [RoutedElement] { exchange(&self.ready, with: []) }
}
