internal import Compression
internal import Platform
internal import WireFormat

/// An estimator of a network link's transmission time per byte.
struct LinkGauge: Sendable {
    /// The most recent rates in bytes per second, and the time of the last one.
    private var rates: [Int64] = []
    private var measuredAt = Duration.zero

    /// The number of rates that an estimate needs.
    ///
    /// The highest one is used, because the kernel also reports a low rate if the receiver was briefly not scheduled.
    private static let rateCount = 3

    /// The time after which an estimate expires.
    ///
    /// Expiry is needed because compressed traffic does not reveal that a link has become faster.
    private static let lifetime = Duration.seconds(10)

    /// The minimum interval between rate queries, each of which briefly blocks the connection in the kernel.
    private static let askingInterval = Duration.milliseconds(10)
    private var askedAt: Duration?

    /// Returns the link's cost in nanoseconds per byte, as ``note(_:at:)`` does.
    ///
    /// `rate` is called only if a new measurement is due.
    mutating func cost(at now: Duration, _ rate: () -> Int64?) -> Double? {
        guard self.askedAt.map({ now - $0 >= Self.askingInterval }) ?? true else { return self.note(nil, at: now) }
        self.askedAt = now
        return self.note(rate(), at: now)
    }

    /// Records the speed of the link.
    ///
    /// - Parameters:
    ///   - rate: The rate of the link in bytes per second, or nil if the link was not the bottleneck.
    ///   - now: The time of a monotonic clock.
    /// - Returns: The cost in nanoseconds per byte, or nil if the link has not been the bottleneck recently.
    mutating func note(_ rate: Int64?, at now: Duration) -> Double? {
        if now - self.measuredAt >= Self.lifetime { self.rates.removeAll(keepingCapacity: true) }
        if let rate {
            self.rates = self.rates.suffix(Self.rateCount - 1) + [rate]
            self.measuredAt = now
        }
        guard self.rates.count == Self.rateCount, let highest = self.rates.max() else { return nil }
        return 1e9 / Double(highest)
    }
}

/// A policy that compresses batches only if doing so reduces the total time to send them.
struct CompressionChoice: Sendable {
    /// The compression cost in nanoseconds per byte and the compression ratio of the most recently compressed batch.
    private var last: (cost: Double, rest: Double)?

    /// The number of consecutive batches for which the last measurement advised against compression.
    private var unprofitableCount = 0

    /// The maximum cost, in nanoseconds per byte, of a link that is considered fast.
    ///
    /// It corresponds to 400 MB/s. At that rate, the bottleneck is the receiver's CPU, which decrypts or reads the
    /// data.
    static let fastCost = 2.5

    /// The threshold for compressing: the cost with compression must not exceed this fraction of the cost without it.
    private static let gain = 0.9

    /// The number of batches between trial compressions, since later batches may compress better.
    private static let trialInterval = 64

    /// The number of batches that are compressed to confirm an unprofitable measurement.
    ///
    /// A single measurement is unreliable, because the thread may have been preempted while it was compressing.
    private static let confirmationCount = 2

    /// Returns whether to compress the next batch.
    ///
    /// `link` is the cost of the link in nanoseconds per byte.
    mutating func compressesNext(_ link: Double) -> Bool {
        guard link > Self.fastCost else { return false }
        guard let last, last.cost + last.rest * link > Self.gain * link else {
            self.unprofitableCount = 0
            return true
        }
        self.unprofitableCount += 1
        return self.unprofitableCount <= Self.confirmationCount || self.unprofitableCount % Self.trialInterval == 0
    }

    mutating func note(_ byteCount: Int, to rest: Int, _ duration: Duration) {
        self.last = (duration / .nanoseconds(1) / Double(byteCount), Double(rest) / Double(byteCount))
    }
}

/// A compressor for the rows of batches that are sent over a slow link.
///
/// Isolation: one thread.
@safe
final class BatchCompressor {
    private var choice = CompressionChoice()
    private var compressor: ZstdBlockCompressor?
    private var frame = unsafe UnsafeMutableRawBufferPointer(start: nil, count: 0)

    /// The size below which a batch is not worth compressing.
    private static let bytesMinimum = 512

    init() {}

    deinit { unsafe self.frame.deallocate() }

    /// Returns the compressed rows, which are valid until the next call, or nil to send the rows uncompressed.
    func compress(_ batch: RecordBatch, for link: Double) -> UnsafeRawBufferPointer? {
        guard batch.count >= Self.bytesMinimum, self.choice.compressesNext(link) else { return nil }
        let clock = SystemMonotonicClock()
        let start = clock.now
        let bound = ZstdBlockCompressor.bound(batch.count)
        if unsafe self.frame.count < bound {
            unsafe self.frame.deallocate()
            unsafe self.frame = .allocate(byteCount: bound, alignment: 64)
        }
        // If there is no memory for a compressor, the rows are sent uncompressed.
        if self.compressor == nil { self.compressor = try? ZstdBlockCompressor() }
        let rows = unsafe UnsafeRawBufferPointer(start: batch.base, count: batch.count)
        guard let length = try? unsafe self.compressor?.compress(rows, into: self.frame) else { return nil }
        self.choice.note(batch.count, to: length, clock.now - start)
        return length < batch.count ? unsafe UnsafeRawBufferPointer(rebasing: self.frame[..<length]) : nil
    }
}
