private import Glibc
package import NIOCore
internal import NIOPosix

/// The settings of TCP connections, which apply both to real and to simulated ones.
package struct TCPOptions: Sendable {
    /// A function that adds the handlers to a new channel.
    package typealias Preparation = @Sendable (any Channel) -> EventLoopFuture<Void>

    package var connectSeconds: Int64

    /// The time after which a connection fails if the remote machine does not acknowledge data.
    package var silenceSeconds: Int?

    /// Whether an idle connection is probed, three times within ``silenceSeconds`` if that is set.
    package var keepsAlive: Bool

    /// The number of bytes read from a socket at a time, or nil to adapt it.
    package var readBytes: Int?

    /// The amounts of unsent data at which a channel becomes writable and unwritable.
    package var waterMarks: ClosedRange<Int>?

    private static let backlog: Int32 = 256

    package init(
        connectSeconds: Int64 = 10,
        silenceSeconds: Int? = nil,
        keepsAlive: Bool = false,
        readBytes: Int? = nil,
        waterMarks: ClosedRange<Int>? = nil
    ) {
        self.connectSeconds = connectSeconds
        self.silenceSeconds = silenceSeconds
        self.keepsAlive = keepsAlive
        self.readBytes = readBytes
        self.waterMarks = waterMarks
    }

    private var socketOptions: [(ChannelOptions.Types.SocketOption, Int)] {
        var options: [(ChannelOptions.Types.SocketOption, Int)] = [(.tcpOption(.tcp_nodelay), 1)]
        if self.keepsAlive { options.append((.socketOption(.so_keepalive), 1)) }
        guard let silenceSeconds else { return options }
        for probe in self.keepsAlive ? [TCP_KEEPIDLE, TCP_KEEPINTVL] : [] {
            options.append((.tcpOption(NIOBSDSocket.Option(rawValue: probe)), silenceSeconds / 3))
        }
        return options + [(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_USER_TIMEOUT)), 1_000 * silenceSeconds)]
    }

    package func connect(
        to host: String,
        port: Int,
        on loop: any EventLoop,
        prepare: @escaping Preparation
    ) -> EventLoopFuture<any Channel> {
        if let system = Loops.simulated {
            return system.connect(to: host, port: port, self, on: loop, prepare: prepare)
        }
        var bootstrap = ClientBootstrap(group: loop).connectTimeout(.seconds(self.connectSeconds))
        for (option, value) in self.socketOptions { bootstrap = bootstrap.channelOption(option, value: value) }
        if let readBytes {
            let allocator = FixedSizeRecvByteBufferAllocator(capacity: readBytes)
            bootstrap = bootstrap.channelOption(.recvAllocator, value: allocator)
        }
        if let waterMarks {
            let marks = ChannelOptions.Types.WriteBufferWaterMark(
                low: waterMarks.lowerBound,
                high: waterMarks.upperBound
            )
            bootstrap = bootstrap.channelOption(.writeBufferWaterMark, value: marks)
        }
        return bootstrap.channelInitializer(prepare).connect(host: host, port: port)
    }

    /// Listens on a port, or on any free port if `port` is 0.
    package func listen(
        on host: String,
        port: Int,
        loop: any EventLoop,
        prepare: @escaping Preparation
    ) -> EventLoopFuture<any Channel> {
        if let system = Loops.simulated {
            return system.listen(on: host, port: port, self, loop: loop, prepare: prepare)
        }
        var bootstrap = ServerBootstrap(group: loop)
            .serverChannelOption(.backlog, value: Self.backlog)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
        for (option, value) in self.socketOptions { bootstrap = bootstrap.childChannelOption(option, value: value) }
        if let readBytes {
            let allocator = FixedSizeRecvByteBufferAllocator(capacity: readBytes)
            bootstrap = bootstrap.childChannelOption(.recvAllocator, value: allocator)
        }
        return bootstrap.childChannelInitializer(prepare).bind(host: host, port: port)
    }
}
