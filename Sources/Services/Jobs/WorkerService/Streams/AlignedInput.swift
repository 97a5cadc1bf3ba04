internal import Engine
internal import Environment
internal import Platform
internal import WireFormat

/// The merged input of a subtask, which preserves the order within each channel and aligns checkpoint barriers.
///
/// Once a channel's barrier has arrived, the channel is blocked until the barriers of all channels have arrived. The
/// elements between two barriers thus belong to one checkpoint, unless the checkpoint is unaligned.
struct AlignedInput {
    enum Arrival {
        /// The per-key states for the window slice that starts at the given time.
        case slice(Int64, RecordBatch, merged: Int)
        /// The per-key states for several window slices.
        case tables(ShippedTables)
        /// Individual records.
        case timed(RecordBatch, port: Int)
        /// The rows of an external edge.
        case external(any ExternalBatch, port: Int)
        /// The combined watermark may have changed, or a different set of channels may be holding it back.
        case time(Int64)
        /// The processing time up to which all channels have sent their data.
        case clock(Int64)
        /// The frontier of all channels, or the resumption of one.
        case notice(StreamNotice)

        /// A control element without data, which is a barrier, the end of a channel, or a tick that arrives before all
        /// channels have reported a processing time.
        case mark
    }

    private let inbox: StreamInbox
    private let meter: SubtaskMeter
    private var clock: ChannelClock

    /// The per-port watermark tracker, which replaces ``clock`` in a dataflow.
    private var ports: PortClock?
    private var ended: [Bool]
    private var aligned: [Bool]

    /// The last processing time that each channel's sender has reported.
    private var ticks: [Int64]
    /// Whether processing-time ticks are aligned, so that a channel is blocked after a tick until all other channels
    /// have reached that time.
    private let alignsTicks: Bool
    private var nextChannel = 0
    private var gate: ChannelGate?
    private(set) var notices: ChannelNotices
    private let hasFrontiers: Bool
    private var isFrontierPending = false

    /// The highest watermark of any channel other than the final one, if the stage has not received it yet.
    private var highest: Int64?
    private var isEndPending = false

    /// The port on which the latest records arrived.
    private(set) var port = 0

    /// The checkpoint whose barrier has arrived on at least one channel.
    private(set) var checkpoint: Int64?

    /// The last checkpoint that was taken.
    ///
    /// Barriers up to this number are ignored if they arrive later.
    private var takenNumber = Int64.min

    /// Creates an input whose elements are counted by `meter`.
    ///
    /// In a chain, `followsStage` is true if the input comes from another stage rather than from the source.
    init(
        _ inbox: StreamInbox,
        meter: SubtaskMeter = SubtaskMeter(),
        ports: PortClock? = nil,
        followsStage: Bool = false,
        alignsTicks: Bool = false,
        isSequenced: Bool = false,
        hasFrontiers: Bool = false
    ) {
        self.hasFrontiers = hasFrontiers
        self.gate = isSequenced ? ChannelGate(channelCount: inbox.channelCount) : nil
        self.notices = ChannelNotices(channelCount: inbox.channelCount)
        self.alignsTicks = alignsTicks
        self.ports = ports
        self.inbox = inbox
        self.meter = meter
        self.clock = ChannelClock(channelCount: inbox.channelCount, waitsForIdle: followsStage)
        self.ended = Array(repeating: false, count: inbox.channelCount)
        self.aligned = self.ended
        self.ticks = Array(repeating: .min, count: inbox.channelCount)
    }

    /// Whether every open channel has reached the barrier.
    var isAligned: Bool { self.aligned.indices.allSatisfy { self.aligned[$0] || self.ended[$0] } }

    /// Whether all channels have ended.
    var hasEnded: Bool { self.ended.allSatisfy { $0 } }

    /// Whether all channels are idle, so that none holds back the watermark.
    var isIdle: Bool { self.ports?.isFullyIdle ?? self.clock.isFullyIdle }

    /// Resumes the channels that no longer wait at a fence, and returns whether the stage must forward a fence.
    mutating func passFences() -> Bool { self.gate?.open() ?? false }

