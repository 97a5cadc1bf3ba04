internal import HTTPCore
internal import NIOCore

/// A channel handler that asks a proxy for a tunnel (RFC 9110 §9.3.6), and then passes all events on.
final class ProxyTunnel: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let proxy: OutboundURL
    private let target: String
    private var completion: ((OutboundError.Reason?) -> Void)?
    private var head: [UInt8] = []

    init(through proxy: OutboundURL, to target: String, completion: @escaping (OutboundError.Reason?) -> Void) {
        self.proxy = proxy
        self.target = target
        self.completion = completion
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let login = self.proxy.basicAuthorization.map { "proxy-authorization: \($0)\r\n" } ?? ""
        let request = "CONNECT \(self.target) HTTP/1.1\r\nhost: \(self.target)\r\n\(login)\r\n"
        context.writeAndFlush(self.wrapOutboundOut(ByteBuffer(string: request)), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let completion else { return context.fireChannelRead(data) }
        self.head += self.unwrapInboundIn(data).readableBytesView
        let isComplete = self.head.firstRange(of: "\r\n\r\n".utf8) != nil
        guard isComplete || self.head.count > OutboundRequest.headerBytesLimit else { return }
        self.completion = nil
        let status = Int(String(decoding: self.head.dropFirst("HTTP/1.1 ".count).prefix(3), as: UTF8.self)) ?? 0
        let refusal = "the proxy \(self.proxy.origin) refused the tunnel with the status \(status)"
        switch status {
        case 200..<300 where isComplete: completion(nil)
        case 401...407: completion(.invalidRequest(refusal))
        default: completion(.unreachable(refusal))
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        guard let completion = self.completion.take() else { return context.fireChannelInactive() }
        completion(.unreachable("the proxy \(self.proxy.origin) closed the connection"))
    }
}
