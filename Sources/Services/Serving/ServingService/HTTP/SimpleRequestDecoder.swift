internal import Engine
internal import NIOCore
internal import NIOHTTP1
internal import ServingCore

/// A channel handler that parses requests in a common HTTP subset and passes them directly to the connection.
///
/// On the first input outside that subset, it installs NIOHTTP1's decoder, which parses all remaining input.
///
/// Isolation: the event loop of its channel.
final class SimpleRequestDecoder: ChannelInboundHandler {
    typealias InboundIn = NIOCore.ByteBuffer
    typealias InboundOut = NIOCore.ByteBuffer

    private let connection: HTTPConnection
    private let limits: ServiceDefinition.Limits
    private var hasFallenBack: Bool = false

    private static let headerCountLimit: Int = 100

    init(_ connection: HTTPConnection, limits: ServiceDefinition.Limits) {
        (self.connection, self.limits) = (connection, limits)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.hasFallenBack else { return context.fireChannelRead(data) }
        var input = self.unwrapInboundIn(data)
        while let request = self.firstRequest(of: input) {
            input.moveReaderIndex(forwardBy: request.byteCount)
            self.connection.receive(Self.head(of: request), body: request.body)
        }
        guard input.readableBytes > 0, context.channel.isActive else { return }
        self.hasFallenBack = true
        var configuration = NIOHTTPDecoderLimitConfiguration()
        configuration.maxHeaderFieldSize = self.limits.headerBytes
        configuration.maxHeaderListSize = self.limits.headerBytes
        configuration.maxHeaderFieldCount = Self.headerCountLimit
        do {
            let decoder = ByteToMessageHandler(HTTPRequestDecoder(limitConfiguration: configuration))
            try context.pipeline.syncOperations.addHandler(decoder, position: .after(self))
            context.fireChannelRead(self.wrapInboundOut(input))
        } catch {
            context.close(promise: nil)
        }
    }

    private func firstRequest(of input: NIOCore.ByteBuffer) -> SimpleRequest? {
        let request = unsafe input.withUnsafeReadableBytes { buffer -> SimpleRequest? in
            guard let start = buffer.baseAddress, buffer.count > 0 else { return nil }
            let bytes = unsafe Bytes(start: start.assumingMemoryBound(to: UInt8.self), count: buffer.count)
            return SimpleRequest(bytes, limit: self.limits.headerBytes)
        }
        return request?.body.count ?? 0 <= self.limits.bodyBytes ? request : nil
    }

    private static func head(of request: SimpleRequest) -> HTTPRequestHead {
        let method: HTTPMethod =
            switch request.method {
            case .get: .GET
            case .post: .POST
            case .put: .PUT
            case .delete: .DELETE
            case .patch: .PATCH
            case .head: .HEAD
            }
        return HTTPRequestHead(
            version: .http1_1,
            method: method,
            uri: request.target,
            headers: HTTPHeaders(request.headers)
        )
    }
}
