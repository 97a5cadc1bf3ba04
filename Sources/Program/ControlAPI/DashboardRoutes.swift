import HTTPTypes
import Hummingbird

/// The routes that serve the dashboard, a web page that gets its data from the other routes.
struct DashboardRoutes {
    private struct File {
        let path: String
        let type: String
        let bytes: [UInt8]
    }

    private static let script = "text/javascript; charset=utf-8"

    private static var files: [File] {
        [
            File(path: "/", type: "text/html; charset=utf-8", bytes: WebAsset.bytes(of: "dashboard.html")),
            File(path: "/dashboard.css", type: "text/css; charset=utf-8", bytes: WebAsset.bytes(of: "dashboard.css")),
            File(path: "/dashboard.js", type: Self.script, bytes: WebAsset.bytes(of: "dashboard.js")),
            File(path: "/services.js", type: Self.script, bytes: WebAsset.bytes(of: "services.js")),
            File(path: "/actors.js", type: Self.script, bytes: WebAsset.bytes(of: "actors.js")),
            File(path: "/batches.js", type: Self.script, bytes: WebAsset.bytes(of: "batches.js")),
            File(path: "/elements.js", type: Self.script, bytes: WebAsset.bytes(of: "elements.js")),
            File(path: "/job.js", type: Self.script, bytes: WebAsset.bytes(of: "job.js")),
            File(path: "/lists.js", type: Self.script, bytes: WebAsset.bytes(of: "lists.js")),
            File(path: "/metrics.js", type: Self.script, bytes: WebAsset.bytes(of: "metrics.js")),
            File(path: "/node.js", type: Self.script, bytes: WebAsset.bytes(of: "node.js")),
            File(path: "/charts.js", type: Self.script, bytes: WebAsset.bytes(of: "charts.js")),
            File(path: "/sql.js", type: Self.script, bytes: WebAsset.bytes(of: "sql.js")),
            File(path: "/sql.css", type: "text/css; charset=utf-8", bytes: WebAsset.bytes(of: "sql.css")),
            File(path: "/sample.js", type: Self.script, bytes: WebAsset.bytes(of: "sample.js")),
            File(path: "/streams.js", type: Self.script, bytes: WebAsset.bytes(of: "streams.js")),
            File(path: "/submit.js", type: Self.script, bytes: WebAsset.bytes(of: "submit.js")),
            File(path: "/trace.js", type: Self.script, bytes: WebAsset.bytes(of: "trace.js")),
            File(path: "/graph.js", type: Self.script, bytes: WebAsset.bytes(of: "graph.js")),
        ]
    }

    /// The paths that need no token.
    ///
    /// The page prompts for a token when it needs one.
    static var paths: [String] { Self.files.map(\.path) + [Self.iconPath] }

    /// The path of the icon, which browsers request automatically.
    private static let iconPath = "/favicon.ico"

    func add(to router: Router<ControlContext>) {
        for file in Self.files {
            let body = ByteBuffer(bytes: file.bytes)
            let headers: HTTPFields = [
                .contentType: file.type,
                // The page may run only scripts from this server.
                .contentSecurityPolicy: "default-src 'self'; frame-ancestors 'none'; base-uri 'none'",
                .cacheControl: "no-cache",
                .xContentTypeOptions: "nosniff",
            ]
            router.get(RouterPath(file.path)) { _, _ in
                Response(status: .ok, headers: headers, body: ResponseBody(byteBuffer: body))
            }
        }
        router.get(RouterPath(Self.iconPath)) { _, _ in Response(status: .noContent) }
    }
}
