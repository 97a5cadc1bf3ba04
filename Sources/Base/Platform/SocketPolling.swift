private import Glibc

/// Waits for a TCP socket without sleeping.
package enum SocketPolling {
    /// Returns whether the socket became readable in time; other threads may use the processor meanwhile.
    package static func waitUntilReadable(_ descriptor: Int32, nanoseconds: Int64) -> Bool {
        let clock = SystemMonotonicClock()
        let end = clock.nanoseconds + nanoseconds
        var entry = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        while unsafe poll(&entry, 1, 0) <= 0 {
            guard clock.nanoseconds < end else { return false }
            sched_yield()
        }
        return true
    }

    /// Lets the kernel acknowledge only every second message, until the connection is next idle.
    ///
    /// On a connection that carries data in one direction, it otherwise sends a packet for each read.
    package static func delayAcknowledgements(of descriptor: Int32) {
        var isQuick: Int32 = 0
        _ = unsafe setsockopt(
            descriptor,
            Int32(IPPROTO_TCP),
            TCP_QUICKACK,
            &isQuick,
            socklen_t(MemoryLayout<Int32>.size)
        )
    }
}
