internal import ConnectorKit
internal import HTTPCore
internal import Units

/// The parameters whose names start with `s3.`, without that prefix.
struct S3Parameters: Hashable, Sendable {
    private static let credentialNames = [
        "access-key-id", "secret-access-key", "session-token", "anonymous", "profile",
    ]
    private static let names =
        Self.credentialNames + [
            "endpoint", "region", "path-style-access", "retry-timeout", "stall-timeout", "max-requests",
        ]

    /// The settings that become headers of requests.
    private static let headerNames = ["sse-type", "sse-key", "acl", "storage-class", "requester-pays"]
    private static let encryptions = ["s3": "AES256", "kms": "aws:kms", "dsse-kms": "aws:kms:dsse"]
    private static let aliases = [
        "access-key": "access-key-id", "secret-key": "secret-access-key", "endpoint-url": "endpoint",
        "write-storage-class": "storage-class", "requester-pays-enabled": "requester-pays",
    ]
    private static let concurrencyLimit = 128
    private static let millisecondsLimit: Int64 = 365 * 86_400_000

    private var values: [String: String] = [:]

    /// The warnings about settings that have no effect.
    private(set) var warnings: Set<String> = []

    init(_ defaults: [String: String]) {
        for (written, value) in defaults where written.hasPrefix("s3.") && !value.isEmpty {
            let spelled = String(written.dropFirst(3).map { $0 == "_" || $0 == "." ? "-" : $0 })
            let name = Self.aliases[spelled] ?? spelled
            self.values[name] = value
            if ["remote-signing-enabled", "signer"].contains(name), value != "false" {
                self.warnings.insert(
                    "\(written) has no effect, because Weir does not support remote signing; set "
                        + "access_delegation = 'vended-credentials', or give the job keys for the bucket"
                )
            } else if !(Self.names + Self.headerNames).contains(name) {
                self.warnings.insert("\(written) has no effect on requests to S3, because Weir has no such setting")
            }
        }
    }

    subscript(name: String) -> String? { self.values[name] }

    /// Adds the settings of a catalog; the credentials and the encryption of different sources are never mixed.
    func adding(_ other: S3Parameters, defaults: S3Parameters, keepsEndpoint: Bool) -> S3Parameters {
        var merged = self
        let address = ["region"] + (keepsEndpoint || self["endpoint"] != nil ? [] : ["endpoint", "path-style-access"])
        for name in address { merged.values[name] = self[name] ?? other[name] ?? defaults[name] }
        var sources = [other, self, defaults]
        // A catalog cannot choose among the profiles of this machine.
        (sources[0].values["profile"], sources[2].values["profile"]) = (nil, nil)
        for group in [Self.credentialNames, ["sse-type", "sse-key"], ["acl"], ["storage-class"], ["requester-pays"]] {
            guard let source = sources.first(where: { source in group.contains { source[$0] != nil } }) else {
                continue
            }
            for name in group { merged.values[name] = source[name] }
        }
        // The profile also has the endpoint and the region, and keys take precedence over its credentials.
        merged.values["profile"] = self["profile"]
        merged.warnings = Set(other.warnings.union(defaults.warnings).map { "the catalog's setting " + $0 }).union(
            self.warnings
        )
        return merged
    }

    /// Refuses a misspelt name, which could send data to the wrong server; programs may use any other name.
    func checkNames() throws(ConnectorError) {
        for name in self.values.keys.sorted() where !(Self.names + Self.headerNames).contains(name) {
            let encryption: [String] = ["sse-type", "sse-key"]
            // Objects would be written without the intended encryption.
            let isOfEncryption: Bool = name.hasPrefix("sse") || name.contains("encryption") || name.hasPrefix("kms")
            guard
                let nearest = NearestName.of(name, among: Self.names + encryption)
                    ?? (isOfEncryption ? encryption[name.contains("key") ? 1 : 0] : nil)
            else { continue }
            throw .permanent("there is no setting s3.\(name); did you mean s3.\(nearest)?")
        }
    }

