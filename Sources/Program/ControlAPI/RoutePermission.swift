import Credentials
import HTTPTypes

/// The permission that a token needs to use a route.
///
/// A route that is not listed needs an unrestricted admin token. See `docs/decisions/0105-tokens-have-roles.md`.
struct RoutePermission: Equatable {
    /// A route's policy for tokens that are limited to one program.
    enum Scope: Equatable {
        /// The route reads or changes data shared by all programs, so a token limited to one program is rejected.
        case cluster
        /// The route reveals nothing about programs, so a token is accepted whichever program it is limited to.
        case any
        /// The job named in the path must belong to the token's program.
        case job
        /// The route's handler restricts the request to the token's program.
        case program
    }

    let role: TokenGrant.Role
    let scope: Scope

    /// Determines the permission for a route.
    ///
    /// `route` is the pattern that the router matched, so the spelling of the request's path does not matter.
    init(_ method: HTTPRequest.Method, route: String) {
        let isRead = method == .get || method == .head
        let parts = route.split(separator: "/").drop { $0 == "v1" }
        (self.role, self.scope) =
            switch parts.first {
            case "maps", "queues", "raft", "transactions": (isRead ? .read : .write, .cluster)
            case "actors", "dead-letters": (isRead ? .read : .write, .program)
            case "jobs" where parts.contains("blobs"): (.admin, .cluster)
            case "jobs", "eval": (isRead ? .read : .admin, parts.count > 1 ? .job : .program)
            case "nodes", "load", "openapi.json": isRead ? (.read, .any) : (.admin, .cluster)
            case "data", "backups", "snapshot", "services", "traces": (isRead ? .read : .admin, .cluster)
            case "metrics": (isRead ? .metrics : .admin, .cluster)
            // The SQL process checks the role for each statement.
            case "sql": (.read, .cluster)
            default: (.admin, .cluster)
            }
    }
}

extension TokenGrant {
    /// Returns whether the token grants the given role on data shared by all programs.
    func allowsSharedData(_ role: Role) -> Bool { self.program == nil && self.role.includes(role) }
}
