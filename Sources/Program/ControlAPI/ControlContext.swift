import Credentials
import Hummingbird
import NIOCore
import Synchronization

/// Who sent a request, as far as the node has found out.
final class Caller: Sendable {
    private let known = Mutex<TokenGrant?>(nil)

    /// The rights of the request's token; nil if the node has no tokens.
    var grant: TokenGrant? {
        get { self.known.withLock { $0 } }
        set { self.known.withLock { $0 = newValue } }
    }
}

/// What is known of a request beside itself.
struct ControlContext: RequestContext {
    var coreContext: CoreRequestContextStorage
    let caller = Caller()
    private let channel: any Channel

    init(source: Source) {
        self.coreContext = CoreRequestContextStorage(source: source)
        self.channel = source.channel
    }

    /// From where it came: of a proxy, where one is before the node.
    var address: String { self.channel.remoteAddress?.ipAddress ?? "somewhere" }

    /// The program that the token is limited to, or else the one in the query.
    func program(namedIn request: Request) -> String? {
        self.caller.grant?.program ?? request.uri.queryParameters.get("program")
    }

    func hasAccess(to program: Substring) -> Bool { self.caller.grant?.program.map { $0 == program } ?? true }

    /// - Throws: The token is limited to another program.
    func checkAccess(to program: Substring) throws(Problem) {
        guard !self.hasAccess(to: program), let own = self.caller.grant?.program else { return }
        throw .insufficientScope("this token is limited to the program \(own), and the request is for another program")
    }

    /// Whether whoever sent it still listens; in a test without a connection, always.
    func presence() async -> ClientPresence {
        let channel = self.channel
        let known = try? await channel.eventLoop.submit {
            try channel.pipeline.syncOperations.handler(type: RequestReception.self).presence
        }.get()
        return known ?? ClientPresence()
    }
}
