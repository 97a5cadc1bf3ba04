import CatalogCore
import Credentials
import HTTPTypes
import Hummingbird
import NIOCore

/// Middleware that rejects cross-site requests.
///
/// Without it, a malicious web page could use a visitor's browser to reach a node on a private network.
struct OriginMiddleware: RouterMiddleware {
    /// The host names by which users reach the node, each with an optional port.
    let hosts: [String]

    /// Whether the node requires no token.
    ///
    /// If so, requests with unknown host names are rejected to prevent DNS rebinding attacks, in which an attacker's
    /// domain is made to resolve to this machine.
    let isOpen: Bool

    func handle(
        _ request: Request,
        context: ControlContext,
        next: @concurrent (Request, ControlContext) async throws -> Response
    ) async throws -> Response {
        if self.isOpen, let host = request.head.authority, !self.isOwn(host) {
            throw Problem(
                .forbidden,
                "cannot \(request.method) \(request.uri.path): '\(host)' is not a known host name of this node; use "
                    + "its IP address, or start it with --http-host \(Self.name(of: host)) or with --http-tokens"
            )
        }
        guard let origin = request.headers[.origin], !self.isTrusted(origin, request) else {
            return try await next(request, context)
        }
        throw Problem(
            .forbidden,
            "cannot \(request.method) \(request.uri.path): the request came from a page served by \(origin), not by "
                + "this node; if that is a proxy in front of the node, start the node with --http-host"
        )
    }

    private func isTrusted(_ origin: String, _ request: Request) -> Bool {
        // The browser sets this header itself, so it is valid even if a proxy rewrites the host.
        if let site = HTTPField.Name("Sec-Fetch-Site"), request.headers[site] == "same-origin" { return true }
        guard let authority = origin.split(separator: "/", maxSplits: 2, omittingEmptySubsequences: true).last else {
            return false
        }
        return String(authority) == request.head.authority || self.hosts.contains(String(authority))
    }

    /// Returns whether the given host, ignoring any port, is an IP address or one of this node's names.
    func isOwn(_ authority: String) -> Bool {
        let name = Self.name(of: authority)
        return name == "localhost" || (try? SocketAddress(ipAddress: name, port: 0)) != nil
            || self.hosts.contains { Self.name(of: $0) == name }
    }

    /// Returns the host name without the port.
    private static func name(of authority: String) -> String {
        let name =
            authority.hasPrefix("[") ? authority.dropFirst().prefix { $0 != "]" } : authority.prefix { $0 != ":" }
        return name.lowercased()
    }
}

/// Middleware that serves only health checks, metrics and the empty dashboard to the other users of the machine.
struct LocalUserMiddleware: RouterMiddleware {
    /// The header in which ``RequestReception`` gives the reason for refusing the user of a connection.
    static let header = "Weir-Refused-User"

    private static let field = HTTPField.Name(Self.header)
    private static let open = AccessMiddleware.open + ["/metrics"]

    func handle(
        _ request: Request,
        context: ControlContext,
        next: @concurrent (Request, ControlContext) async throws -> Response
    ) async throws -> Response {
        if let reason = Self.field.flatMap({ request.headers[$0] }), !Self.open.contains(request.uri.path) {
            throw Problem(.forbidden, "cannot \(request.method) \(request.uri.path): \(reason)")
        }
        return try await next(request, context)
    }
}

/// Middleware that requires a bearer token for all requests except health checks and the dashboard page, which prompts
/// the user for a token.
struct AccessMiddleware: RouterMiddleware {
    let tokens: AccessTokens

    /// A function that returns the name of the program that a job runs, or nil if there is no such job.
    let programOfJob: @Sendable (UInt64) async throws -> String?

    fileprivate static let open = ["/healthz", "/readyz"] + DashboardRoutes.paths
    private static let scheme = "bearer "

    func handle(
        _ request: Request,
        context: ControlContext,
        next: @concurrent (Request, ControlContext) async throws -> Response
    ) async throws -> Response {
        if Self.open.contains(request.uri.path) { return try await next(request, context) }
        let authorization = request.headers[.authorization]
        guard let grant = authorization.flatMap({ self.grant(of: $0) }) else {
            // Source: RFC 6750 §3.
            let isMissing = authorization.flatMap { Self.token(in: $0) } == nil
            let challenge = #"Bearer realm="weir""# + (isMissing ? "" : #", error="invalid_token""#)
            throw Problem(
                .unauthorized,
                "cannot \(request.method) \(request.uri.path): a valid token is required in the header Authorization: "
                    + "Bearer TOKEN; commands read it from the variable WEIR_TOKEN",
                headers: [.wwwAuthenticate: challenge]
            )
        }
        context.caller.grant = grant
        // If no route matches, the response is 404.
        if let route = context.endpointPath {
            try await self.authorize(request, context, RoutePermission(request.method, route: route), for: grant)
        }
        return try await next(request, context)
    }

    /// Adds this middleware, followed by the one that adapts responses to the token's role.
    func add(to router: Router<ControlContext>) {
        router.add(middleware: self)
        router.add(middleware: CaptureNameMiddleware())
    }

    private func authorize(
        _ request: Request,
        _ context: ControlContext,
        _ permission: RoutePermission,
        for grant: TokenGrant
    ) async throws {
        // Internal key spaces (those with no colon in their name) hold program parameters, which may include passwords.
        // The catalog has literal credentials, and names that an earlier release derived from passwords.
        let readsInternals = request.uri.queryParameters[values: "space"].contains {
            !$0.contains(":") || String($0) == CatalogRows.space
        }
        let role = readsInternals ? .admin : permission.role
        guard grant.role.includes(role) else {
            throw Problem.insufficientScope(
                "cannot \(request.method) \(request.uri.path): it needs a token with the role \(role.rawValue), and "
                    + "this token has the role \(grant.role.rawValue)"
            )
        }
        guard let program = grant.program else { return }
        switch permission.scope {
        case .any: break
        case .cluster:
            throw Problem.insufficientScope(
                "cannot \(request.method) \(request.uri.path): this token is limited to the jobs and actors of "
                    + "\(program)"
            )
        case .program:
            for named in request.uri.queryParameters[values: "program"] { try context.checkAccess(to: named) }
        case .job:
            let id = try JobRoutes.id(context)
            guard let owner = try await self.programOfJob(id) else { throw JobRoutes.absence(of: id) }
            try context.checkAccess(to: owner[...])
        }
    }

    /// Returns the permissions of the token in the given `Authorization` header, or nil if the token is unknown.
    func grant(of authorization: String) -> TokenGrant? {
        Self.token(in: authorization).flatMap { self.tokens.grant(of: $0) }
    }

    /// Returns the token in an `Authorization` header.
    ///
    /// The scheme name is case-insensitive (RFC 9110 §11.1).
    private static func token(in authorization: String) -> String? {
        guard authorization.prefix(self.scheme.count).lowercased() == self.scheme else { return nil }
        return String(authorization.dropFirst(self.scheme.count).drop { $0 == " " })
    }
}

extension Problem {
    /// Returns the error for a token that is valid but lacks a permission (RFC 6750 §3.1).
    static func insufficientScope(_ detail: String) -> Problem {
        Problem(.forbidden, detail, headers: [.wwwAuthenticate: #"Bearer realm="weir", error="insufficient_scope""#])
    }
}
