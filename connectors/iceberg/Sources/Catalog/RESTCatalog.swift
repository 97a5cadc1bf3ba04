internal import Columns
internal import ConnectorKit
internal import ObjectStorage
internal import Platform
internal import RecordCodecs
internal import Synchronization
internal import WireFormat

/// A table in a catalog that implements Iceberg's REST protocol.
struct RESTCatalog: Catalog {
    let session: CatalogSession
    let namespace: [String]
    let name: String

    /// The location of a new table, or nil if the catalog chooses it.
    let location: String?

    private var tables: String { "namespaces/\(self.namespace.joined(separator: "\u{1F}").percentEncoded())/tables" }
    private var resource: String { "\(self.tables)/\(self.name.percentEncoded())" }

    func load() throws(QueryError) -> LoadedTable? {
        let response = try self.session.send(self.resource)
        guard response.status != 404 else { return nil }
        let result = try response.document()
        let metadata = try TableMetadata(result.value("metadata") { $0 })
        let own = result["config"]?.properties ?? [:]
        let shared = self.session.stores(adding: [own])
        var files = TableFiles(stores: shared ?? self.session.own, hasCatalogSettings: shared != nil)
        for credential in try result.list("storage-credentials", or: []) {
            guard let stores = self.session.stores(adding: [own, credential["config"]?.properties ?? [:]]) else {
                continue
            }
            files.scopedStores.append((credential["prefix"]?.stringValue ?? "", stores))
            files.hasCatalogSettings = true
        }
        files.scopedStores.sort { $0.prefix.count > $1.prefix.count }
        let path = result["metadata-location"]?.stringValue ?? ""
        return LoadedTable(metadata: metadata, path: path, files: files, token: own["token"])
    }

    /// Does nothing, because the protocol has no request that checks a permission.
    func checkWritable(_ table: LoadedTable?) {}

    func create(_ schema: TableSchema, _ spec: PartitionSpec, properties: [String: String]) throws(QueryError) {
        let body = JSONValue([
            "name": .string(self.name), "location": self.location.map(JSONValue.string), "schema": schema.document,
            "partition-spec": spec.document, "stage-create": .boolean(false),
            "properties": JSONValue(properties: properties),
        ])
        for count in 1...self.namespace.count {
            let levels = self.namespace.prefix(count)
            guard
                try self.session.send("namespaces/" + levels.joined(separator: "\u{1F}").percentEncoded()).status == 404
            else { continue }
            try self.create(
                "namespaces",
                JSONValue(["namespace": .array(levels.map(JSONValue.string)), "properties": .object([])])
            )
        }
        try self.create(self.tables, body)
    }

    private func create(_ resource: String, _ body: JSONValue) throws(QueryError) {
        let response = try self.session.send(resource, body)
        guard response.isSuccess || response.status == 409 else { throw response.error }
    }

    func commit(_ update: TableUpdate, to table: LoadedTable) throws(QueryError) -> CommitOutcome {
        var body = update.request(for: table.metadata)
        body["identifier"] = JSONValue([
            "namespace": .array(self.namespace.map(JSONValue.string)), "name": .string(self.name),
        ])
        let response: ServiceResponse
        do { response = try self.session.send(self.resource, body, isRepeatable: false, token: table.token) } catch {
            guard error.cause == .transient else { throw error }
            return self.unknown(error)
        }
        if response.isSuccess { return .committed }
        return response.status == 409
            ? .conflict : response.error.cause == .transient ? self.unknown(response.error) : .refused(response.error)
    }

    private func unknown(_ error: QueryError) -> CommitOutcome {
        self.session.board.report("the commit to the Iceberg table \(self.name) failed: \(error.message)")
        return .unknown(error)
    }
}

