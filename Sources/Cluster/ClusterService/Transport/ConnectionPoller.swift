import ClusterCore
import NIOCore
import Platform

/// A poller that busy-waits for the next message on a connection if ``BusyWaitPolicy`` allows it.
///
/// It reads the socket directly, bypassing the event loop's selector.
///
/// Isolation: the event loop of its channel.
final class ConnectionPoller {
    private var policy = BusyWaitPolicy()
    private var descriptor: NIOBSDSocket.Handle?
    private var buffer = ByteBuffer()

    /// The maximum number of bytes per read.
    ///
    /// The event loop reads the rest.
    private static let readBytesLimit: Int = 2 << 10

    /// Schedules a poll for the next message.
    ///
    /// The poll runs after the tasks already queued on the event loop, because one of them may send a response.
    func expectMessage(on channel: any Channel) {
        guard self.policy.shouldPoll(afterMessageAt: SystemMonotonicClock().nanoseconds) else { return }
        channel.eventLoop.assumeIsolated().execute { self.poll(channel) }
    }

    private func poll(_ channel: any Channel) {
        // The descriptor is still open as long as the channel is active.
        guard channel.isActive, let descriptor = self.descriptor(of: channel) else { return }
        let (clock, consumes) = (SystemMonotonicClock(), self.policy.mayConsume)
        let start = clock.nanoseconds
        if !consumes { SocketPolling.delayAcknowledgements(of: descriptor) }
        self.buffer.clear()
        let count = unsafe self.buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.readBytesLimit) { space in
            let end = start + BusyWaitPolicy.limitNanoseconds
            return unsafe SocketPolling.receive(from: descriptor, into: space, consumes: consumes, until: end)
        }
        self.policy.finishPoll(hasMessage: count > 0, nanoseconds: clock.nanoseconds - start)
        guard consumes, count > 0 else { return }
        channel.pipeline.syncOperations.fireChannelRead(NIOAny(self.buffer))
        channel.pipeline.syncOperations.fireChannelReadComplete()
    }

    /// Returns the channel's descriptor, which is cached because querying the channel costs as much as a system call.
    private func descriptor(of channel: any Channel) -> NIOBSDSocket.Handle? {
        self.descriptor =
            self.descriptor
            ?? (try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) { $0 })
        return self.descriptor
    }
}
