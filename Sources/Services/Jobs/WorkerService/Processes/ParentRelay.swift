package import Environment
internal import Locks
internal import WireFormat

/// The loopback address that a worker uses to connect to its parent process.
package struct ParentAddress: Hashable, Sendable {
    let port: Int
    let token: JobToken

    static let host = "127.0.0.1"

    package var text: String { "\(self.port):\(self.token.text)" }

    fileprivate init(port: Int, token: JobToken) {
        self.port = port
        self.token = token
    }

    /// Parses an address in the format of ``text``, or returns nil if the string is malformed.
    package init?(_ text: String) {
        let parts = text.split(separator: ":")
        guard parts.count == 2, let port = UInt16(parts[0]), let token = JobToken(String(parts[1])) else { return nil }
        self.init(port: Int(port), token: token)
    }
}

/// A listener that passes requests from this process's child workers to a handler as opaque bytes.
///
/// The first message of a connection is the token. Every later message consists of a request ID and a request, and the
/// response carries the same ID. A worker's threads wait for their responses, which bounds the requests in flight.
package final class ParentListener: Sendable {
    /// A request handler.
    ///
    /// It is called on the transport's thread, and may respond later from any thread.
    package typealias Serve = @Sendable (_ request: [UInt8], _ respond: @escaping @Sendable ([UInt8]) -> Void) -> Void

    package let address: ParentAddress
    private let transport: Transport
    private let gate = Gate()

    /// A flag that prevents late responses from being sent on a closed transport.
    private final class Gate: Sendable {
        let isOpen = Mutex(true)
    }

    package init(token: JobToken, serve: @escaping Serve) throws(EnvironmentError) {
        let transport = Transport()
        do throws(EnvironmentError) {
            let port = try transport.listen(on: ParentAddress.host) { [gate] in Self.makeInput(token, gate, serve) }
            self.address = ParentAddress(port: port, token: token)
        } catch {
            transport.close()
            throw error
        }
        self.transport = transport
    }

    package func close() {
        self.gate.isOpen.withLock { $0 = false }
        self.transport.close()
    }

    private static func makeInput(_ token: JobToken, _ gate: Gate, _ serve: @escaping Serve) -> MessageAssembler {
        let connection = AcceptedLink()
        let take = { (message: [UInt8]) throws in
            guard connection.isKnown, let link = connection.link else {
                guard JobToken(String(decoding: message, as: UTF8.self)) == token else { throw ExchangeError.otherJob }
                connection.isKnown = true
                return
            }
            let (number, request) = try ParentLink.split(message)
            serve(request) { response in
                gate.isOpen.withLock { if $0 { link.send(ParentLink.join(number, response)) } }
            }
        }
        return MessageAssembler(
            isFirstLimited: true,
            MessageAssembler.Receiver(open: { connection.link = $0 }, take: take, close: { _ in connection.link = nil })
        )
    }
}

/// A worker's connection to a ``ParentListener``.
///
/// It is opened on demand and reopened after it has ended.
///
/// Isolation: any thread. The link lives as long as the process.
package final class ParentLink: Sendable {
    private struct State {
        var link: MessageLink?
        var isConnecting = false
        var lastNumber: UInt64 = 0
        var unsent: [[UInt8]] = []
        var waiting: [UInt64: @Sendable ([UInt8]?) -> Void] = [:]
    }

    private let address: ParentAddress
    private let transport = Transport()
    private let state = Mutex(State())

    package init(_ address: ParentAddress) { self.address = address }

    /// Sends a request.
    ///
    /// `receive` is called once on the transport's thread, with nil if the connection ends before the response.
    package func send(_ request: [UInt8], receive: @escaping @Sendable ([UInt8]?) -> Void) {
        let connects = self.state.withLock { state in
            state.lastNumber += 1
            state.waiting[state.lastNumber] = receive
            let message = Self.join(state.lastNumber, request)
            if let link = state.link {
                link.send(message)
                return false
            }
            state.unsent.append(message)
            return !exchange(&state.isConnecting, with: true)
        }
        guard connects else { return }
        let parent = WorkerAddress(place: 0, host: ParentAddress.host, port: self.address.port)
        self.transport.connect(to: parent, makeEnd: { self.makeInput() }) { _ in self.disconnect() }
    }

    private func makeInput() -> MessageAssembler {
        let open = { (link: MessageLink) in
            self.state.withLock { state in
                link.send(Array(self.address.token.text.utf8))
                for message in exchange(&state.unsent, with: []) { link.send(message) }
                state.link = link
            }
        }
        let take = { (message: [UInt8]) throws in
            let (number, response) = try Self.split(message)
            let receive = self.state.withLock { $0.waiting.removeValue(forKey: number) }
            receive?(response)
        }
        return MessageAssembler(
            isFirstLimited: false,
            MessageAssembler.Receiver(open: open, take: take, close: { _ in self.disconnect() })
        )
    }

    private func disconnect() {
        let waiting = self.state.withLock { state in
            (state.link, state.isConnecting, state.unsent) = (nil, false, [])
            return exchange(&state.waiting, with: [:])
        }
        for receive in waiting.values { receive(nil) }
    }

    fileprivate static func join(_ number: UInt64, _ body: [UInt8]) -> [UInt8] {
        var writer = MessageWriter(capacity: body.count + 12)
        writer.write(number)
        writer.write(body)
        return writer.bytes
    }

    fileprivate static func split(_ message: [UInt8]) throws(MessageError) -> (number: UInt64, body: [UInt8]) {
        var reader = MessageReader(message)
        return (try reader.read(), try reader.readBytes())
    }
}
