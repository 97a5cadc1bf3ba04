internal import JobsCore
internal import Locks
internal import Platform
internal import WireFormat

/// The destination for batches sent to one subtask of the next stage.
///
/// That subtask may run in any process.
///
/// Isolation: any thread.
protocol BatchTarget: AnyObject, Sendable {
    /// Offers a batch, and returns false if the target is full or has failed (see ``failure``).
    ///
    /// If the batch is rejected, `producer` is signalled when the target's state changes.
    func offer(_ batch: RecordBatch, producer: Wakeup) -> Bool

    /// Reports that one producer has no more batches.
    func close()

    /// The reason why the channel to the target failed, or nil if it has not.
    var failure: JobFailure? { get }
}

/// The sender of a batch.
///
/// It is notified when the batch has been consumed.
protocol BatchOrigin: AnyObject, Sendable {
    func batchWasTaken(byteCount: Int)
}

/// The bounded input queue of batches for one subtask.
///
/// A full inbox rejects a batch. Its producer keeps the batch, does other work, and is woken when there is space again.
/// Batches from other processes are never rejected, because they are limited by a flow-control window that is
/// replenished as batches are consumed.
///
/// Isolation: any number of producers, one consumer.
final class Inbox: BatchTarget {
    private struct State {
        // SAFETY of sending: only one of the producer, this queue and the consumer refers to a batch at a time.
        var batches: [Batch?] = []
        var head = 0
        /// The number and total size of the queued batches from local producers.
        ///
        /// Batches from other processes have their own limits.
        var offeredCount = 0
        var bytes = 0
        var openProducers: Int
        var failure: JobFailure?
        var waiting: [Wakeup] = []
    }

    // SAFETY: a batch has one owner at a time, as ``RecordBatch`` requires.
    /// A box that allows the queue to pass a batch between threads.
    struct Batch: @unchecked Sendable {
        let batch: RecordBatch
        var origin: (any BatchOrigin)?
    }

    private let state: Mutex<State>
    private let consumer: Wakeup

    /// The maximum number of queued batches.
    let countLimit: Int

    /// The maximum number of queued bytes.
    ///
    /// A single batch with a large record may exceed it.
    let bytesLimit: Int

    init(producerCount: Int, countLimit: Int, bytesLimit: Int, consumer: Wakeup) {
        self.state = Mutex(State(openProducers: producerCount))
        self.countLimit = countLimit
        self.bytesLimit = bytesLimit
        self.consumer = consumer
    }

    /// Offers a batch, and returns false if the inbox is full.
    ///
    /// `producer` is signalled when there is space again.
    func offer(_ batch: RecordBatch, producer: Wakeup) -> Bool {
        let item = Batch(batch: batch)
        let isTaken = self.state.withLock { state in
            let hasCapacity = state.offeredCount == 0 || state.bytes + batch.count <= self.bytesLimit
            guard state.offeredCount < self.countLimit, hasCapacity else {
                if !state.waiting.contains(where: { $0 === producer }) { state.waiting.append(producer) }
                return false
            }
            state.batches.append(item)
            state.offeredCount += 1
            state.bytes += batch.count
            return true
        }
        if isTaken { self.consumer.signal() }
        return isTaken
    }

    /// Enqueues a batch from a remote sender, which flow control has already admitted.
    func deliver(_ batch: RecordBatch, from origin: any BatchOrigin) {
        let item = Batch(batch: batch, origin: origin)
        self.state.withLock { $0.batches.append(item) }
        self.consumer.signal()
    }

    /// Records that the remaining input will never arrive.
    func fail(_ failure: JobFailure) {
        self.state.withLock { state in
            if state.failure == nil { state.failure = failure }
        }
        self.consumer.signal()
    }

    var failure: JobFailure? { self.state.withLock { $0.failure } }

    /// Reports that one producer has no more batches.
    func close() {
        self.state.withLock { $0.openProducers -= 1 }
        self.consumer.signal()
    }

    /// Removes and returns the oldest batch, or returns nil if the queue is empty.
    func take() -> RecordBatch? {
        let (item, waiting) = self.state.withLock { state -> (Batch?, [Wakeup]) in
            guard state.head < state.batches.count, let item = state.batches[state.head] else { return (nil, []) }
            state.batches[state.head] = nil
            state.head += 1
            if item.origin == nil {
                state.offeredCount -= 1
                state.bytes -= item.batch.count
            }
            if state.head == state.batches.count || state.head >= 64 {
                state.batches.removeFirst(state.head)
                state.head = 0
            }
            defer { state.waiting = [] }
            return (item, state.waiting)
        }
        for wakeup in waiting { wakeup.signal() }
        if let item, let origin = item.origin { origin.batchWasTaken(byteCount: item.batch.count) }
        return item?.batch
    }

    /// Whether every producer has closed and every batch has been consumed.
    var isExhausted: Bool {
        self.state.withLock { $0.openProducers == 0 && $0.head == $0.batches.count }
    }
}
