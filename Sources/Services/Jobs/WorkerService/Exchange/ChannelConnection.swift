internal import Environment
internal import NIOCore
internal import NIOPosix
internal import Platform
internal import Synchronization

/// A connection whose I/O and TLS are handled on the transport's thread.
final class ChannelConnection: ExchangeConnection {
    let peer: String
    private let channel: any Channel

    /// The write buffer.
    ///
    /// It is reused as soon as the socket has accepted its contents, so that it stays in the processor's cache.
    private let buffer: NIOLoopBoundBox<ByteBuffer>

    private let gauge = Mutex(LinkGauge())
    private let descriptor: CInt?
    private let clock = SystemMonotonicClock()

    /// The number of bytes passed to the channel at a time.
    ///
    /// A larger buffer is passed in one piece.
    private static let writtenBytes = 64 << 10

    /// The maximum capacity of a buffer that is reused.
    ///
    /// If a large record grows the buffer beyond this size, the buffer is released.
    private static let keptBytes = 1 << 20

    /// Creates the connection.
    ///
    /// Call this on the transport's thread.
    init(_ channel: any Channel) {
        self.descriptor = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: NIOBSDSocket.Handle.self
        ) { $0 }
        self.channel = channel
        self.peer = channel.remoteAddress.map { "\($0)" } ?? "an unknown peer"
        self.buffer = .makeBoxSendingValue(ByteBuffer(), eventLoop: channel.eventLoop)
    }

    var linkCost: Double? {
        // The descriptor of a closed channel may have been reused.
        guard let descriptor, self.channel.isActive else { return nil }
        return self.gauge.withLock { $0.cost(at: self.clock.now) { StreamSocket.networkRate(of: descriptor) } }
    }

    func schedule(_ work: @escaping @Sendable () -> Void) { self.channel.eventLoop.execute(work) }

    func write(_ parts: [UnsafeRawBufferPointer]) {
        var buffer = self.buffer.value
        // Keep a single reference, because a shared buffer would be copied on write.
        self.buffer.value = ByteBuffer()
        buffer.clear()
        for index in unsafe parts.indices {
            unsafe buffer.writeBytes(parts[index])
            guard buffer.readableBytes >= Self.writtenBytes else { continue }
            self.channel.writeAndFlush(buffer, promise: nil)
            buffer.clear()
        }
        if buffer.readableBytes > 0 { self.channel.writeAndFlush(buffer, promise: nil) }
        if buffer.capacity <= Self.keptBytes { self.buffer.value = buffer }
    }

    func close() { self.channel.close(promise: nil) }
}

/// A handler that reads the frames from a channel.
///
/// Isolation: the transport's thread.
final class ChannelReader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// The unread part of the most recently received data.
    private final class Received: ByteSource {
        var buffer = ByteBuffer()

        func read(into buffer: UnsafeMutableRawBufferPointer, then next: UnsafeMutableRawBufferPointer) -> Int {
            let target = unsafe buffer.isEmpty ? next : buffer
            return unsafe self.buffer.readWithUnsafeReadableBytes { bytes in
                let count = min(bytes.count, target.count)
                unsafe target.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes.prefix(count)))
                return count
            }
        }
    }

    private let makeEnd: () -> any ConnectionEnd
    private let received = Received()
    private var reader: ConnectionReader?

    init(makeEnd: @escaping () -> any ConnectionEnd) {
        self.makeEnd = makeEnd
    }

    func channelActive(context: ChannelHandlerContext) {
        self.reader = ConnectionReader(ChannelConnection(context.channel), self.makeEnd())
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.received.buffer = self.unwrapInboundIn(data)
        self.reader?.takeAll(from: self.received)
        // Release the buffer, so that its owner can reuse it without copying.
        self.received.buffer = ByteBuffer()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        self.reader?.lose(.broken("\(error)"))
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.reader?.lose(nil)
        context.fireChannelInactive()
    }
}
