import APIClient
import CatalogCore
import ClusterService
import Credentials
import DataCore
import Engine
import Environment
import EventLoops
import FoundationEssentials
import HTTPTypes
import Hummingbird
import NIOCore
import ProgramRuntime
import WireFormat

/// The routes for administering the cluster's transactional store.
///
/// | Request | Effect |
/// | --- | --- |
/// | `GET /v1/data` | lists the key spaces, such as `map:users` and `actor:shop.fl`, with their sizes; `all=true` adds the external ones |
/// | `DELETE /v1/data/SPACE` | removes all data in a space |
/// | `GET /v1/snapshot` | returns a consistent snapshot as JSON lines; `space=map:users` limits it to that space |
/// | `POST /v1/snapshot` | restores a batch of such lines, those of the store atomically |
struct DataRoutes {
    let data: DataAccess
    let external: ExternalSpaces

    /// The maximum body size of a restore request, in bytes.
    private static let bodyBytesLimit = 32 << 20

    /// The approximate amount of data, in bytes, that one transaction removes.
    private static let removedBytes = 16 << 20

    func add(to router: Router<ControlContext>) {
        router.get("/v1/data") { request, _ in try await self.list(request) }
        router.delete("/v1/data/:space") { request, _ in try await self.remove(try RequestPath(request).name) }
        router.get("/v1/snapshot") { request, context in try await self.snapshot(request, context) }
        router.post("/v1/snapshot") { request, _ in try await self.restore(request) }
    }

    private func list(_ request: Request) async throws -> Response {
        let store = try await self.data.copy()
        let sizes = try await BlockingThreads.shared.runIfActive { store.sizes }
        var spaces = sizes.sorted { $0.key < $1.key }.map { name, size in
            DataSizesDocument.Space(name: name, rows: size.rowCount, items: size.itemCount, bytes: size.byteCount)
        }
        if request.uri.queryParameters.get("all") == "true" {
            for space in try await self.external.all() {
                let (rows, bytes) = try await self.external.measure(space)
                if rows > 0 { spaces.append(.init(name: space.name, rows: rows, items: 0, bytes: bytes)) }
            }
        }
        return try .json(DataSizesDocument(spaces: spaces, bytes: store.byteCount))
    }

    private func remove(_ space: String) async throws -> Response {
        if let external = try await self.external.all().first(where: { $0.name == space }) {
            return try .json(
                RemovalDocument(bytes: Int64(try await self.external.measure(external, removes: true).bytes))
            )
        }
        let bytes = try await self.data.copy().bytes[space] ?? 0
        guard bytes > 0 else {
            throw Problem(.notFound, "cannot remove '\(space)': there is no such space; 'weir data' lists them")
        }
        // Remove a large key space in several steps, so that it does not block other clients.
        let stepCount = min(DataKey.bucketCount, 1 + bytes / Self.removedBytes)
        let width = (DataKey.bucketCount + stepCount - 1) / stepCount
        for start in stride(from: 0, to: DataKey.bucketCount, by: width) {
            let buckets = start..<min(start + width, DataKey.bucketCount)
            _ = try await self.data.commit(
                DataTransaction(operations: [.clear(space: space, buckets: buckets)]),
                for: nil
            )
        }
        if space == CatalogRows.secretSpace {
            let reload = DataTransaction.reloadingCatalog(ifIn: [space])
            _ = try await self.data.commit(DataTransaction(operations: reload), for: nil)
        }
        return try .json(RemovalDocument(bytes: Int64(bytes)))
    }

    // MARK: Snapshots

    /// Returns a snapshot; only an administrator receives the catalog, because it can contain credentials.
    private func snapshot(_ request: Request, _ context: ControlContext) async throws -> Response {
        let spaces = request.uri.queryParameters[values: "space"].map(String.init)
        let omitted: String? = request.uri.queryParameters.get("catalog") == "false" ? CatalogRows.space : nil
        let store = try await self.data.copy()
        if spaces.isEmpty, omitted == nil, store.bytes[CatalogRows.space] != nil,
            context.caller.grant?.role.includes(.admin) == false
        {
            throw Problem.insufficientScope(
                "cannot save the SQL catalog: it needs a token with the role admin; to save only the other data, "
                    + "add --without-catalog, or catalog=false to the request"
            )
        }
        let wanted = spaces.isEmpty ? nil : Set(spaces)
        return Self.stream(try await SnapshotStream(of: store, and: self.external, spaces: wanted, omitting: omitted))
    }

    private static func stream(_ lines: SnapshotStream) -> Response {
        let body = ResponseBody { writer in
            var lines = lines
            do {
                while let part = try await lines.next() { try await writer.write(NIOCore.ByteBuffer(string: part)) }
            } catch let problem as Problem {
                // The status has been sent, so the reason takes the place of the end marker.
                let line = JSONValue(["error": .string(problem.detail)]).text + "\n"
                try await writer.write(NIOCore.ByteBuffer(string: line))
            }
            try await writer.finish(nil)
        }
        return Response(status: .ok, headers: [.contentType: "application/x-ndjson"], body: body)
    }

    private func restore(_ request: Request) async throws -> Response {
        let body = try await request.wholeBody(upTo: Self.bodyBytesLimit)
        let remembered = try await RememberedRequest(request, "snapshot", body: .lines(body), in: self.data)
        let batch = try SnapshotLines.read(body)
        let (entries, saved) = (batch.entries, batch.version)
        let operations = entries.map(\.operation)
        let count = operations.count + batch.external.count
        guard count < DataTransaction.portionLimit else {
            throw Problem(
                .contentTooLarge,
                "cannot restore \(count) lines in one request; send fewer than "
                    + "\(DataTransaction.portionLimit)"
            )
        }
        let clock = self.data.node.configuration.clock.millisecondsSince1970
        let first = DataStore.firstVersion(restoring: saved, millisecondsSince1970: clock)
        _ = try await self.data.commit(DataTransaction(operations: [.skipVersions(to: first)]), for: nil)
        let reload = DataTransaction.reloadingCatalog(ifIn: entries.map(\.key.space))
        let transaction = DataTransaction(operations: operations + reload)
        guard case .done(let version, _, _) = try await self.data.commit(transaction, for: remembered) else {
            throw Problem.otherVersions
        }
        try await self.external.write(batch.external)
        return try .json(VersionDocument(version: version))
    }
}
