internal import Engine
internal import Locks
internal import Platform

/// The bounded input queues of one subtask, one for each upstream subtask.
///
/// A full queue rejects an element. Its producer keeps the element, does other work, and is woken when there is space
/// again. Elements from other processes are never rejected, because they are limited by a flow-control window that is
/// replenished as elements are consumed.
///
/// Isolation: one producer per channel, one consumer.
final class StreamInbox: Sendable {
    private struct Channel {
        var elements: [StreamElement?] = []
        var head = 0
        var bytes = 0
        var isProducerWaiting = false

        /// A callback that returns flow-control credit for the consumed bytes to a sender in another process.
        ///
        /// It is not called for elements restored from a checkpoint.
        var giveBack: (@Sendable (Int) -> Void)?
        var restoredCount = 0

        var waitingCount: Int { self.elements.count - self.head }
        var waiting: ArraySlice<StreamElement?> { self.elements[self.head...] }
    }

    private let channels: Mutex<[Channel]>
    private let consumer: Wakeup
    private let producers: [Wakeup?]
    private let countLimit: Int
    private let bytesLimit: Int

    /// Creates an inbox with one channel per producer.
    ///
    /// - Parameters:
    ///   - producers: The wakeup of each channel's producer, or nil for a producer in another process.
    ///   - consumer: The wakeup of the consumer.
    ///   - countLimit: The maximum number of elements queued in a channel.
    ///   - bytesLimit: The maximum number of bytes queued in a channel. A single element with a large record may exceed
    ///     it.
    init(producers: [Wakeup?], consumer: Wakeup, countLimit: Int, bytesLimit: Int) {
        self.channels = Mutex(Array(repeating: Channel(), count: producers.count))
        self.producers = producers
        self.consumer = consumer
        self.countLimit = countLimit
        self.bytesLimit = bytesLimit
    }

    var channelCount: Int { self.producers.count }

    /// Attaches a sender in another process to a channel.
    ///
    /// `giveBack` is called with the size of each consumed element.
    func attach(_ channel: Int, giveBack: @escaping @Sendable (Int) -> Void) {
        self.channels.withLock { $0[channel].giveBack = giveBack }
    }

    /// Offers an element, and returns false if the channel is full.
    ///
    /// The producer is signalled when there is space again.
    func offer(_ element: StreamElement, channel: Int) -> Bool {
        let bytes = element.byteCount
        let isTaken = self.channels.withLock { channels in
            let waiting = channels[channel].waitingCount
            let hasCapacity = waiting == 0 || channels[channel].bytes + bytes <= self.bytesLimit
            guard waiting < self.countLimit, hasCapacity else {
                channels[channel].isProducerWaiting = true
                return false
            }
            channels[channel].elements.append(element)
            channels[channel].bytes += bytes
            return true
        }
        if isTaken { self.consumer.signal() }
        return isTaken
    }

    /// Adds elements even if the channel is full.
    ///
    /// This is used for a barrier and the elements queued ahead of it.
    func push(_ elements: [StreamElement], channel: Int) {
        self.channels.withLock { channels in
            for element in elements {
                channels[channel].elements.append(element)
                channels[channel].bytes += element.byteCount
            }
        }
        self.consumer.signal()
    }

    /// Inserts in-flight elements restored from an unaligned checkpoint at the front of a channel.
    func restore(_ elements: [StreamElement], channel: Int) {
        self.channels.withLock { channels in
            channels[channel].elements.removeFirst(channels[channel].head)
            channels[channel].head = 0
            channels[channel].elements.insert(contentsOf: elements, at: 0)
            channels[channel].bytes += elements.reduce(0) { $0 + $1.byteCount }
            channels[channel].restoredCount += elements.count
        }
        self.consumer.signal()
    }

    /// Returns the elements that precede a checkpoint's barrier in the given channels, without removing them.
    ///
    /// The result is nil if any open channel among them has not yet received the barrier.
    func waiting(before checkpoint: Int64, in numbers: [Int]) -> [Int: [StreamElement]]? {
        self.channels.withLock { channels in
            // Check before copying anything, because this method is polled repeatedly.
            guard numbers.allSatisfy({ channels[$0].waiting.contains { $0?.ends(checkpoint) == true } }) else {
                return nil
            }
            var found: [Int: [StreamElement]] = [:]
            for number in numbers {
                found[number] = channels[number].waiting.prefix { $0?.ends(checkpoint) != true }.compactMap(\.self)
            }
            return found
        }
    }

    /// Removes and returns the oldest element of a channel, or returns nil if the channel is empty.
    func take(from channel: Int) -> StreamElement? {
        let taken = self.channels.withLock { channels -> Taken? in
            let head = channels[channel].head
            guard head < channels[channel].elements.count, let element = channels[channel].elements[head] else {
                return nil
            }
            channels[channel].elements[head] = nil
            channels[channel].head += 1
            channels[channel].bytes -= element.byteCount
            if channels[channel].head == channels[channel].elements.count || channels[channel].head >= 64 {
                channels[channel].elements.removeFirst(channels[channel].head)
                channels[channel].head = 0
            }
            let wasRestored = channels[channel].restoredCount > 0
            if wasRestored { channels[channel].restoredCount -= 1 }
            defer { channels[channel].isProducerWaiting = false }
            return Taken(
                element: element,
                wakes: channels[channel].isProducerWaiting,
                giveBack: wasRestored ? nil : channels[channel].giveBack
            )
        }
        guard let taken else { return nil }
        if taken.wakes { self.producers[channel]?.signal() }
        taken.giveBack?(taken.element.exchangedByteCount)
        return taken.element
    }

    private struct Taken {
        let element: StreamElement

        /// Whether the producer is waiting for space.
        let wakes: Bool
        let giveBack: (@Sendable (Int) -> Void)?
    }
}

/// The encoded in-flight elements of an unaligned checkpoint.
///
/// Their watermarks are capped at ``watermark``, because a channel's sender may be assigned different splits after a
/// restart.
struct ChannelElements {
    private(set) var chunks: [[UInt8]] = []
    private(set) var mergedCount = 0

    /// The watermark after all of the elements have been processed, or ``WatermarkTracker/none`` if it is unknown for
    /// any channel.
    let watermark: Int64

    init(watermark: Int64) {
        self.watermark = watermark
    }

    /// Adds the in-flight elements of a channel in order, followed by the resulting watermark, even if the channel was
    /// idle.
    mutating func add(_ elements: [StreamElement], channel: Int) {
        for element in elements { self.add(element, channel) }
        self.add(.watermark(self.watermark), channel)
    }

    private mutating func add(_ element: StreamElement, _ channel: Int) {
        var element = element
        switch element {
        case .watermark(let time):
            guard self.watermark != WatermarkTracker.none else { return }
            element = .watermark(min(time, self.watermark))
        // After a restore, the channel's sender reports idleness again.
        case .idle: return
        case .slice, .tables, .timed, .external, .tick, .notice, .barrier, .end: break
        }
        self.chunks += ChannelSnapshot.chunks(of: element, channel: channel)
        self.mergedCount += element.mergedCount
    }

    /// Prepends the records that a subtask has accepted but not yet processed.
    mutating func addFirst(_ chunk: [UInt8]?) {
        if let chunk { self.chunks.insert(chunk, at: 0) }
    }
}

extension StreamElement {
    /// Returns whether this element is the given checkpoint's barrier or the end of the channel.
    fileprivate func ends(_ checkpoint: Int64) -> Bool {
        switch self {
        case .barrier(checkpoint), .end: true
        case .barrier, .watermark, .slice, .tables, .timed, .external, .idle, .tick, .notice: false
        }
    }
}
