import APIClient
import ClusterCore
import ClusterService
import Credentials
import FoundationEssentials
import HTTPTypes
import Hummingbird
import NIOCore
import RaftKV

/// The routes for strongly consistent maps, each of which is a Raft group.
///
/// An acknowledged write is stored on a majority of disks, and a read sees every write that was acknowledged before the
/// read started.
///
/// | Request | Effect |
/// | --- | --- |
/// | `PUT /v1/raft/GROUP/KEY` | sets the value to the body, and creates the group if necessary |
/// | `GET` | returns the value, with its version as `ETag` |
/// | `DELETE` | removes the key |
/// | `POST` with `{"expected": "a", "value": "b"}` | compares and sets the value; null means no value |
/// | `GET …?consistency=stale` | returns the receiving node's local value, which may be stale |
/// | `GET /v1/raft/GROUP`, `…?after=KEY` | returns a page of keys and values, in no particular order |
/// | `PUT /v1/raft/GROUP` with `{"electionTimeout": 150, "heartbeatInterval": 50}` | creates the group; times are in milliseconds |
///
/// All requests for a key support `If-Match` and `If-None-Match`. An `Idempotency-Key` makes retries safe, because the
/// same request then takes effect only once.
struct KeyValueRoutes {
    let node: ClusterNode
    let maps: KnownMaps

    /// The path prefix of all requests for these maps.
    static let path = "/v1/raft/"

    private struct Exchange: Codable {
        let expected: String?
        let value: String?
    }

    func add(to router: Router<ControlContext>) {
        let group = router.group("/v1/raft")
        group.get(":group") { request, context in try await self.list(request, context) }
        group.put(":group") { request, context in try await self.make(request, context) }
        group.get(":group/**") { request, context in try await self.get(request, context) }
        group.put(":group/**") { request, context in
            let body = try await Self.body(of: request)
            return try await self.change(request, context, value: body)
        }
        group.delete(":group/**") { request, context in try await self.change(request, context, value: nil) }
        group.post(":group/**") { request, context in try await self.exchange(request, context) }
    }

    // MARK: Requests

    private func get(_ request: Request, _ context: ControlContext) async throws -> Response {
        let place = try Self.place(request, context)
        let preconditions = try Preconditions(request.headers)
        guard try await self.node.hasGroup(place.group) else { throw ClusterError.noSuchGroup(place.group) }
        await self.maps.note(place.group, of: self.node)
        guard let item = try await self.item(at: place, isStale: Self.isStale(request)) else {
            throw Problem.noKey(in: place.group)
        }
        switch preconditions.verdict(for: item.version) {
        case .failed: throw Problem.otherVersion(item.version)
        case .unchanged: return Response(status: .notModified, headers: [.eTag: "\"\(item.version)\""])
        case .holds: return KeyResponse(item).response
        }
    }

    /// Returns a key's value and version, or nil if the key does not exist.
    ///
    /// If `isStale` is true, the result may come from this node's local replica.
    private func item(at place: Place, isStale: Bool = false) async throws -> KeyValueStore.Item? {
        let query = KeyValueQuery.value(of: place.key).encoded
        let known = isStale ? await self.node.localReply(to: query, in: place.group) : nil
        if let known { return KeyValueStore.item(from: known) }
        return KeyValueStore.item(from: try await self.node.call(.query(query), group: place.group))
    }

    private static func isStale(_ request: Request) throws -> Bool {
        switch request.uri.queryParameters.get("consistency") {
        case nil, "linearizable": return false
        case "stale": return true
        case let other?:
            throw Problem(.badRequest, "invalid parameter consistency=\(other): it must be linearizable or stale")
        }
    }

    private func list(_ request: Request, _ context: ControlContext) async throws -> Response {
        let group = try Self.group(context)
        guard try await self.node.hasGroup(group) else { throw ClusterError.noSuchGroup(group) }
        let after = request.uri.queryParameters.get("after").map { Array($0.utf8) }
        guard let key = after.map({ PercentCoding.decode($0) }) ?? .some(nil) else {
            throw Problem(.badRequest, "invalid parameter after: '%' must be followed by two hexadecimal digits")
        }
        let query = KeyValueQuery.items(after: key).encoded
        guard let page = KeyValuePage(try await self.node.call(.query(query), group: group)) else {
            throw Problem(.internalServerError, "cannot decode the response: the nodes are running different versions")
        }
        let items = page.entries.map { entry in
            let text = String(validating: entry.item.value, as: UTF8.self)
            return KeyPageDocument.Item(
                key: PercentCoding.encode(entry.key),
                value: text,
                base64: text == nil ? Data(entry.item.value).base64EncodedString() : nil,
                version: entry.item.version
            )
        }
        return try .json(KeyPageDocument(items: items, next: page.isLast ? nil : items.last?.key))
    }

    private func make(_ request: Request, _ context: ControlContext) async throws -> Response {
        let group = try Self.group(context)
        let body = try await Self.body(of: request)
        let data = Data(body.isEmpty ? Array("{}".utf8) : body)
        guard let times = try? JSONDecoder().decode(GroupTimesDocument.self, from: data),
            let fields = try? JSONDecoder().decode([String: UInt32].self, from: data),
            fields.keys.allSatisfy({ GroupTimesDocument.fields.contains($0) })
        else {
            throw Problem(
                .badRequest,
                #"cannot read the body: it must be an object like {"electionTimeout": 150, "heartbeatInterval": 50}"#
            )
        }
        var chosen: GroupTimes?
        if times.electionTimeout != nil || times.heartbeatInterval != nil {
            chosen = GroupTimes(
                electionTimeout: times.electionTimeout ?? GroupTimes.usual.electionTimeout,
                heartbeatInterval: times.heartbeatInterval ?? GroupTimes.usual.heartbeatInterval
            )
            guard chosen != nil else {
                throw Problem(
                    .badRequest,
                    "invalid timing: electionTimeout must be from 50 to \(GroupTimes.limit) ms, and heartbeatInterval "
                        + "from 10 ms to half of electionTimeout"
                )
            }
        }
        try await self.node.makeGroup(group, of: .raftKV, times: chosen)
        if let chosen, let known = await self.node.directory.groups[group], known.times ?? .usual != chosen {
            throw Problem(
                .conflict,
                "cannot change the timing of '\(group)': the timing of a group is fixed when the group is created"
            )
        }
        return Response(status: .noContent)
    }

