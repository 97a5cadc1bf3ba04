package import ConnectorKit
internal import Glibc
internal import HTTPCore
internal import Locks
package import ObjectStorage
internal import PathCalls
internal import Platform

/// The buckets, web servers and web services of one run.
///
/// Nothing is read, started or validated until a store is opened, so a run that uses none pays nothing.
package final class RemoteStores: ObjectStores {
    private typealias Account = (settings: S3Settings, credentials: CredentialCache)

    /// The maximum number of remembered stores or servers, at which all are forgotten.
    private static let cacheLimit = 1_024

    private let parameters: S3Parameters
    private let environment: AWSEnvironment
    private let isRestricted: Bool
    private let board: RetryBoard
    private let account = Mutex<Account?>(nil)
    private let stores = Mutex<[ObjectURL: any ObjectStore]>([:])
    private let queues = Mutex<[Origin: RequestQueue]>([:])

    package convenience init(_ context: ConnectorContext) {
        self.init(S3Parameters(context.defaults), AWSEnvironment(), isRestricted: context.isRestricted, board: .current)
    }

    init(_ parameters: S3Parameters, _ environment: AWSEnvironment, isRestricted: Bool, board: RetryBoard) {
        (self.parameters, self.environment, self.isRestricted, self.board) = (
            parameters, environment, isRestricted, board
        )
    }

    /// Hides the credential files from programs, and records for workers whether they may use the credentials.
    package static func protectCredentials(lending: Bool) {
        let paths = AWSEnvironment().secretPaths.map { path in
            // Kubernetes rotates a secret by changing the link `..data`, so the whole volume is guarded.
            let folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "./"
            return PathCalls.real(folder + "..data") == nil ? path : folder
        }
        GuardedPaths.add(paths)
        _ = unsafe setenv(AWSEnvironment.lendingVariable, lending ? "true" : "", 1)
    }

    package func adding(_ settings: [String: String], defaults: [String: String]) -> any ObjectStores {
        var environment = self.environment
        environment.chosenProfile = self.parameters["profile"]
        let merged = self.parameters.adding(
            S3Parameters(settings),
            defaults: S3Parameters(defaults),
            keepsEndpoint: environment.endpoint(of: "s3") != nil
        )
        guard merged != self.parameters else { return self }
        return RemoteStores(merged, self.environment, isRestricted: self.isRestricted, board: self.board)
    }

    package func store(for url: ObjectURL) throws(ConnectorError) -> any ObjectStore {
        try self.stores.withLock { stores throws(ConnectorError) in
            let root = url.with(key: "")
            if let store = stores[root] { return store }
            if stores.count >= Self.cacheLimit { stores = [:] }
            do throws(ConnectorError) {
                let store = try self.makeStore(root)
                stores[root] = store
                return store
            } catch {
                // A login may contain a slash, and then extends into the key.
                throw error.prefixed(url.bucket.contains(":") ? "cannot use the URL" : "cannot use '\(url)'")
            }
        }
    }

    private func makeStore(_ url: ObjectURL) throws(ConnectorError) -> any ObjectStore {
        guard url.scheme != .file else { return LocalStore() }
        guard !url.isWeb else {
            return WebStore(url, queue: try self.queue(for: OutboundRequest("GET", url.text).url.origin))
        }
        guard S3Settings.isBucket(url.bucket) else {
            throw .permanent(
                "the bucket's name is invalid; write s3://BUCKET/KEY, and pass the endpoint and the keys as settings"
            )
        }
        let (settings, credentials) = try self.openAccount()
        let queue = RequestQueue(
            try self.parameters.retryPolicy(),
            isRestricted: settings.isEndpointRestricted,
            board: self.board
        )
        return S3Store(bucket: url.bucket, settings, credentials, queue: queue)
    }

    private func openAccount() throws(ConnectorError) -> Account {
        if let account = self.account.withLock({ $0 }) { return account }
        let settings = try S3Settings(self.parameters, self.environment, isRestricted: self.isRestricted)
        let account = (settings, CredentialCache(settings))
        self.account.withLock { $0 = account }
        return account
    }

    private func queue(for origin: Origin) throws(ConnectorError) -> RequestQueue {
        let policy = try self.parameters.retryPolicy()
        return self.queues.withLock { queues in
            if queues.count >= Self.cacheLimit { queues = [:] }
            let queue = queues[origin] ?? RequestQueue(policy, isRestricted: self.isRestricted, board: self.board)
            queues[origin] = queue
            return queue
        }
    }

    package func send(_ request: ServiceRequest) -> Pending<ServiceResponse> {
        do { return try self.start(request) } catch { return .failure(error) }
    }

    private func start(_ service: ServiceRequest) throws(ConnectorError) -> Pending<ServiceResponse> {
        var request = try OutboundRequest(service.method, service.url, headers: service.headers, body: service.body)
        request.responseBytesLimit = service.responseBytesLimit
        // A body may contain a secret, which a redirect would pass on.
        if service.body != nil { request.redirectLimit = 0 }
        let account = service.signingService == nil ? nil : try self.openAccount()
        let (name, region) = (service.signingService ?? "", service.signingRegion ?? account?.settings.region ?? "")
        let origin = request.url.origin
        try account?.settings.checkSigning(for: origin, service: name, region: region)
        let operation = RemoteOperation<ServiceResponse>(subject: "use \(origin)", isRepeatable: service.isRepeatable) {
            [request] in
            account?.credentials.sign(request, region: region, service: name) ?? .success(request)
        } interpret: { sent, response throws(ConnectorError) in
            if response.status == 429 || response.isTransientFailure && service.isRepeatable {
                throw .transient("the server returned the status \(response.status)")
            }
            if (400...403).contains(response.status), let credentials = account?.credentials {
                let text =
                    (response.headers[name: "x-amzn-errortype"] ?? "") + String(decoding: response.body, as: UTF8.self)
                if text.contains("ExpiredToken"), credentials.discard(usedBy: sent) {
                    throw .brief("the credentials from \(credentials.source) have expired")
                }
            }
            return ServiceResponse(status: response.status, body: response.body)
        }
        return try self.queue(for: origin).start(operation)
    }
}
