/// The combined watermark of a subtask's input channels.
///
/// It is the minimum over the active channels, or the maximum if all are idle. It never decreases: if an idle channel
/// resumes with a lower watermark, its records are late.
package struct ChannelClock: Sendable {
    private struct Channel {
        var watermark = WatermarkTracker.none
        var isIdle = false
    }

    private var channels: [Channel]
    private let waitsForIdle: Bool
    package private(set) var current = WatermarkTracker.none

    /// Creates a clock.
    ///
    /// If `waitsForIdle` is set, idle channels also hold the watermark back. This is required if the channels come from
    /// an upstream stage. Its subtasks all follow the same sources, so the first to resume would otherwise make the
    /// others' results late.
    package init(channelCount: Int, waitsForIdle: Bool = false) {
        precondition(channelCount >= 1, "a subtask must have at least one channel")
        self.channels = Array(repeating: Channel(), count: channelCount)
        self.waitsForIdle = waitsForIdle
    }

    /// Updates a channel's watermark, marks the channel as active, and returns the combined watermark.
    package mutating func advance(_ channel: Int, to watermark: Int64) -> Int64 {
        self.channels[channel].watermark = max(self.channels[channel].watermark, watermark)
        self.channels[channel].isIdle = false
        return self.update()
    }

    /// Marks a channel as idle and returns the combined watermark.
    package mutating func setIdle(_ channel: Int) -> Int64 {
        self.channels[channel].isIdle = true
        return self.update()
    }

    /// Applies any watermarks and idleness markers in the given elements, which arrived on one channel.
    package mutating func take(_ elements: [StreamElement], from channel: Int) {
        for element in elements {
            switch element {
            case .watermark(let watermark): _ = self.advance(channel, to: watermark)
            case .idle: _ = self.setIdle(channel)
            case .slice, .tables, .timed, .external, .tick, .notice, .barrier, .end: break
            }
        }
    }

    /// Returns the elements that would recreate a channel's current watermark and idle status.
    package func elements(of channel: Int) -> [StreamElement] {
        let watermark = self.channels[channel].watermark
        return (watermark == WatermarkTracker.none ? [] : [.watermark(watermark)])
            + (self.channels[channel].isIdle ? [.idle] : [])
    }

    /// Whether all channels are idle.
    package var isFullyIdle: Bool { self.channels.allSatisfy(\.isIdle) }

    private mutating func update() -> Int64 {
        // The final watermark of one channel does not apply to the others, even if they are idle.
        let open = self.channels.lazy.filter { $0.watermark != WatermarkTracker.end }
        let active = open.filter { [waitsForIdle] in waitsForIdle || !$0.isIdle }.map(\.watermark)
        self.current = max(self.current, active.min() ?? open.map(\.watermark).max() ?? WatermarkTracker.end)
        return self.current
    }
}
