internal import ConnectorKit
internal import Environment
internal import HTTPCalls
internal import HTTPCore
internal import ObjectStorage
internal import Platform
internal import RecordCodecs
internal import WireFormat

/// One search for the credentials of this process, which blocks its thread.
///
/// A source that is configured but fails is an error, because the next one could belong to another identity.
struct CredentialChain: Sendable {
    static let variablesSource = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"

    /// The maximum number of roles that are assumed in sequence, beyond which a profile is refused.
    private static let roleLimit = 8
    private static let serviceMilliseconds: Int64 = 10_000

    /// The timeout of the first request to the metadata service, which exists only on EC2.
    private static let discoveryMilliseconds: Int64 = 2_000
    private static let commandSeconds = 60
    private static let directClient = OutboundClient(.init(policy: .unrestricted))
    private static let proxiedClient = OutboundClient(.fromEnvironment(.unrestricted))

    let settings: S3Settings
    let isRenewal: Bool

    private func variable(_ name: String) -> String? { self.settings.environment.variable(name) }

    func keys() throws(ConnectorError) -> AccessKeys {
        let environment = self.settings.environment
        if environment.chosenProfile == nil, let keys = try self.variableKeys() { return keys }
        let profiles = environment.profiles
        if let name = environment.namedProfile ?? profiles.sections["default"].map({ _ in "default" }),
            let keys = try self.keys(ofProfile: name, in: profiles, depth: 0)
        {
            return keys
        }
        if let file = self.variable("AWS_WEB_IDENTITY_TOKEN_FILE") {
            guard let role = self.variable("AWS_ROLE_ARN") else {
                throw .permanent("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN")
            }
            var profile = ["web_identity_token_file": file]
            profile["role_session_name"] = self.variable("AWS_ROLE_SESSION_NAME")
            return try self.assume(role, profile, with: nil)
        }
        if let keys = try self.containerKeys() { return keys }
        if let keys = try self.instanceKeys() { return keys }
        throw .permanent(
            "no credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or pass "
                + "-D s3.anonymous=true for a public bucket"
        )
    }

    private func variableKeys() throws(ConnectorError) -> AccessKeys? {
        try AccessKeys(
            id: self.variable("AWS_ACCESS_KEY_ID"),
            secret: self.variable("AWS_SECRET_ACCESS_KEY"),
            token: self.variable("AWS_SESSION_TOKEN"),
            source: Self.variablesSource
        )
    }

    // MARK: Profiles

    private func keys(ofProfile name: String, in profiles: Profiles, depth: Int) throws(ConnectorError) -> AccessKeys? {
        let source = "the profile '\(name)'"
        guard let profile = profiles.sections[name] else {
            throw .permanent("\(source) does not exist, or its file cannot be read")
        }
        guard depth < Self.roleLimit else { throw .permanent("the source_profile of \(source) forms a cycle") }
        let own = try AccessKeys(
            id: profile["aws_access_key_id"],
            secret: profile["aws_secret_access_key"],
            token: profile["aws_session_token"],
            source: source
        )
        if let own, depth > 0 || profile["role_arn"] == nil { return own }
        if let command = profile["credential_process"], profile["role_arn"] == nil {
            return try Self.keys(ofCommand: command, source: "the credential_process of \(source)")
        }
        guard ["sso_session", "sso_start_url", "mfa_serial", "login_session"].allSatisfy({ profile[$0] == nil }) else {
            throw .permanent(
                "\(source) needs an interactive login; use another profile with "
                    + "credential_process = aws configure export-credentials --profile \(name)"
            )
        }
        guard let role = profile["role_arn"] else { return nil }
        guard profile["web_identity_token_file"] == nil else { return try self.assume(role, profile, with: nil) }
        let base: AccessKeys?
        switch (profile["source_profile"], profile["credential_source"]) {
        case (let other?, _): base = try self.keys(ofProfile: other, in: profiles, depth: depth + 1)
        case (nil, "Environment"): base = try self.variableKeys()
        case (nil, "EcsContainer"): base = try self.containerKeys()
        case (nil, "Ec2InstanceMetadata"): base = try self.instanceKeys()
        default: base = nil
        }
        guard let base else {
            throw .permanent("\(source) has no source_profile or credential_source with credentials")
        }
        return try self.assume(role, profile, with: base)
    }

