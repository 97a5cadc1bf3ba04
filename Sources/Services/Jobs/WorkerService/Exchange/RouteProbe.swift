internal import EventLoops
internal import NIOCore

/// A test of the route to an external system, which opens a connection and sends nothing.
package enum RouteProbe {
    /// Passes to `finish` whether `address`, of the form `host:port`, has accepted a connection in time.
    package static func connect(to address: String, seconds: Int64, finish: @escaping @Sendable (Bool) -> Void) {
        guard let colon = address.lastIndex(of: ":"), let port = UInt16(address[colon...].dropFirst()) else {
            return finish(false)
        }
        let host = String(address[..<colon].filter { $0 != "[" && $0 != "]" })
        let connection = TCPOptions(connectSeconds: seconds).connect(to: host, port: Int(port), on: Loops.shared) {
            $0.eventLoop.makeSucceededVoidFuture()
        }
        connection.whenComplete { result in
            let channel = try? result.get()
            channel?.close(promise: nil)
            finish(channel != nil)
        }
    }
}
