private import Glibc

/// Busy polling of a TCP socket.
package enum SocketPolling {
    /// Busy-polls the socket until data arrives or the monotonic time `end` is reached, yielding the processor between
    /// polls.
    ///
    /// - Returns: The number of bytes read, or 0 after a timeout, an error or the end of the input.
    package static func receive(
        from descriptor: Int32,
        into buffer: UnsafeMutableRawBufferPointer,
        consumes: Bool,
        until end: Int64
    ) -> Int {
        // Unlike recv, poll does not take the lock of the socket, which would delay the arriving packet.
        var entry = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        while unsafe poll(&entry, 1, 0) <= 0 {
            guard SystemMonotonicClock().nanoseconds < end else { return 0 }
            sched_yield()
        }
        guard entry.revents == POLLIN else { return 0 }
        let flags = Int32(MSG_DONTWAIT) | (consumes ? 0 : Int32(MSG_PEEK))
        return max(0, unsafe recv(descriptor, buffer.baseAddress, buffer.count, flags))
    }

    /// Enables delayed acknowledgements until the connection next becomes idle.
    ///
    /// The kernel then acknowledges only every second message. Otherwise, on a connection that carries data in one
    /// direction, it sends a packet for each read.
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