/// The configuration and the login of a REST catalog, which its tables share.
///
/// Isolation: any thread.
final class CatalogSession: Sendable {
    /// The options that identify a session, each of which is also a parameter with the prefix `iceberg.`.
    static let textOptions = [
        "catalog": "the URL of a REST catalog", "warehouse": "the name of a warehouse", "prefix": "a path prefix",
        "token": "a bearer token", "credential": "a client ID and secret, as \"id:secret\"", "scope": "an OAuth scope",
        "oauth2-server-uri": "the URL of a token endpoint", "signing-name": "the name of an AWS service",
        "signing-region": "an AWS region", "access-delegation": "\"vended-credentials\"",
    ]

    /// The number of remembered sets of credentials, at which all are forgotten.
    private static let vendedLimit = 8

    private struct State {
        var base: String?
        var token: (text: String, renewal: ContinuousClock.Instant)?
        var vended: [[String: String]: any ObjectStores] = [:]

        /// The two parts of the catalog's configuration.
        var defaults: [String: String] = [:]
        var overrides: [String: String] = [:]
    }

    fileprivate let board: RetryBoard
    private let settings: [String: String]
    fileprivate let own: any ObjectStores
    private let root: String
    private let state = Mutex(State())

    init(_ settings: [String: String], _ stores: any ObjectStores, board: RetryBoard) {
        self.board = board
        let url = settings["catalog", default: ""].withoutFinalSlash
        (self.settings, self.own, self.root) = (settings, stores, url.hasSuffix("/v1") ? url : url + "/v1")
    }

    /// Returns the stores for a table's settings, of which later ones take precedence, or nil if the catalog has none.
    fileprivate func stores(adding layers: [[String: String]]) -> (any ObjectStores)? {
        self.state.withLock { state -> (any ObjectStores)? in
            let (settings, defaults) = (
                Self.storeSettings([state.overrides] + layers), Self.storeSettings([state.defaults])
            )
            guard !settings.isEmpty || !defaults.isEmpty else { return nil }
            if let known = state.vended[settings] { return known }
            if state.vended.count == Self.vendedLimit { state.vended = [:] }
            state.vended[settings] = self.own.adding(settings, defaults: defaults)
            return state.vended[settings]
        }
    }

    private static func storeSettings(_ layers: [[String: String]]) -> [String: String] {
        var settings: [String: String] = [:]
        for layer in layers {
            if layer["s3.access-key-id"] != nil { settings["s3.session-token"] = nil }
            if let region = layer["client.region"] { settings["s3.region"] = region }
            settings.merge(layer) { $1 }
        }
        // Weir loads new keys for each commit, and a feature that is switched off needs no warning.
        return settings.filter { name, value in
            name.hasPrefix("s3.") && name != "s3.session-token-expires-at-ms" && !name.hasPrefix("s3.signer.")
                && !(name.hasSuffix("-enabled") && value == "false")
        }
    }

    /// Gets a resource, or posts a body to it.
    fileprivate func send(
        _ resource: String,
        _ body: JSONValue? = nil,
        isRepeatable: Bool = true,
        token: String? = nil
    ) throws(QueryError) -> ServiceResponse {
        var request = ServiceRequest(body == nil ? "GET" : "POST", "\(try self.base())/\(resource)")
        (request.body, request.isRepeatable) = (body.map { Array($0.text.utf8) }, isRepeatable)
        if body != nil { request.headers["Content-Type"] = "application/json" }
        request.headers["X-Iceberg-Access-Delegation"] = self.settings["access-delegation"]
        return try self.authorised(request, token: token)
    }

    private func base() throws(QueryError) -> String {
        if let known = self.state.withLock({ $0.base }) { return known }
        let query = self.settings["warehouse"].map { "?warehouse=" + $0.percentEncoded() } ?? ""
        let configuration = try explaining("cannot get the configuration of the catalog") { () throws(QueryError) in
            try self.authorised(ServiceRequest("GET", "\(self.root)/config\(query)")).document()
        }
        let given = configuration["overrides"]?["prefix"]?.stringValue ?? self.settings["prefix"]
        let prefix = given ?? configuration["defaults"]?["prefix"]?.stringValue ?? ""
        let base = "\(self.root)/\(prefix.percentEncoded(keeping: "/%:"))".withoutFinalSlash
        let (defaults, overrides) = (configuration["defaults"]?.properties, configuration["overrides"]?.properties)
        self.state.withLock { ($0.base, $0.defaults, $0.overrides) = (base, defaults ?? [:], overrides ?? [:]) }
        return base
    }