    private static func keys(ofCommand command: String, source: String) throws(ConnectorError) -> AccessKeys {
        // Only standard error can be read, so the shell sends the output there. Messages could contain secrets.
        let arguments = [
            "-c", "exec timeout -s KILL \(self.commandSeconds) /bin/sh -c \"$0\" >&2 2>/dev/null </dev/null", command,
        ]
        guard let child = try? ChildProcess("/bin/sh", arguments: arguments, variable: "AWS_PAGER=", readsErrors: true)
        else {
            throw .brief("\(source) cannot be started")
        }
        var output: [UInt8] = []
        while output.count < AWSEnvironment.bytesLimit, let bytes = child.readErrors() { output += bytes }
        child.end()
        _ = child.wait()
        return try self.keys(json: output, source: source)
    }

    // MARK: Services

    /// Obtains the credentials of a role from STS, with other credentials or else with a web identity token.
    private func assume(
        _ role: String,
        _ profile: [String: String],
        with base: AccessKeys?
    ) throws(ConnectorError) -> AccessKeys {
        let (source, region) = ("the role \(role)", self.settings.environment.region ?? self.settings.region)
        var fields = [
            "Version": "2011-06-15", "RoleArn": role, "RoleSessionName": profile["role_session_name"] ?? "weir",
        ]
        fields["Action"] = base == nil ? "AssumeRoleWithWebIdentity" : "AssumeRole"
        (fields["ExternalId"], fields["DurationSeconds"]) = (profile["external_id"], profile["duration_seconds"])
        if let file = profile["web_identity_token_file"] { fields["WebIdentityToken"] = try Self.token(inFile: file) }
        guard let url = self.settings.url(ofService: "sts", region: region) else {
            throw .permanent(
                "\(source) cannot be assumed, because the S3 endpoint is not at AWS; set AWS_ENDPOINT_URL_STS"
            )
        }
        let (body, now) = (Array(URLEncoding.encodeQuery(fields).utf8), SystemWallClock().millisecondsSince1970)
        var request = try OutboundRequest(
            "POST",
            url,
            headers: ["content-type": "application/x-www-form-urlencoded"],
            body: body
        )
        if let base { request.sign(with: base, region: region, service: "sts", millisecondsSince1970: now) }
        let reply = try self.call(
            request,
            source: source,
            client: Self.proxiedClient,
            secrets: [fields["WebIdentityToken"], base?.token]
        )
        let document = XMLElement(parsing: reply)?.descendant("Credentials")
        return try Self.keys(source: source) { document?[$0] }
    }

    /// Returns the URL of the credentials of a container, which must be local unless it uses TLS.
    func containerURL() throws(ConnectorError) -> String? {
        let relative = self.variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").map { "http://169.254.170.2" + $0 }
        guard let url = relative ?? self.variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") else { return nil }
        let origin = try OutboundRequest("GET", url).url.origin
        guard
            origin.isSecure || IPAddress(origin.host.identity)?.scope == .loopback
                || ["localhost", "169.254.170.2", "169.254.170.23", "fd00:ec2::23"].contains(origin.host.identity)
        else {
            throw .permanent(
                "AWS_CONTAINER_CREDENTIALS_FULL_URI must use https, or name a loopback address or the agent of ECS or EKS"
            )
        }
        return url
    }