    private func change(
        _ request: Request,
        _ context: ControlContext,
        value: [UInt8]?
    ) async throws -> Response {
        let place = try Self.place(request, context)
        let preconditions = try Preconditions(request.headers)
        let condition: KeyValueCommand.Condition
        if let known = preconditions.condition {
            condition = known
        } else {
            condition = preconditions.condition(for: try await self.itemIfAny(at: place))
        }
        return try await self.change(request, place, value: value, condition: condition, body: value ?? [])
    }

    private func exchange(_ request: Request, _ context: ControlContext) async throws -> Response {
        let place = try Self.place(request, context)
        let preconditions = try Preconditions(request.headers)
        guard let exchange = try? JSONDecoder().decode(Exchange.self, from: Data(try await Self.body(of: request)))
        else {
            throw Problem(
                .badRequest,
                #"cannot read the body: it must be an object like {"expected": "a", "value": "b"}, with strings or null"#
            )
        }
        let expected = exchange.expected.map { Array($0.utf8) }
        var condition = expected.map { KeyValueCommand.Condition.hasValue($0) } ?? .isAbsent
        if preconditions.condition != KeyValueCommand.Condition.none {
            // Each version has only one value, so after the value has been compared, the command needs to check only
            // the version.
            let item = try await self.itemIfAny(at: place)
            condition = item?.value == expected ? preconditions.condition(for: item) : .neverHolds
        }
        // Encode the body canonically, because a client's library may order the members differently in a retry.
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        return try await self.change(
            request,
            place,
            value: exchange.value.map { Array($0.utf8) },
            condition: condition,
            body: Array(try encoder.encode(exchange))
        )
    }

    private func itemIfAny(at place: Place) async throws -> KeyValueStore.Item? {
        guard try await self.node.hasGroup(place.group) else { return nil }
        return try await self.item(at: place)
    }

    private func change(
        _ request: Request,
        _ place: Place,
        value: [UInt8]?,
        condition: KeyValueCommand.Condition,
        body: [UInt8]
    ) async throws -> Response {
        if value != nil, condition == .none || condition == .isAbsent {
            try await self.node.makeGroup(place.group, of: .raftKV)
        } else if try await !self.node.hasGroup(place.group) {
            // A request that can only change an existing key does not create the group.
            throw ClusterError.noSuchGroup(place.group)
        }
        await self.maps.note(place.group, of: self.node)
        var command = KeyValueCommand(key: place.key, value: value, condition: condition)
        let resource = [Array(Self.path.utf8), Array(place.group.utf8), place.key]
        if let identity = try RequestIdentity(request, resource: resource, body: .value(body)) {
            command.request = identity.legacyKey
            if try await self.node.confirmedVersion(of: .raftKV) >= KeyValueCommand.fingerprintVersion {
                command.fingerprint = RequestFingerprint(key: identity.key, digest: identity.fingerprint.bytes)
            }
        }
        let result = try await self.node.call(.command(command.encoded), group: place.group)
        return try KeyResponse(toChange: result).response
    }

    // MARK: Parts of a request

    struct Place {
        let group: String
        let key: [UInt8]
    }

    /// Returns the name of the Raft group in the request's path.
    ///
    /// The cluster's internal groups are not accessible.
    private static func group(_ context: ControlContext) throws -> String {
        let group = try context.parameters.require("group")
        guard ClusterNode.isGroupName(group) else {
            throw Problem(
                .badRequest,
                "invalid group name '\(group)': a name has up to 64 letters, digits, '-', '_' and '.', and starts with "
                    + "a letter or a digit"
            )
        }
        return group
    }

    static func place(_ request: Request, _ context: ControlContext) throws -> Place {
        try Self.place(at: request.uri.path, in: try Self.group(context))
    }

    /// Parses the key, which is the rest of the path after the group, including slashes.
    static func place(at path: String, in group: String) throws(Problem) -> Place {
        let parts = path.utf8.split(
            separator: UInt8(ascii: "/"),
            maxSplits: 3,
            omittingEmptySubsequences: true
        )
        guard parts.count == 4, let key = PercentCoding.decode(parts[3]), !key.isEmpty else {
            throw Problem(.badRequest, "cannot read the key: '%' must be followed by two hexadecimal digits")
        }
        guard key.count <= KeyValueStore.keyBytesLimit else {
            throw Problem(
                .badRequest,
                "cannot use a key of \(key.count) bytes: the limit is \(KeyValueStore.keyBytesLimit)"
            )
        }
        return Place(group: group, key: key)
    }

    static func body(of request: Request) async throws -> [UInt8] {
        guard let body = try await request.body(upTo: KeyValueStore.valueBytesLimit) else {
            throw Problem(
                .contentTooLarge,
                "cannot store a value of more than \(KeyValueStore.valueBytesLimit) bytes; split it, or store a "
                    + "reference to it instead"
            )
        }
        return body
    }
}
