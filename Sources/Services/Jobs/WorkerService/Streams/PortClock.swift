internal import Engine

/// The combined watermark of the ports of a stage in a dataflow.
///
/// Ports that depend on the same sources form a group. The result is the minimum over the active groups, or the
/// maximum if all are idle, and it never decreases.
///
/// The subtasks of upstream stages all follow the same sources, but at different speeds. A group of such channels is
/// therefore idle only if all of them are. Otherwise the first to resume would make the results of the others late.
struct PortClock {
    /// The properties of one port, which has a channel for each upstream subtask.
    struct Port {
        /// The sources whose records can reach the port.
        let origins: Set<Int>

        /// Whether the producer is a source, whose subtasks become idle independently.
        let isOfSource: Bool

        /// The watermark in the restored checkpoint.
        var watermark = WatermarkTracker.none
    }

    private struct Group {
        let origins: Set<Int>
        var channels: [Int] = []

        /// The clock of the group's only port, if its producer is a source.
        var source: ChannelClock?
        var watermark = WatermarkTracker.none
        var isIdle = false
    }

    private let parallelism: Int
    private var groups: [Group] = []
    private var groupOfPort: [Int] = []
    private var watermarks: [Int64] = []
    private var idle: [Bool]
    private var current = WatermarkTracker.none

    init(_ ports: [Port], parallelism: Int) {
        self.parallelism = parallelism
        self.idle = Array(repeating: false, count: ports.count * parallelism)
        for (number, port) in ports.enumerated() {
            // A source has only one edge, so its port never shares a group.
            let group = self.groups.firstIndex { $0.origins == port.origins } ?? self.groups.count
            if group == self.groups.count {
                let clock = port.isOfSource ? ChannelClock(channelCount: parallelism) : nil
                self.groups.append(Group(origins: port.origins, source: clock, watermark: port.watermark))
            }
            self.groups[group].watermark = min(self.groups[group].watermark, port.watermark)
            self.groups[group].channels += number * parallelism..<(number + 1) * parallelism
            self.groupOfPort.append(group)
            self.watermarks += repeatElement(port.watermark, count: parallelism)
        }
    }

    func port(of channel: Int) -> Int { channel / self.parallelism }

    /// Whether no port holds event time back.
    var isFullyIdle: Bool { self.groups.allSatisfy { $0.isIdle || $0.watermark == WatermarkTracker.end } }

    /// Updates a channel's watermark, marks the channel as active, and returns the combined watermark.
    mutating func advance(_ channel: Int, to watermark: Int64) -> Int64 {
        self.watermarks[channel] = max(self.watermarks[channel], watermark)
        self.idle[channel] = false
        let group = self.groupOfPort[channel / self.parallelism]
        return self.update(group, self.groups[group].source?.advance(channel % self.parallelism, to: watermark))
    }

    /// Marks a channel as idle and returns the combined watermark.
    mutating func setIdle(_ channel: Int) -> Int64 {
        self.idle[channel] = true
        let group = self.groupOfPort[channel / self.parallelism]
        return self.update(group, self.groups[group].source?.setIdle(channel % self.parallelism))
    }

    private mutating func update(_ group: Int, _ ofSource: Int64?) -> Int64 {
        let channels = self.groups[group].channels
        let least = channels.reduce(WatermarkTracker.end) { min($0, self.watermarks[$1]) }
        // A source has ended only if all of its subtasks have, including those that are idle.
        let reached = ofSource.flatMap { $0 == WatermarkTracker.end ? nil : $0 } ?? least
        self.groups[group].watermark = max(self.groups[group].watermark, reached)
        self.groups[group].isIdle = channels.allSatisfy { self.idle[$0] }
        let open = self.groups.lazy.filter { $0.watermark != WatermarkTracker.end }
        let active = open.filter { !$0.isIdle }.map(\.watermark).min()
        self.current = max(self.current, active ?? open.map(\.watermark).max() ?? WatermarkTracker.end)
        return self.current
    }
}
