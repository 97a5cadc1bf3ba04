import Credentials
import Hummingbird
import Locks
import Logging
import NIOCore

/// The authenticated identity of the client that sent a request.
final class Caller: Sendable {
    private let known = Mutex<TokenGrant?>(nil)

    /// The SQL commands of the request that may have changed something.
    let sqlChanges = Mutex<[String]>([])

    /// The permissions of the request's token, or nil if the node does not require tokens.
    var grant: TokenGrant? {
        get { self.known.withLock { $0 } }
        set { self.known.withLock { $0 = newValue } }
    }
}

/// The context of a request: its connection and its sender.
struct ControlContext: RequestContext {
    var coreContext: CoreRequestContextStorage
    let caller = Caller()
    private let channel: any Channel

    init(source: Source) {
        self.coreContext = CoreRequestContextStorage(source: source)
        self.channel = source.channel
    }

    /// Creates the context of a request that ``SimulatedServer`` has received.
    init(on channel: any Channel, logger: Logger) {
        struct Origin: RequestContextSource { let logger: Logger }
        self.coreContext = CoreRequestContextStorage(source: Origin(logger: logger))
        self.channel = channel
    }

    /// The remote IP address.
    ///
    /// If a proxy is in front of the node, this is the proxy's address.
    var address: String { self.channel.remoteAddress?.ipAddress ?? "an unknown address" }

    /// Returns the program to which the token is limited or, if it is unrestricted, the program named in the query
    /// string.
    func program(namedIn request: Request) -> String? {
        self.caller.grant?.program ?? request.uri.queryParameters.get("program")
    }

    func hasAccess(to program: Substring) -> Bool { self.caller.grant?.program.map { $0 == program } ?? true }

    /// Throws if the token is limited to another program.
    func checkAccess(to program: Substring) throws(Problem) {
        guard !self.hasAccess(to: program), let own = self.caller.grant?.program else { return }
        throw .insufficientScope("this token is limited to the program \(own), and the request is for another program")
    }

    /// Returns an object that reports whether the client is still connected.
    ///
    /// In tests without a real connection, the client is always reported as connected.
    func presence() async -> ClientPresence {
        let channel = self.channel
        let known = try? await channel.eventLoop.submit {
            try channel.pipeline.syncOperations.handler(type: RequestReception.self).presence
        }.get()
        return known ?? ClientPresence()
    }
}
