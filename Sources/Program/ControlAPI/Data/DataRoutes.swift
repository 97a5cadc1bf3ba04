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

/// The routes for administering the cluster's transactional store.
///
/// | Request | Effect |
/// | --- | --- |
/// | `GET /v1/data` | lists the key spaces, such as `map:users` and `actor:shop.fl`, with their sizes |
/// | `DELETE /v1/data/SPACE` | removes all data in a space |
/// | `GET /v1/snapshot` | returns a consistent snapshot as JSON lines; `space=map:users` limits it to that space |
/// | `POST /v1/snapshot` | restores a batch of such lines atomically |
struct DataRoutes {
    let data: DataAccess

    /// The maximum body size of a restore request, in bytes.
    private static let bodyBytesLimit = 32 << 20

    /// The approximate amount of data, in bytes, that one transaction removes.
    private static let removedBytes = 16 << 20

    func add(to router: Router<ControlContext>) {
        router.get("/v1/data") { _, _ in try await self.list() }
        router.delete("/v1/data/:space") { request, _ in try await self.remove(try RequestPath(request).name) }
        router.get("/v1/snapshot") { request, context in try await self.snapshot(request, context) }
        router.post("/v1/snapshot") { request, _ in try await self.restore(request) }
    }

    private func list() async throws -> Response {
        let store = try await self.data.copy()
        let sizes = try await BlockingThreads.shared.runIfActive { store.sizes }
        let spaces = sizes.sorted { $0.key < $1.key }.map { name, size in
            DataSizesDocument.Space(name: name, rows: size.rowCount, items: size.itemCount, bytes: size.byteCount)
        }
        return try .json(DataSizesDocument(spaces: spaces, bytes: store.byteCount))
    }

    private func remove(_ space: String) async throws -> Response {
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

    /// Returns a snapshot, in which only an administrator receives the catalog, because it can contain credentials.
    private func snapshot(_ request: Request, _ context: ControlContext) async throws -> Response {
        let spaces = request.uri.queryParameters[values: "space"].map(String.init)
        let omitted: String? = context.caller.grant?.role.includes(.admin) == false ? CatalogRows.space : nil
        let store = try await self.data.copy()
        var response = Self.stream(
            SnapshotLines(of: store, spaces: spaces.isEmpty ? nil : Set(spaces), omitting: omitted)
        )
        if let omitted, spaces.isEmpty, store.bytes[omitted] != nil,
            let name = HTTPField.Name(ControlClient.noticeHeader)
        {
            let notice = "the snapshot omits the SQL catalog; to include it, use a token with the role admin"
            response.headers[name] = notice.replacing(" ", with: "%20")
        }
        return response
    }

    private static func stream(_ lines: SnapshotLines) -> Response {
        let body = ResponseBody { writer in
            var lines = lines
            while let part = try await BlockingThreads.shared.runIfActive({ [lines] in
                var rest = lines
                return rest.next().map { (text: $0, rest: rest) }
            }) {
                lines = part.rest
                try await writer.write(NIOCore.ByteBuffer(string: part.text))
            }
            try await writer.finish(nil)
        }
        return Response(status: .ok, headers: [.contentType: "application/x-ndjson"], body: body)
    }

    private func restore(_ request: Request) async throws -> Response {
        let body = try await request.wholeBody(upTo: Self.bodyBytesLimit)
        let remembered = try await RememberedRequest(request, "snapshot", body: .lines(body), in: self.data)
        let (entries, saved) = try SnapshotLines.read(body)
        let operations = entries.map(\.operation)
        guard operations.count < DataTransaction.portionLimit else {
            throw Problem(
                .contentTooLarge,
                "cannot restore \(operations.count) lines in one request; send fewer than "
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
        return try .json(VersionDocument(version: version))
    }
}
