internal import Engine

/// The combined ``StreamNotice``s of a subtask's input channels.
struct ChannelNotices {
    /// The frontier of each channel, which is nil until its first element has arrived.
    private var frontiers: [MergePosition?]
    private(set) var frontier: MergePosition = .first
    /// The channels that have resumed and not caught up yet.
    private var resumed: Set<Int> = []
    private var watermarks: [Int64]

    init(channelCount: Int) {
        self.frontiers = Array(repeating: nil, count: channelCount)
        self.watermarks = Array(repeating: WatermarkTracker.none, count: channelCount)
    }

    /// Whether a punctual record may be late, because the watermark has advanced without its split.
    var isCatchingUp: Bool { !self.resumed.isEmpty }

    /// Records the arrival of an element, and returns whether the frontier has advanced.
    mutating func take(_ element: StreamElement, from channel: Int) -> Bool {
        if case .notice(.frontier(let position)) = element {
            self.frontiers[channel] = position
        } else {
            if case .notice(.resumed) = element { self.resumed.insert(channel) }
            // A sender that does not start with a frontier is limited to the previous release, and will send none.
            guard self.frontiers[channel] == nil else { return false }
            self.frontiers[channel] = .last
        }
        let least: MergePosition = self.frontiers.reduce(.last) { min($0, $1 ?? .first) }
        guard least > self.frontier else { return false }
        self.frontier = least
        return true
    }

    /// Records a channel's watermark, together with the combined watermark of all channels.
    mutating func advance(_ channel: Int, to watermark: Int64, combined: Int64) {
        if watermark > self.watermarks[channel], watermark >= combined { self.resumed.remove(channel) }
        self.watermarks[channel] = max(self.watermarks[channel], watermark)
    }
}

extension RoutedElement {
    /// The element with which a sender announces that it sends frontiers.
    static var firstFrontier: Self { Self(destination: nil, element: .notice(.frontier(.first))) }
}
