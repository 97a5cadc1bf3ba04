import ClusterCore
import ClusterService
import Credentials
import DataCore
import DataService
import HTTPTypes
import Hummingbird
import Locks
import NIOHTTP1
import RaftKV

/// The backend of the HTTP fast path for key-value requests, which provides access to Raft groups and checks
/// authorisation.
struct KeyService: Sendable {
    typealias Reply = Result<[UInt8], ClusterError>

    let maps: KnownMaps

    /// A function that sends a request to the leader of a Raft group.
    ///
    /// The callback is invoked exactly once, on any thread.
    let call: @Sendable (GroupRequest, _ group: String, _ give: @escaping @Sendable (Reply) -> Void) -> Void
    let origins: OriginMiddleware

    /// The token check, or nil if the node requires no token.
    let access: AccessMiddleware?

    /// Returns whether the middleware would accept a request that has no `Origin` header.
    fileprivate func admits(host: String?, authorization: String?, isChange: Bool) -> Bool {
        guard let access else { return host.map { self.origins.isOwn($0) } ?? false }
        return authorization.flatMap { access.grant(of: $0) }?.allowsSharedData(isChange ? .write : .read) ?? false
    }
}

extension KeyService {
    init(node: ClusterNode, data: ClusterDataLog, maps: KnownMaps, origins: OriginMiddleware, access: AccessMiddleware?)
    {
        self.init(
            maps: maps,
            call: { request, group, give in
                if case .command(let command) = request, group == DataAccess.group {
                    data.commit(encoded: command) { give($0.map(\.encoded)) }
                } else {
                    node.post { $0.call(request, group: group, give) }
                }
            },
            origins: origins,
            access: access
        )
    }
}

/// A cache of the Raft groups that are known to hold key-value data, either as standalone maps or as the maps of
/// programs.
///
/// Entries stay valid, because groups are never removed and never change their kind.
final class KnownMaps: Sendable {
    private let names: Mutex<Set<String>>

    init(_ names: Set<String> = []) { self.names = Mutex(names) }

    func contains(_ group: String) -> Bool { self.names.withLock { $0.contains(group) } }

    /// Adds the given Raft group to the cache if it is a key-value map.
    func note(_ group: String, of node: ClusterNode) async {
        guard !self.contains(group),
            await node.directory.groups[group]?.service == ServiceKind.raftKV.name
        else { return }
        self.add(group)
    }

    func add(_ group: String) { self.names.withLock { _ = $0.insert(group) } }
}

/// A request that only reads or sets a key, without conditions or options.
struct PlainKeyRequest {
    private enum Target {
        case value(KeyValueRoutes.Place)
        /// An entry in a program's map.
        case entry(DataKey)
    }

    private let target: Target
    private let isChange: Bool

    /// The maximum size of a value on the fast path.
    ///
    /// The router handles larger values.
    private static let bodyBytesLimit = 64 << 10

    /// Parses a fast-path request, or returns nil if the router must handle it.
    ///
    /// The router handles requests with a precondition, a query string or an unrecognised header, requests for a group
    /// that is not yet known to be a map, and all requests that would be rejected.
    init?(_ head: HTTPRequestHead, of service: KeyService) {
        guard head.version == .http1_1, head.method == .PUT || head.method == .GET,
            Self.isPlain(path: head.uri), let target = Self.target(of: head.uri, service.maps),
            Self.isPlain(head, of: service)
        else { return nil }
        self.target = target
        self.isChange = head.method == .PUT
    }

    /// Returns whether a path needs no normalisation.
    ///
    /// The router ignores trailing slashes and converts non-ASCII bytes.
    private static func isPlain(path: String) -> Bool {
        path.utf8.last != UInt8(ascii: "/")
            && !path.utf8.contains { $0 == UInt8(ascii: "?") || $0 == UInt8(ascii: "#") || $0 >= 0x80 }
    }

    private static func target(of path: String, _ maps: KnownMaps) -> Target? {
        if path.hasPrefix(KeyValueRoutes.path) {
            let group = String(path.dropFirst(KeyValueRoutes.path.utf8.count).prefix { $0 != "/" })
            guard maps.contains(group) else { return nil }
            return (try? KeyValueRoutes.place(at: path, in: group)).map { .value($0) }
        }
        guard path.hasPrefix(MapRoutes.path), maps.contains(DataAccess.group), let place = try? RequestPath(path),
            let key = place.rest.flatMap({ try? ValueDocument.encodedKey(text: $0) })
        else { return nil }
        return DataKey(map: place.name, key).map { .entry($0) }
    }

    /// The name of the group that handles the request.
    var group: String {
        switch self.target {
        case .value(let place): place.group
        case .entry: DataAccess.group
        }
    }

    private static func isPlain(_ head: HTTPRequestHead, of service: KeyService) -> Bool {
        var host: String?
        var authorization: String?
        for (name, value) in head.headers {
            switch name.lowercased() {
            case "host" where host == nil: host = value
            case "authorization" where authorization == nil: authorization = value
            case "content-length":
                guard let count = Int(value), count <= Self.bodyBytesLimit else { return false }
            case "connection" where value.lowercased() == "keep-alive": break
            case "accept", "accept-encoding", "accept-language", "content-type", "user-agent": break
            default: return false
            }
        }
        return service.admits(host: host, authorization: authorization, isChange: head.method == .PUT)
    }

    /// Returns the command or query to send to the Raft group.
    ///
    /// `value` is the HTTP request body.
    func message(_ value: [UInt8]) throws -> GroupRequest {
        switch self.target {
        case .value(let place) where self.isChange:
            return .command(KeyValueCommand(key: place.key, value: value).encoded)
        case .value(let place): return .query(KeyValueQuery.value(of: place.key).encoded)
        case .entry(let key) where self.isChange:
            let value = try ValueDocument.encoded(json: value, MapRoutes.noun)
            let transaction = DataTransaction(operations: [.set(key, value, milliseconds: nil)])
            return .command(DataCommand.transact(transaction).encoded)
        case .entry(let key): return .query(DataQuery.row(key).encoded)
        }
    }

    /// Returns the response for the client, which is identical to the one that the router would produce.
    func reply(_ result: KeyService.Reply) throws -> KeyResponse {
        do {
            let bytes = try result.get()
            switch self.target {
            case .value where self.isChange: return try KeyResponse(toChange: bytes)
            case .value(let place):
                guard let item = KeyValueStore.item(from: bytes) else { throw Problem.noKey(in: place.group) }
                return KeyResponse(item)
            case .entry where self.isChange: return try KeyResponse(toEntryChange: bytes)
            case .entry(let key):
                guard let row = try DataStore.row(from: bytes) else { throw MapRoutes.absence(of: key) }
                return KeyResponse(row)
            }
        } catch let problem as Problem {
            return try KeyResponse(problem)
        } catch let error as ClusterError {
            return try KeyResponse(Problem(error))
        }
    }
}
