internal import CDigests
internal import CoreTypes
internal import HTTPCore

extension [UInt8] {
    var sha256: [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        _ = unsafe weir_sha256(self, self.count, &digest)
        return digest
    }

    var md5: [UInt8] {
        var digest = [UInt8](repeating: 0, count: 16)
        _ = unsafe weir_md5(self, self.count, &digest)
        return digest
    }

    var hexadecimal: String {
        var text = [UInt8](repeating: 0, count: 2 * self.count)
        for index in text.indices {
            let digit = index % 2 == 0 ? self[index / 2] >> 4 : self[index / 2] & 15
            text[index] = digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "a") + digit - 10
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// Returns the HMAC-SHA256 of a text under this key (RFC 2104).
    fileprivate func authenticating(_ text: String) -> [UInt8] {
        var key = self.count > 64 ? self.sha256 : self
        key += [UInt8](repeating: 0, count: 64 - key.count)
        let (inner, outer): ([UInt8], [UInt8]) = (key.map { $0 ^ 0x36 }, key.map { $0 ^ 0x5C })
        return (outer + (inner + [UInt8](text.utf8)).sha256).sha256
    }
}

extension URLEncoding {
    /// Percent-encodes everything but the unreserved characters and the slashes.
    static func encodePath(_ path: some Collection<UInt8>) -> String {
        path.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map { self.encodeField($0) }.joined(
            separator: "/"
        )
    }

    static func encodeQuery(_ fields: [String: String]) -> String {
        fields.sorted { $0.key < $1.key }.map { "\($0.key)=\(self.encodeField($0.value.utf8))" }.joined(separator: "&")
    }
}

extension OutboundRequest {
    static let sessionTokenHeader = "x-amz-security-token"

    /// Adds the headers of AWS Signature Version 4, which covers all other headers.
    mutating func sign(
        with keys: AccessKeys,
        region: String,
        service: String,
        bodyDigest: String? = nil,
        millisecondsSince1970 now: Int64
    ) {
        let time = Timestamp.text(now - now % 1_000).filter { $0 != "-" && $0 != ":" }
        let digest = bodyDigest ?? (self.body ?? []).sha256.hexadecimal
        // A redirect would disclose the request to another server, or invalidate the signature.
        self.redirectLimit = 0
        self.headers.removeAll { $0.name == "authorization" }
        self.headers += [
            OutboundHeader(unchecked: "x-amz-content-sha256", digest), OutboundHeader(unchecked: "x-amz-date", time),
        ]
        if let token = keys.token { self.headers.append(OutboundHeader(unchecked: Self.sessionTokenHeader, token)) }
        let signed = (self.headers + [OutboundHeader(unchecked: "host", self.url.origin.authority)]).sorted {
            $0.name < $1.name
        }
        let names = signed.map(\.name).joined(separator: ";")
        let lines = signed.map { "\($0.name):\($0.value.split(separator: " ").joined(separator: " "))\n" }.joined()
        let canonical =
            "\(self.method)\n\(self.canonicalTarget(isForS3: service == "s3"))\n\(lines)\n\(names)\n\(digest)"
        let scope = [String(time.prefix(8)), region, service, "aws4_request"]
        let path = scope.joined(separator: "/")
        let text = "AWS4-HMAC-SHA256\n\(time)\n\(path)\n\([UInt8](canonical.utf8).sha256.hexadecimal)"
        let signature = (scope + [text]).reduce([UInt8]("AWS4\(keys.secret)".utf8)) { $0.authenticating($1) }
        let value =
            "AWS4-HMAC-SHA256 Credential=\(keys.id)/\(path), SignedHeaders=\(names), Signature=\(signature.hexadecimal)"
        self.headers.append(OutboundHeader(unchecked: "authorization", value))
    }

    /// Returns the path and the sorted query; every service but S3 encodes the path twice.
    private func canonicalTarget(isForS3: Bool) -> String {
        let target = ArraySlice(self.url.target.utf8)
        let path = target.prefix { $0 != UInt8(ascii: "?") }
        let fields = target.dropFirst(path.count + 1).split(separator: UInt8(ascii: "&")).map { field -> [String] in
            let name = field.prefix { $0 != UInt8(ascii: "=") }
            return [name, field.dropFirst(name.count + 1)].map { URLEncoding.encodeField(URLEncoding.decode($0)) }
        }
        let query = fields.sorted { $0.lexicographicallyPrecedes($1) }.map { $0.joined(separator: "=") }.joined(
            separator: "&"
        )
        return "\(isForS3 ? String(decoding: path, as: UTF8.self) : URLEncoding.encodePath(path))\n\(query)"
    }
}
