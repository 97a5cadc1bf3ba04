import ArgumentParser
import CoreTypes
import Credentials
import JobPlan
import WireFormat

/// The options for creating and printing a join token.
struct JoinTokenOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("How long the token is valid. (default: 24h)", valueName: "time"),
        transform: TimeValue.positive
    )
    var expires: Int64?

    @Flag(help: "Print the result as a JSON object.")
    var json = false

    /// A token and its expiry time, in milliseconds since 1970.
    struct IssuedToken {
        let token: JoinToken
        let expiresAt: Int64
    }

    private static let lifetimeDefault: Int64 = 24 * 3_600_000

    /// Creates a token and stores its digest on the node.
    func make(
        in store: CredentialsStore,
        for authority: AuthorityCertificate,
        at time: Int64
    ) throws(CredentialsError) -> IssuedToken {
        let token = JoinToken.random(for: authority.fingerprint)
        let expiresAt = time + (self.expires ?? Self.lifetimeDefault)
        try store.changeTokens { tokens throws(JoinRefusal) in
            try tokens.add(token.digest, expiresAt: expiresAt, at: time)
        }
        return IssuedToken(token: token, expiresAt: expiresAt)
    }

    /// Prints a token.
    ///
    /// Only the token goes to standard output, so that a script can capture it.
    func show(_ issued: IssuedToken, of credentials: NodeCredentials, console: Console) {
        let identity = credentials.identity
        guard !self.json else {
            let object = JSONValue.object([
                .init("cluster", .string(identity.cluster.description)),
                .init("node", .string("\(identity.id)")),
                .init("name", .string(identity.name.text)),
                .init("authority", .string(credentials.authority.fingerprint.description)),
                .init("token", .string(issued.token.text)),
                .init("expiresAt", .integer(issued.expiresAt)),
            ])
            console.write(object.text)
            return
        }
        console.write(issued.token.text)
        console.note(
            """
            This token lets one machine join the cluster of \(identity) until \(Timestamp.text(issued.expiresAt)):
              weir node --join HOST:PORT --token TOKEN
            """
        )
    }
}
