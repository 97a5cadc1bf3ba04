internal import Locks
internal import Platform
internal import WireFormat

/// A connection between a node and its SQL process, on which both sides send requests.
///
/// Isolation: any thread. Sending never blocks, so a stalled peer cannot delay the node's event loop.
final class ProcessLink: Sendable {
    typealias Respond = @Sendable ([UInt8]) -> Void

    /// The kind of a message.
    enum Topic: UInt8 {
        case response, setup, tokens, counters, cancel, store, views, call, read, release
    }

    private struct State {
        var lastNumber: UInt64 = 0
        var waiting: [UInt64: @Sendable ([UInt8]?) -> Void] = [:]
        var unsent: [(head: [UInt8], body: [UInt8])] = []
        var unsentBytes = 0
        var isClosed = false
    }

    /// The number of unanswered requests of one topic beyond which further ones fail.
    static let pendingLimit = 4_096

    /// The size of the send queue beyond which HTTP calls fail.
    ///
    /// Other requests are small, and the peer's requests bound the responses.
    private static let queueBytesLimit = 64 << 20

    /// The size of the largest message; a larger one closes the link.
    private static let messageBytesLimit = 1 << 30
    private static let headBytes = 17

    private let state = Mutex(State())
    private let pendingCounts = Mutex<[Topic: Int]>([:])
    private let wakeup = Wakeup()

    /// Sends a request.
    ///
    /// `receive` is called once and must not block. It gets nil if the link is closed or overloaded.
    func send(_ topic: Topic, _ body: [UInt8], receive: @escaping @Sendable ([UInt8]?) -> Void = { _ in }) {
        let count = self.pendingCounts.withLock { counts in
            counts[topic, default: 0] += 1
            return counts[topic, default: 0]
        }
        let finish: @Sendable ([UInt8]?) -> Void = { response in
            self.pendingCounts.withLock { $0[topic, default: 0] -= 1 }
            receive(response)
        }
        let isQueued = self.state.withLock { state in
            let hasSpace = topic != .call || state.unsentBytes < Self.queueBytesLimit
            guard !state.isClosed, count <= Self.pendingLimit, hasSpace else { return false }
            state.lastNumber += 1
            state.waiting[state.lastNumber] = finish
            self.enqueue(topic, state.lastNumber, body, in: &state)
            return true
        }
        if !isQueued { finish(nil) }
    }

    private func enqueue(_ topic: Topic, _ number: UInt64, _ body: [UInt8], in state: inout State) {
        guard !state.isClosed else { return }
        var head = MessageWriter(capacity: Self.headBytes)
        head.write(topic.rawValue)
        head.write(number)
        head.write(Int64(body.count))
        state.unsent.append((head.bytes, body))
        state.unsentBytes += body.count
        self.wakeup.signal()
    }

    /// Exchanges messages until the connection ends.
    ///
    /// `serve` receives the peer's requests in order, on the calling thread.
    func run(on socket: StreamSocket, serve: (Topic, [UInt8], @escaping Respond) -> Void) {
        defer {
            socket.close()
            self.close()
        }
        guard (try? DetachedThread.start(name: "weir-link") { self.write(to: socket) }) != nil else { return }
        while var head = Self.read(Self.headBytes, from: socket).map({ MessageReader($0) }),
            let tag: UInt8 = try? head.read(), let topic = Topic(rawValue: tag), let number: UInt64 = try? head.read(),
            let count: Int64 = try? head.read(), let body = Self.read(Int(count), from: socket)
        {
            guard topic == .response else {
                serve(topic, body) { body in self.state.withLock { self.enqueue(.response, number, body, in: &$0) } }
                continue
            }
            let receive = self.state.withLock { $0.waiting.removeValue(forKey: number) }
            receive?(body)
        }
    }

    /// Ends the connection, and fails all pending requests.
    func close() {
        let old = self.state.withLock { exchange(&$0, with: State(isClosed: true)) }
        self.wakeup.signal()
        for receive in old.waiting.values { receive(nil) }
    }

    private func write(to socket: StreamSocket) {
        defer { socket.close() }
        while let messages = self.state.withLock({ $0.isClosed ? nil : exchange(&$0.unsent, with: []) }) {
            if messages.isEmpty { self.wakeup.wait() }
            for (head, body) in messages {
                let isWritten = unsafe head.withUnsafeBytes { head in
                    unsafe body.withUnsafeBytes { (try? unsafe socket.write([head, $0])) != nil }
                }
                guard isWritten else { return }
                self.state.withLock { $0.unsentBytes -= body.count }
            }
        }
    }

    private static func read(_ count: Int, from socket: StreamSocket) -> [UInt8]? {
        guard (0...self.messageBytesLimit).contains(count) else { return nil }
        let bytes = unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            while filled < count {
                let rest = unsafe UnsafeMutableRawBufferPointer(buffer)[filled..<count]
                let added = try? unsafe socket.read(into: .init(rebasing: rest), then: .init(start: nil, count: 0))
                guard let added, added > 0 else { return }
                filled += added
            }
        }
        return bytes.count == count ? bytes : nil
    }
}