    private func authorised(
        _ request: ServiceRequest,
        token: String? = nil,
        mayRenew: Bool = true
    ) throws(QueryError) -> ServiceResponse {
        var request = request
        (request.signingService, request.signingRegion) = (
            self.settings["signing-name"], self.settings["signing-region"]
        )
        if request.signingService == nil {
            request.headers["Authorization"] = (token == nil ? try self.token() : token).map { "Bearer " + $0 }
        }
        let response = try self.own.send(request).value()
        guard [401, 419].contains(response.status), mayRenew, self.settings["credential"] != nil else {
            return response
        }
        self.state.withLock { $0.token = nil }
        return try self.authorised(request, mayRenew: false)
    }

    private func token() throws(QueryError) -> String? {
        guard let credential = self.settings["credential"] else {
            return self.state.withLock { $0.overrides["token"] ?? self.settings["token"] ?? $0.defaults["token"] }
        }
        if let known = self.state.withLock({ $0.token }), known.renewal > .now { return known.text }
        let parts = credential.split(separator: ":", maxSplits: 1).map { String($0).percentEncoded() }
        var form = "grant_type=client_credentials&scope=" + self.settings["scope", default: "catalog"].percentEncoded()
        for (name, value) in zip(["client_secret", "client_id"], parts.reversed()) { form += "&\(name)=\(value)" }
        var request = ServiceRequest("POST", self.settings["oauth2-server-uri"] ?? "\(self.root)/oauth/tokens")
        (request.headers, request.body) = (["Content-Type": "application/x-www-form-urlencoded"], Array(form.utf8))
        return try explaining("cannot obtain an OAuth token") { () throws(QueryError) in
            let grant = try self.own.send(request).value().document()
            let (token, seconds) = try (
                grant.string("access_token"), min(max(grant.int("expires_in", or: 3_600), 0), 86_400)
            )
            self.state.withLock { $0.token = (token, .now + .seconds(seconds * 9 / 10)) }
            return token
        }
    }
}

extension ServiceResponse {
    fileprivate var isSuccess: Bool { (200..<300).contains(self.status) }

    fileprivate var error: QueryError {
        let json = try? JSONValue(parsing: self.body)
        let reasons: [JSONValue?] = [
            json?["error"]?["message"], json?["error_description"], json?["message"], json?["error"],
        ]
        let reason = reasons.compactMap { $0?.stringValue }.first.map { " (\($0.prefix(400)))" } ?? ""
        let help =
            [401, 403].contains(self.status)
            ? "check the option token, credential or signing_name, and its permissions" : ""
        let isTransient = self.status >= 500 && self.status != 501 || [408, 429].contains(self.status)
        return QueryError(
            "connector",
            "the server returned the status \(self.status)\(reason)",
            help: help,
            cause: isTransient ? .transient : .permanent
        )
    }

    fileprivate func document() throws(QueryError) -> JSONValue {
        guard self.isSuccess else { throw self.error }
        return try explaining("the server's response is invalid") { () throws(QueryError) in
            try JSONValue(parsing: self.body)
        }
    }
}

extension String {
    fileprivate func percentEncoded(keeping kept: String = "") -> String {
        self.utf8.map { byte in
            let scalar = Unicode.Scalar(byte)
            let isPlain = scalar.isASCII && scalar.properties.isXIDContinue || ("-.~" + kept).utf8.contains(byte)
            return isPlain ? String(scalar) : (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }.joined()
    }
}