    /// Returns the headers of a request that creates an object, or throws if it cannot be encrypted as requested.
    func creationHeaders() throws(ConnectorError) -> [String: String] {
        let type = self["sse-type"]?.lowercased() ?? "none"
        guard type == "none" || Self.encryptions[type] != nil else {
            throw .permanent("s3.sse.type must be none, s3, kms or dsse-kms")
        }
        guard self["sse-key"] == nil || type.hasSuffix("kms") else {
            throw .permanent("s3.sse.key requires s3.sse.type=kms or dsse-kms")
        }
        let headers: [String: String?] = [
            "x-amz-server-side-encryption": Self.encryptions[type],
            "x-amz-server-side-encryption-aws-kms-key-id": self["sse-key"],
            "x-amz-acl": self["acl"], "x-amz-storage-class": self["storage-class"]?.uppercased(),
        ]
        return headers.compactMapValues { $0 }
    }

    func flag(_ name: String) throws(ConnectorError) -> Bool? {
        guard let text = self[name] else { return nil }
        guard let flag = Bool(text.lowercased()) else { throw .permanent("s3.\(name) must be true or false") }
        return flag
    }

    func retryPolicy() throws(ConnectorError) -> RetryPolicy {
        var policy = RetryPolicy()
        for (name, field) in [
            ("retry-timeout", \RetryPolicy.timeoutMilliseconds), ("stall-timeout", \.stallMilliseconds),
        ] {
            guard let text = self[name] else { continue }
            guard let milliseconds = DurationText.milliseconds(text), milliseconds > 0 else {
                throw .permanent("s3.\(name) must be a positive number and a unit, such as \"10 min\"")
            }
            policy[keyPath: field] = min(milliseconds, Self.millisecondsLimit)
        }
        if let text = self["max-requests"] { policy.concurrency = Int(text) ?? 0 }
        guard (1...Self.concurrencyLimit).contains(policy.concurrency) else {
            throw .permanent("s3.max-requests must be from 1 to \(Self.concurrencyLimit)")
        }
        return policy
    }
}

/// The decisions of one run about where its requests go, and whose credentials they carry.
struct S3Settings: Sendable {
    enum Login: Sendable {
        case anonymous
        case keys(AccessKeys)
        /// The credentials of the process.
        case chain
    }

    let login: Login
    let parameters: S3Parameters
    let region: String

    /// Whether a parameter names the region, so that a bucket in another one is an error.
    let isRegionFixed: Bool

    /// Whether the allow-list of a node applies to the endpoint.
    let isEndpointRestricted: Bool
    let environment: AWSEnvironment
    private let isRestricted: Bool
    private let endpoint: OutboundURL?
    private let isPathStyle: Bool

    init(_ parameters: S3Parameters, _ environment: AWSEnvironment, isRestricted: Bool) throws(ConnectorError) {
        try parameters.checkNames()
        self.parameters = parameters
        guard !isRestricted || parameters["profile"] == nil else {
            throw .permanent("a program on a node cannot set s3.profile")
        }
        var environment = environment
        environment.chosenProfile = parameters["profile"]
        let own = try Self.endpoint(environment.endpoint(of: "s3"))
        let endpoint = try Self.endpoint(parameters["endpoint"]) ?? own
        (self.environment, self.endpoint, self.isRestricted) = (environment, endpoint, isRestricted)
        self.isPathStyle = try parameters.flag("path-style-access") ?? (endpoint != nil)
        self.region = parameters["region"] ?? environment.region ?? "us-east-1"
        self.isRegionFixed = parameters["region"] != nil
        // A bucket's name must not become part of a host that the operator has not chosen.
        let isOwn = endpoint == own && (endpoint == nil || self.isPathStyle)
        self.isEndpointRestricted = isRestricted && !(isOwn && environment.isLending)
        self.login = try Self.login(parameters)
        guard Self.isRegion(self.region), endpoint != nil || Self.isRegionOfAWS(self.region) else {
            throw .permanent(
                "the region is invalid; set -D s3.region to a name such as eu-west-1, or set -D s3.endpoint"
            )
        }
        guard case .chain = self.login, self.isEndpointRestricted else { return }
        let advice = "pass -D s3.access-key-id and -D s3.secret-access-key@FILE, or -D s3.anonymous=true"
        throw .permanent(
            environment.isLending
                ? "this node lends its credentials only for its own endpoint; remove s3.endpoint, or \(advice)"
                : "this node does not lend its credentials; start it with --lend-s3-credentials, or \(advice)"
        )
    }