    private func containerKeys() throws(ConnectorError) -> AccessKeys? {
        guard let url = try self.containerURL() else { return nil }
        var (token, source) = (self.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"), "the container's agent")
        if let file = self.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") { token = try Self.token(inFile: file) }
        let request = try OutboundRequest("GET", url, headers: token.map { ["authorization": $0] } ?? [:])
        return try Self.keys(json: self.call(request, source: source, secrets: [token]), source: source)
    }

    /// The URL of the instance metadata service, whose default address is used only for a bucket at AWS.
    var metadataURL: String? {
        guard self.variable("AWS_EC2_METADATA_DISABLED")?.lowercased() != "true" else { return nil }
        if let url = self.variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
            return url.hasSuffix("/") ? String(url.dropLast()) : url
        }
        let isVersion6 = self.variable("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE")?.lowercased() == "ipv6"
        return !self.settings.isOnAWS ? nil : isVersion6 ? "http://[fd00:ec2::254]" : "http://169.254.169.254"
    }

    private func instanceKeys() throws(ConnectorError) -> AccessKeys? {
        guard let base = self.metadataURL else { return nil }
        let (source, roles) = ("the instance metadata service", base + "/latest/meta-data/iam/security-credentials/")
        var login = try OutboundRequest(
            "PUT",
            base + "/latest/api/token",
            headers: ["x-aws-ec2-metadata-token-ttl-seconds": "300"]
        )
        let isDiscovery = !self.isRenewal && self.variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") == nil
        if isDiscovery { login.stallMilliseconds = Self.discoveryMilliseconds }
        let token: String
        do { token = String(decoding: try self.call(login, source: source), as: UTF8.self).trimmed } catch {
            guard isDiscovery, error.retry == .never else { throw error }
            return nil
        }
        let headers = ["x-aws-ec2-metadata-token": token]
        let role = try self.call(OutboundRequest("GET", roles, headers: headers), source: source).prefix {
            $0 > UInt8(ascii: " ")
        }
        let request = try OutboundRequest("GET", roles + String(decoding: role, as: UTF8.self), headers: headers)
        return try Self.keys(json: self.call(request, source: source), source: source)
    }

    /// Returns the body of a successful response; the request that needs the credentials retries a failure.
    private func call(
        _ request: OutboundRequest,
        source: String,
        client: OutboundClient = Self.directClient,
        secrets: [String?] = []
    ) throws(ConnectorError) -> [UInt8] {
        var request = request
        (request.redirectLimit, request.timeoutMilliseconds) = (0, Self.serviceMilliseconds)
        request.responseBytesLimit = AWSEnvironment.bytesLimit
        let (result, prefix) = (Pending<OutboundResponse>(), "cannot obtain credentials from \(source)")
        client.send(request) { result.finish($0.mapError { .brief("\(prefix): \(ConnectorError($0))") }) }
        let response = try result.wait()
        guard !response.isSuccess else { return response.body }
        let failure = ServiceFailure(response, secrets: secrets)
        throw (failure.isTransient ? ConnectorError.transient(failure.summary) : .permanent(failure.summary)).prefixed(
            prefix
        )
    }

    /// Reads a token anew, because Kubernetes rotates it.
    private static func token(inFile path: String) throws(ConnectorError) -> String {
        guard let text = AWSEnvironment.text(ofFile: path) else {
            throw .permanent("the token file '\(path)' cannot be read")
        }
        return text.trimmed
    }

    private static func keys(json: [UInt8], source: String) throws(ConnectorError) -> AccessKeys {
        let document = try? JSONValue(parsing: json)
        return try self.keys(source: source) { document?[member: $0]?.stringValue }
    }

    private static func keys(source: String, field: (String) -> String?) throws(ConnectorError) -> AccessKeys {
        let token = field("SessionToken") ?? field("Token")
        guard
            var keys = try AccessKeys(
                id: field("AccessKeyId"),
                secret: field("SecretAccessKey"),
                token: token,
                source: source
            )
        else { throw .permanent("\(source) returned no credentials") }
        keys.expiry = field("Expiration").flatMap(ISOTime.milliseconds)
        return keys
    }
}