    /// Returns the next element, polling the channels in turn, or nil if none is available.
    mutating func next() -> Arrival? {
        if exchange(&self.isFrontierPending, with: false) { return .notice(.frontier(self.notices.frontier)) }
        if exchange(&self.isEndPending, with: false) { return self.pass(WatermarkTracker.end) }
        // Waiting for a tick and for a barrier at the same time could block all channels.
        let lastTick = self.alignsTicks && self.checkpoint == nil ? self.leastTick ?? .max : .max
        // A fence cannot wait for a channel that itself waits for a barrier or a tick.
        let isGated = self.gate != nil && self.checkpoint == nil && self.ticks.allSatisfy { $0 <= lastTick }
        for _ in 0..<self.inbox.channelCount {
            let channel = self.nextChannel
            self.nextChannel = (channel + 1) % self.inbox.channelCount
            guard !self.aligned[channel], !self.ended[channel], self.ticks[channel] <= lastTick else { continue }
            if isGated, self.gate?.isClosed(channel) == true { continue }
            guard let element = self.inbox.take(from: channel) else { continue }
            if self.gate?.take(element, from: channel) == true { return .mark }
            return self.take(element, from: channel)
        }
        self.gate?.noteStall(now: SystemMonotonicClock().now)
        return nil
    }

    /// The minimum processing time across all open channels.
    private var leastTick: Int64? { self.ticks.indices.lazy.filter { !self.ended[$0] }.map { self.ticks[$0] }.min() }

    private mutating func take(_ element: StreamElement, from channel: Int) -> Arrival {
        if element.hasRecords { self.port = self.ports?.port(of: channel) ?? 0 }
        let hasAdvanced: Bool = self.notices.take(element, from: channel)
        self.isFrontierPending = hasAdvanced && self.hasFrontiers
        switch element {
        case .notice(.frontier):
            if exchange(&self.isFrontierPending, with: false) { return .notice(.frontier(self.notices.frontier)) }
        case .notice(.resumed): return .notice(.resumed)
        case .slice(let start, let batch, let merged):
            self.meter.add(records: batch.rowCount, bytes: Int64(batch.count))
            return .slice(start, batch, merged: merged)
        case .tables(let tables):
            self.meter.add(records: tables.rowCount, bytes: Int64(tables.byteCount))
            return .tables(tables)
        case .timed(let batch):
            self.meter.add(records: batch.rowCount, bytes: Int64(batch.count))
            return .timed(batch, port: self.port)
        case .external(let batch):
            self.meter.add(records: batch.rowCount, bytes: Int64(batch.byteCount))
            return .external(batch, port: self.port)
        case .watermark(let watermark):
            if watermark != WatermarkTracker.end { self.highest = max(self.highest ?? watermark, watermark) }
            let combined = self.ports?.advance(channel, to: watermark) ?? self.clock.advance(channel, to: watermark)
            self.notices.advance(channel, to: watermark, combined: combined)
            return self.pass(combined)
        case .idle: return self.pass(self.ports?.setIdle(channel) ?? self.clock.setIdle(channel))
        case .tick(let now):
            self.ticks[channel] = now
            if let least = self.leastTick, least > .min { return .clock(least) }
        case .barrier(let number):
            guard number > self.takenNumber else { return .mark }
            self.aligned[channel] = true
            self.checkpoint = number
        case .end:
            self.ended[channel] = true
            if self.alignsTicks, let least = self.leastTick, least > .min { return .clock(least) }
        }
        return .mark
    }

    private mutating func pass(_ watermark: Int64) -> Arrival {
        // The last watermark before the final one must not depend on which channel ends last.
        if let highest = self.highest, highest <= watermark {
            (self.highest, self.isEndPending) = (nil, watermark == WatermarkTracker.end)
            if self.isEndPending { return .time(highest) }
        }
        self.meter.set(watermark: self.isIdle ? WatermarkTracker.end : watermark)
        return .time(watermark)
    }

    /// Returns the in-flight elements that an unaligned checkpoint overtakes, or nil until its barrier has arrived on
    /// every channel.
    func waiting(before checkpoint: Int64) -> ChannelElements? {
        // A channel that is blocked at the barrier has no earlier elements left.
        let isAt = self.checkpoint == checkpoint
        let numbers = self.aligned.indices.filter { !self.ended[$0] && !(isAt && self.aligned[$0]) }
        guard let waiting = self.inbox.waiting(before: checkpoint, in: numbers) else { return nil }
        var clock = self.clock
        for channel in self.aligned.indices { clock.take(waiting[channel] ?? [], from: channel) }
        var elements = ChannelElements(watermark: clock.current)
        for channel in self.aligned.indices {
            // The watermark of each channel cannot be derived from the elements in flight, so it is saved too.
            elements.add(self.clock.elements(of: channel) + (waiting[channel] ?? []), channel: channel)
        }
        return elements
    }

    /// Resumes all channels after a checkpoint has been taken.
    mutating func release(_ checkpoint: Int64) {
        self.takenNumber = checkpoint
        self.checkpoint = nil
        self.aligned = Array(repeating: false, count: self.aligned.count)
    }
}

extension StreamElement {
    fileprivate var hasRecords: Bool {
        switch self {
        case .slice, .tables, .timed, .external: true
        default: false
        }
    }
}
