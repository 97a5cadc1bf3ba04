internal import Columns
internal import Credentials
internal import Platform
internal import PostgresProtocol
internal import QueryExecution
internal import SecureChannels

/// The blocking input and output of one connection.
///
/// Isolation: the connection's thread.
final class ClientConnection {
    let server: PostgresServer
    let control: ConnectionControl
    private var tls: TLSSocket?
    private var input = MessageFramer()

    private static let loginSecondsLimit = 10

    init(_ server: PostgresServer, _ control: ConnectionControl) { (self.server, self.control) = (server, control) }

    func run() {
        do {
            if let (login, role) = try self.logIn() { try self.serve(login, role: role) }
        } catch {
            if error.code == SQLState.invalidPassword.rawValue { self.server.recordFailedLogin(self.control) }
            if error != ConnectionControl.disconnected { self.refuse(error) }
        }
        self.tls?.shutDown()
    }

    func refuse(_ error: QueryError) {
        // A client that does not read the error must not keep the thread.
        self.control.terminate(error)
        var output = TextWriter()
        output.report(error, severity: "FATAL", state: error.reportedState)
        withExtendedLifetime(output) { try? self.send(output.bytes) }
    }

    /// Authenticates the client, or returns nil if it has only sent a cancel request.
    private func logIn() throws(QueryError) -> (LoginExchange, TokenGrant.Role)? {
        let late = QueryError.fatal(.protocolViolation, "the login took more than \(Self.loginSecondsLimit) s")
        self.control.becomeIdle(limit: (Self.loginSecondsLimit * 1_000, late))
        let (logins, context) = self.server.credentials
        var verified: LoginList.Login?
        let passwords = logins.map { logins in
            LoginExchange.Passwords(
                nonce: LoginList.makeNonce(),
                iterations: LoginList.iterations,
                salt: LoginList.salt
            ) {
                let result = logins.verify(user: $0, proof: $1, of: $2)
                verified = result?.login
                return result?.signature
            }
        }
        var exchange = LoginExchange(
            passwords: passwords,
            requiresTLS: context != nil,
            channelBinding: context?.channelBinding
        )
        while true {
            try self.receive()
            var output = TextWriter()
            defer { withExtendedLifetime(output) {} }
            let effect = try exchange.step(&self.input, &output)
            try self.send(output.bytes)
            switch effect {
            case .read: continue
            case .startTLS:
                self.tls = context.flatMap { try? TLSSocket.accept(self.control.socket, context: $0) }
                guard self.tls != nil else { throw .fatal(.protocolViolation, "the TLS handshake has failed") }
            case .cancel(let processID, let secret):
                self.server.route(processID: processID, secret: secret)
                return nil
            case .accept:
                try self.server.admit(self.control, login: verified)
                return (exchange, verified?.grant.role ?? .admin)
            }
        }
    }

    private func serve(_ login: LoginExchange, role: TokenGrant.Role) throws(QueryError) {
        let backend = SessionBackend(self, user: login.user, role: role)
        let key = (self.control.processID, self.control.secret)
        let core = try ConnectionCore(backend, login: login, isSuperuser: role == .admin, key: key)
        backend.core = core
        backend.client.setPeer(self.control.socket.peer)
        self.server.configuration.admission.add(backend.client)
        defer { self.server.configuration.admission.remove(backend.client) }
        while true {
            self.control.becomeBusy()
            backend.client.becomeActive()
            do {
                defer { self.server.record(exchange(&core.counts, with: (0, 0, 0))) }
                guard try core.process(&self.input) else { return }
            }
            backend.releaseSnapshots()
            backend.client.becomeIdle(isInTransaction: core.isInTransaction, hasFailed: core.hasFailedTransaction)
            self.control.becomeIdle(limit: core.idleLimit)
            try self.receive()
        }
    }

    private func receive() throws(QueryError) {
        let (socket, tls) = (self.control.socket, self.tls)
        let count = self.input.fill { space in
            let buffer = unsafe UnsafeMutableRawBufferPointer(start: space.base, count: space.count)
            guard let tls else { return unsafe socket.receive(into: buffer) }
            return (try? unsafe tls.read(into: buffer)) ?? 0
        }
        try self.control.check()
        guard count > 0 else { throw ConnectionControl.disconnected }
    }

    func send(_ bytes: Bytes) throws(QueryError) {
        let buffer = unsafe UnsafeRawBufferPointer(start: bytes.base, count: bytes.count)
        if let tls = self.tls {
            do { try unsafe tls.write([buffer]) } catch { throw ConnectionControl.disconnected }
        } else {
            guard unsafe self.control.socket.send(all: buffer) else { throw ConnectionControl.disconnected }
        }
    }
}

extension QueryError {
    var reportedState: String { SQLState(rawValue: self.code)?.rawValue ?? self.sqlState }
}