    private static func login(_ parameters: S3Parameters) throws(ConnectorError) -> Login {
        if try parameters.flag("anonymous") == true { return .anonymous }
        let keys = try AccessKeys(
            id: parameters["access-key-id"],
            secret: parameters["secret-access-key"],
            token: parameters["session-token"],
            source: "s3.access-key-id and s3.secret-access-key"
        )
        return keys.map { .keys($0) } ?? .chain
    }

    private static func endpoint(_ text: String?) throws(ConnectorError) -> OutboundURL? {
        guard let text else { return nil }
        guard let url = try? OutboundURL(text), url.credentials == nil, !url.target.contains("?") else {
            throw .permanent(
                "the S3 endpoint must have the form https://HOST or http://HOST:PORT, without a login or a query"
            )
        }
        return url
    }

    static func isRegion(_ text: String) -> Bool { Self.isName(text, punctuation: "-_") }
    static func isBucket(_ text: String) -> Bool { Self.isName(text, punctuation: "-_.") && text.first != "." }

    private static func isName(_ text: String, punctuation: String) -> Bool {
        (1...255).contains(text.count)
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber) || punctuation.contains($0) }
    }

    /// Other labels below amazonaws.com, such as `s3` or `s3-us-west-2`, lead to hosts that customers control.
    private static func isRegionOfAWS(_ text: String) -> Bool {
        let words = text.split(separator: "-")
        return Self.isRegion(text) && words.count >= 3 && words.dropLast().joined().allSatisfy(\.isLetter)
            && text.last?.isNumber == true
    }

    private static func host(ofService service: String, region: String) -> String {
        "\(service).\(region).amazonaws.com\(region.hasPrefix("cn-") ? ".cn" : "")"
    }

    /// Whether the endpoint belongs to AWS, so that the default addresses of its credential services apply.
    var isOnAWS: Bool {
        guard let host = self.endpoint?.origin.host.identity else { return true }
        return [".amazonaws.com", ".amazonaws.com.cn"].contains(where: host.hasSuffix)
    }

    /// Returns the configured URL of another service, or its default if the buckets are at AWS.
    func url(ofService service: String, region: String) -> String? {
        let standard = "https://" + Self.host(ofService: service, region: region)
        return self.environment.endpoint(of: service) ?? (self.isOnAWS && Self.isRegionOfAWS(region) ? standard : nil)
    }

    /// Returns the URL of a bucket, without a final slash.
    func url(ofBucket bucket: String, region: String) -> String {
        let scheme = self.endpoint?.origin.isSecure == false ? "http" : "https"
        let path = self.endpoint?.target.split(separator: "/").map { "/\($0)" }.joined() ?? ""
        let base = (self.endpoint?.origin.authority ?? Self.host(ofService: "s3", region: region)) + path
        // A wildcard certificate covers only one label.
        let isLabel = bucket.count < 64 && bucket.allSatisfy { $0.isLowercase || $0.isNumber || $0 == "-" }
        return self.isPathStyle || !isLabel ? "\(scheme)://\(base)/\(bucket)" : "\(scheme)://\(bucket).\(base)"
    }

    /// Refuses to sign a request with a node's credentials, unless it goes to a catalog that the operator has chosen.
    func checkSigning(for origin: Origin, service: String, region: String) throws(ConnectorError) {
        guard Self.isRegion(service), Self.isRegion(region) else {
            throw .permanent("the signing name or region is invalid")
        }
        guard case .chain = self.login, self.isRestricted else { return }
        let catalogs = ["s3tables", "glue"]
        for name in catalogs where service == "s3" || catalogs.contains(service) {
            if try Self.endpoint(self.url(ofService: name, region: region))?.origin == origin { return }
        }
        throw .permanent(
            "this node lends its credentials only for its own endpoints; set AWS_ENDPOINT_URL_S3TABLES=\(origin) on the "
                + "node, or pass -D s3.access-key-id and -D s3.secret-access-key@FILE"
        )
    }
}
