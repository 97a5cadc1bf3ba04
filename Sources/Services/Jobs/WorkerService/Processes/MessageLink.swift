internal import EventLoops
internal import NIOCore
internal import Platform
internal import WireFormat

/// One side of the connection between a job's manager and a worker.
///
/// It sends length-prefixed messages.
///
/// Isolation: any thread may send. Messages from one thread arrive in order.
final class MessageLink: Sendable {
    private let channel: any Channel

    init(_ channel: any Channel) {
        self.channel = channel
    }

    func send(_ bytes: [UInt8]) { self.send(all: [bytes]) }

    /// Sends messages with one system call.
    func send(all messages: [[UInt8]], _ promise: EventLoopPromise<Void>? = nil) {
        // Always queue the write, even when called on the transport's thread, to preserve the order of messages.
        self.channel.eventLoop.execute {
            var buffer = self.channel.allocator.buffer(capacity: messages.reduce(0) { $0 + $1.count + 4 })
            for bytes in messages {
                buffer.writeInteger(UInt32(bytes.count), endianness: .little)
                buffer.writeBytes(bytes)
            }
            self.channel.writeAndFlush(buffer, promise: promise)
        }
    }

    /// Sends a message and waits until the operating system has accepted it.
    ///
    /// Returns false if the connection has ended. Do not call this on the transport's thread.
    func sendAndWait(_ bytes: [UInt8]) -> Bool {
        let promise = self.channel.eventLoop.makePromise(of: Void.self)
        self.send(all: [bytes], promise)
        return (try? promise.futureResult.waitForResult()) != nil
    }

    func close() { self.channel.close(promise: nil) }

    /// The host of the peer.
    var host: String { self.channel.remoteAddress?.ipAddress ?? "127.0.0.1" }
}

extension MessageLink: ManagerRoute {
    func send(_ message: WorkerMessage) { self.send(all: message.encoded()) }

    func sendAndWait(_ message: WorkerMessage) { for bytes in message.encoded() { _ = self.sendAndWait(bytes) } }
}

/// A handler that assembles messages from the bytes of a socket.
///
/// The connecting side sends an empty message every second as a heartbeat, so that the other side can distinguish a
/// frozen or unreachable peer from an idle one. The manager is not monitored in this way, because it may be paused for
/// a while and then resume.
///
/// Isolation: the transport's thread.
final class MessageAssembler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// The callbacks of a connection.
    struct Receiver {
        /// Called once the connection is open, before any other callback.
        let open: (MessageLink) -> Void
        /// Called with each message.
        ///
        /// If it throws, the connection is closed.
        let take: ([UInt8]) throws -> Void
        /// Called once with the reason when the connection has ended.
        let close: (String) -> Void
    }

    /// The size limit of the first message, which comes from a peer that is not authenticated yet.
    private static let firstBytesLimit = 256

    /// The size limit of all other messages.
    ///
    /// A program is at most 16 MiB, but the values that its lambdas captured may be larger.
    static let bytesLimit = 512 << 20

    private static let beat = TimeAmount.seconds(1)

    /// The number of heartbeat intervals without data after which the peer is considered lost.
    ///
    /// Intervals are counted instead of elapsed time, so that a process that was itself paused does not consider all of
    /// its peers lost.
    private static let silenceLimit = 15 * FailureTimeouts.scale

    private let isFirstLimited: Bool
    private let hasHeartbeat: Bool
    private let receiver: Receiver
    private var silentBeats = 0
    private var beats: RepeatedTask?
    private var waiting = ByteBuffer()
    private var messageCount = 0
    private var reason: String?

    /// Creates a handler.
    ///
    /// `isFirstLimited` indicates that the peer must identify itself in its first message. Without `hasHeartbeat`, the
    /// owner detects the silence of a peer that has done so.
    init(isFirstLimited: Bool, hasHeartbeat: Bool = true, _ receiver: Receiver) {
        (self.isFirstLimited, self.hasHeartbeat) = (isFirstLimited, hasHeartbeat)
        self.receiver = receiver
    }

    func channelActive(context: ChannelHandlerContext) {
        self.receiver.open(MessageLink(context.channel))
        let channel = context.channel
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        self.beats = context.eventLoop.scheduleRepeatedTask(initialDelay: Self.beat, delay: Self.beat) { _ in
            bound.value.beat(channel)
        }
        context.fireChannelActive()
    }

    private func beat(_ channel: any Channel) {
        guard self.hasHeartbeat || self.messageCount == 0 else { return self.beats?.cancel() ?? () }
        guard self.isFirstLimited else {
            return channel.writeAndFlush(ByteBuffer(integer: UInt32(0)), promise: nil)
        }
        self.silentBeats += 1
        guard self.silentBeats > Self.silenceLimit, self.reason == nil else { return }
        self.reason = "the peer sent nothing for \(Self.silenceLimit) s"
        channel.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.reason == nil else { return }
        self.silentBeats = 0
        var buffer = self.unwrapInboundIn(data)
        self.waiting.writeBuffer(&buffer)
        do {
            while let message = try self.next() {
                if !message.isEmpty { try self.receiver.take(message) }
            }
        } catch {
            self.reason = "an invalid message was received: \(error)"
            context.close(promise: nil)
        }
        self.waiting.discardReadBytes()
    }

    private func next() throws -> [UInt8]? {
        let start = self.waiting.readerIndex
        guard let length: UInt32 = self.waiting.getInteger(at: start, endianness: .little) else { return nil }
        let limit = self.isFirstLimited && self.messageCount == 0 ? Self.firstBytesLimit : Self.bytesLimit
        guard length <= limit else { throw MessageError.invalid("the length of a message", offset: 0) }
        guard self.waiting.readableBytes >= Int(length) + 4 else { return nil }
        self.waiting.moveReaderIndex(forwardBy: 4)
        if length > 0 { self.messageCount += 1 }
        return self.waiting.readBytes(length: Int(length))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if self.reason == nil { self.reason = "\(error)" }
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.beats?.cancel()
        self.receiver.close(self.reason ?? "the peer closed it")
        context.fireChannelInactive()
    }
}

/// The state of a connection whose peer must identify itself.
///
/// Isolation: the transport's thread.
final class AcceptedLink {
    var link: MessageLink?
    var isKnown = false
}
