import ClusterService
import Hummingbird
import JobManagement
import SQLProcess
import ServingCore
import ServingService

/// The routes that report the status of a node and its cluster.
struct NodeRoutes {
    let node: ClusterNode
    let backups: BackupService?
    let sql: SQLNodeService

    private func drain(_ isDrained: Bool, _ context: ControlContext) async throws -> Response {
        let text = try context.parameters.require("number")
        guard let number = UInt32(text), await self.node.status.nodes.contains(where: { $0.id == number }) else {
            throw Problem(.notFound, "cannot find the node '\(text)': 'weir nodes' lists the numbers of the nodes")
        }
        try await JobsClient(self.node).drain(number, isDrained)
        return try Response.json(await JobsClient(self.node).nodeStatus())
    }

    func add(to router: Router<ControlContext>) {
        router.get("/v1/nodes") { _, _ in
            var status = await JobsClient(self.node).nodeStatus()
            status.backupProblem = self.backups?.problem
            status.sql = self.sql.address?.description
            return try Response.json(status)
        }
        router.delete("/v1/nodes/:number") { _, context in
            let text = try context.parameters.require("number")
            guard let number = UInt32(text) else {
                throw Problem(.notFound, "cannot find the node '\(text)': a node is identified by its number")
            }
            try await self.node.remove(number)
            return try Response.json(await self.node.status)
        }
        router.put("/v1/nodes/:number/drain") { _, context in try await self.drain(true, context) }
        router.delete("/v1/nodes/:number/drain") { _, context in try await self.drain(false, context) }
        router.get("/v1/services") { _, _ in
            try Response.json(await ServingNodeService.document(askedThrough: self.node))
        }
        router.get("/openapi.json") { _, _ in
            let body = ResponseBody(byteBuffer: .init(bytes: WebAsset.bytes(of: "openapi.json")))
            return Response(status: .ok, headers: [.contentType: "application/json"], body: body)
        }
        router.get("/healthz") { _, _ in
            // A restart would not repair a backup, and this route needs no token, so it omits the reason.
            Response.text(self.backups?.problem == nil ? "ok\n" : "ok\nwarning: backups are failing; see weir nodes\n")
        }
        router.get("/readyz") { _, _ in
            let status = await self.node.status
            if let problem = status.problem { throw Problem(.serviceUnavailable, "not ready: \(problem)") }
            guard status.hasLeader else {
                throw Problem(
                    .serviceUnavailable,
                    "not ready: the cluster has no known leader; a majority of its voters must be running"
                )
            }
            return Response.text("ready\n")
        }
        router.get("/metrics") { _, _ in
            let text = await self.node.metrics.text
            return Response(
                status: .ok,
                headers: [.contentType: "text/plain; version=0.0.4; charset=utf-8"],
                body: .init(byteBuffer: .init(string: text))
            )
        }
    }
}
