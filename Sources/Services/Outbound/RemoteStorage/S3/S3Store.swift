internal import Encodings
internal import ConnectorKit
internal import Environment
internal import HTTPCore
internal import Locks
internal import ObjectStorage
internal import Platform

/// A bucket of S3 or of a compatible server.
final class S3Store: Sendable {
    struct Request: Sendable {
        let method: String
        let key: String
        var query: [String: String] = [:]
        var headers: [String: String] = [:]
        var body: [UInt8]?
        var receiver: RangeReceiver?
        var responseBytesLimit = 64 << 20

        /// Whether the request lists the bucket, in which case `key` is the prefix.
        var isListing = false

        /// Whether the request writes a whole object or starts an upload.
        var createsObject: Bool {
            self.method == "PUT" && self.query.isEmpty || self.method == "POST" && self.query["uploads"] != nil
        }
    }

    /// The facts that responses have revealed about the bucket.
    struct State {
        var region: String
        var isKnownToExist = false

        /// Whether writes need `Content-MD5`, as they do under Object Lock.
        var needsMD5 = false

        /// Whether a job has received the warnings about the settings.
        var hasWarned = false
    }

    static let markerHeader = "x-amz-meta-weir-id"

    /// The warnings that this process has shown, and the number after which only jobs receive further ones.
    private static let shown = Mutex<Set<String>>([])
    private static let shownLimit = 256

    let state: Mutex<State>
    let queue: RequestQueue
    private let bucket: String
    private let settings: S3Settings
    private let credentials: CredentialCache

    init(bucket: String, _ settings: S3Settings, _ credentials: CredentialCache, queue: RequestQueue) {
        (self.bucket, self.settings, self.credentials, self.queue) = (bucket, settings, credentials, queue)
        self.state = Mutex(State(region: settings.region))
    }

    func name(of key: String) -> String { "s3://\(self.bucket)/\(key)" }

    /// Sends a request until `interpret` returns a value; it returns nil for a response that is an error.
    func send<Value>(
        _ request: Request,
        to action: String,
        _ interpret: @escaping @Sendable (OutboundResponse) throws(ConnectorError) -> Value?
    ) -> Pending<Value> {
        // The caller's thread computes the digest, which keeps the event loop free.
        let (digest, caller) = ((request.body ?? []).sha256.hexadecimal, ConnectorCaller.current)
        self.warnOfSettings(caller)
        let operation = RemoteOperation<Value>(
            subject: "\(action) '\(self.name(of: request.key))'",
            receiver: request.receiver
        ) {
            () throws(ConnectorError) in
            let state = self.state.withLock { $0 }
            return self.credentials.sign(
                try self.unsigned(request, state),
                region: state.region,
                service: "s3",
                bodyDigest: digest
            )
        } interpret: { sent, response throws(ConnectorError) in
            if response.isSuccess, request.method != "HEAD" { self.state.withLock { $0.isKnownToExist = true } }
            if let value = try interpret(response) { return value }
            throw self.error(for: response, to: sent, caller)
        }
        return self.queue.start(operation)
    }

    private func warnOfSettings(_ caller: ConnectorCaller?) {
        let warnings = self.settings.parameters.warnings.sorted()
        guard !warnings.isEmpty else { return }
        let isDue = caller?.warn != nil && !self.state.withLock { exchange(&$0.hasWarned, with: true) }
        for text in warnings {
            let isNew = Self.shown.withLock { $0.count < Self.shownLimit && $0.insert(text).inserted }
            if isDue {
                caller?.warn?(text)
            } else if isNew {
                ProcessOutput.writeErrors(Array("warning: \(text)\n".utf8))
            }
        }
    }

    private func unsigned(_ request: Request, _ state: State) throws(ConnectorError) -> OutboundRequest {
        // Servers and proxies that resolve these segments would leave the prefix, or even the bucket.
        let segments = (request.key + (request.isListing ? "*" : "")).utf8.split(separator: UInt8(ascii: "/"))
        guard !segments.isEmpty,
            !segments.contains(where: { $0.elementsEqual(".".utf8) || $0.elementsEqual("..".utf8) })
        else {
            throw .permanent("the key of an object cannot be empty, or have '.' or '..' between its slashes")
        }
        var url = self.settings.url(ofBucket: self.bucket, region: state.region)
        if !request.isListing { url += "/" + URLEncoding.encodePath(request.key.utf8) }
        if !request.query.isEmpty { url += "?" + URLEncoding.encodeQuery(request.query) }
        var headers = request.headers
        if request.createsObject { headers.merge(try self.settings.parameters.creationHeaders()) { $1 } }
        if try self.settings.parameters.flag("requester-pays") == true { headers["x-amz-request-payer"] = "requester" }
        if let receiver = request.receiver {
            headers["range"] = receiver.header
            if !receiver.object.tag.isEmpty { headers["if-match"] = "\"\(receiver.object.tag)\"" }
        }
        if state.needsMD5, let body = request.body { headers["content-md5"] = Base64.text(of: body.md5) }
        var result = try OutboundRequest(request.method, url, headers: headers, body: request.body)
        (result.redirectLimit, result.responseBytesLimit) = (0, request.responseBytesLimit)
        return result
    }

    /// Returns the error for a response, and corrects whatever the next attempt can do better.
    private func error(
        for response: OutboundResponse,
        to sent: OutboundRequest,
        _ caller: ConnectorCaller?
    ) -> ConnectorError {
        let failure = ServiceFailure(response, secrets: [sent.headers[name: OutboundRequest.sessionTokenHeader]])
        if response.isSuccess, failure.code.isEmpty {
            return .brief("the response of \(response.origin) is invalid; check that this endpoint is an S3 server")
        }
        let isMisdirected = [301, 307].contains(response.status) || ServiceFailure.regionCodes.contains(failure.code)
        if let region = failure.region, region != self.settings.region, isMisdirected {
            let reason =
                "the bucket '\(self.bucket)' is in the region \(region), not \(self.settings.region); set -D s3.region=\(region)"
            guard !self.settings.isRegionFixed else { return .permanent(reason) }
            self.state.withLock { $0.region = region }
            self.queue.warn(reason + " to save a request", to: caller)
            return .brief(reason)
        }
        if response.status == 400, failure.message.contains("Content-MD5") {
            self.state.withLock { $0.needsMD5 = true }
            return .brief(failure.summary)
        }
        let error = failure.error(
            bucket: self.bucket,
            region: self.settings.region,
            source: self.credentials.source,
            millisecondsSince1970: SystemWallClock().millisecondsSince1970
        )
        // Some servers forget expired credentials, and then report them as unknown.
        let isStale = failure.isExpiry || ["InvalidAccessKeyId", "InvalidToken"].contains(failure.code)
        return isStale && self.credentials.discard(usedBy: sent) ? .brief(error.message) : error
    }
}
