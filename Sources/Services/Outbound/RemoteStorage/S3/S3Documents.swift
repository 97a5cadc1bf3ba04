internal import Calendars
internal import ConnectorKit
internal import HTTPCore
package import ObjectStorage

extension ObjectPage {
    /// Reads the response of ListObjectsV2, or returns nil if it is invalid.
    package init?(_ document: XMLElement, prefix: String) {
        guard document.name == "ListBucketResult" else { return nil }
        self.init()
        let isEncoded = document["EncodingType"] == "url"
        for entry in document.children where entry.name == "Contents" || entry.name == "CommonPrefixes" {
            guard var key = entry["Key"] ?? entry["Prefix"] else { return nil }
            if isEncoded {
                let bytes = key.utf8.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
                key = String(decoding: URLEncoding.decode(bytes[...]), as: UTF8.self)
            }
            // A caller may delete what is listed, so a server's mistake must not reach beyond the prefix.
            guard key.utf8.starts(with: prefix.utf8) else { continue }
            guard entry.name == "Contents" else {
                self.folders.append(key)
                continue
            }
            guard let size = entry["Size"].flatMap({ Int64($0) }), (0...ObjectVersion.bytesLimit).contains(size) else {
                return nil
            }
            let (tag, time) = (
                ObjectVersion.tag(entry["ETag"] ?? ""), entry["LastModified"].flatMap(ISOTime.milliseconds)
            )
            self.objects.append(
                ObjectVersion(key: key, byteCount: size, tag: tag, modifiedMillisecondsSince1970: time ?? 0)
            )
        }
        guard document["IsTruncated"] == "true" else { return }
        guard let next = document["NextContinuationToken"] else { return nil }
        self.next = next
    }
}

/// The times of RFC 3339.
package enum ISOTime {
    /// Returns the milliseconds since 1970 of a time such as `2024-03-05T10:00:00.000Z`, without its fraction.
    package static func milliseconds(_ text: String) -> Int64? {
        func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }
        func numbers(_ bytes: ArraySlice<UInt8>) -> [Int64] {
            bytes.split { !isDigit($0) }.filter { $0.count <= 4 }.map { $0.reduce(0) { 10 * $0 + Int64($1 & 15) } }
        }
        let bytes = Array(text.utf8)
        let (parts, zone) = (
            numbers(bytes.prefix(19)), bytes.dropFirst(19).drop { $0 == UInt8(ascii: ".") || isDigit($0) }
        )
        guard parts.count == 6 else { return nil }
        let (date, offset) = (CivilDate(year: parts[0], month: parts[1], day: parts[2]), numbers(zone))
        guard date.isValid else { return nil }
        var minutes: Int64 = date.days * 1_440 + parts[3] * 60 + parts[4]
        if offset.count == 2 { minutes += (zone.first == UInt8(ascii: "-") ? 1 : -1) * (offset[0] * 60 + offset[1]) }
        return (minutes * 60 + parts[5]) * 1_000
    }
}

/// An error response of S3 or STS.
struct ServiceFailure {
    /// The length at which a server's message is truncated.
    private static let messageLimit = 300

    /// The difference between the clocks at which S3 refuses a signature.
    private static let skewMillisecondsLimit: Int64 = 15 * 60_000
    private static let transientCodes: Set<String> = [
        "InternalError", "SlowDown", "ServiceUnavailable", "RequestTimeout", "Throttling", "ThrottlingException",
        "RequestLimitExceeded", "ConditionalRequestConflict", "OperationAborted", "IDPCommunicationError",
    ]
    static let regionCodes = [
        "AuthorizationHeaderMalformed", "PermanentRedirect", "IllegalLocationConstraintException", "InvalidRegion",
    ]

    let response: OutboundResponse
    let code: String
    let message: String

    /// The region of the bucket, if the server names it.
    let region: String?

    /// Reads a response, and masks the secrets that its message repeats.
    init(_ response: OutboundResponse, secrets: [String?]) {
        let error = XMLElement(parsing: response.body)?.descendant("Error")
        var message = error?["Message"] ?? ""
        for case let secret? in secrets where !secret.isEmpty { message.replace(secret, with: "********") }
        self.response = response
        self.code = String((error?["Code"] ?? "").filter { $0.isLetter || $0.isNumber }.prefix(64))
        let printable = message.unicodeScalars.filter { $0.properties.generalCategory != .control }
        self.message = String(String(printable).prefix(Self.messageLimit))
        self.region = (response.headers[name: "x-amz-bucket-region"] ?? error?["Region"]).flatMap {
            S3Settings.isRegion($0) ? $0 : nil
        }
    }

    var isTransient: Bool { self.response.isTransientFailure || Self.transientCodes.contains(self.code) }
    var isExpiry: Bool { ["ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"].contains(self.code) }

    var summary: String {
        "\(self.response.origin) returned \(self.response.status)" + (self.code.isEmpty ? "" : " \(self.code)")
            + (self.message.isEmpty ? "" : ": \(self.message)")
    }

    /// Returns the error that names the cause; `source` describes the origin of the credentials.
    func error(bucket: String, region: String, source: String, millisecondsSince1970 now: Int64) -> ConnectorError {
        let (status, detail) = (self.response.status, "(\(self.summary))")
        let skew = self.response.headers[name: "date"].flatMap(OutboundResponse.time).map { now - $0 } ?? 0
        if status == 429 || self.code == "SlowDown" { return .transient("the server is throttling requests \(detail)") }
        if self.isTransient { return .transient(self.summary) }
        if self.code == "RequestTimeTooSkewed" || status == 403 && abs(skew) > Self.skewMillisecondsLimit {
            let amount =
                abs(skew) < 60_000
                ? "differs from" : "is \((abs(skew) + 30_000) / 60_000) min \(skew > 0 ? "ahead of" : "behind")"
            return .brief("the clock of this machine \(amount) the server's; synchronise the clock \(detail)")
        }
        if self.isExpiry { return .brief("the credentials from \(source) have expired \(detail)") }
        switch self.code {
        case "InvalidAccessKeyId": return .permanent("the access key from \(source) is unknown to the server \(detail)")
        case "SignatureDoesNotMatch": return .permanent("the secret key from \(source) is wrong \(detail)")
        case "InvalidToken": return .permanent("the session token from \(source) is wrong \(detail)")
        case "NoSuchBucket": return .permanent("the bucket '\(bucket)' does not exist at \(self.response.origin)")
        case "NoSuchUpload":
            return ObjectFailure.missing.error(
                "the upload no longer exists; a lifecycle rule of the bucket or another run may have aborted it"
            )
        case _ where Self.regionCodes.contains(self.code):
            return .permanent("the region \(region) is wrong; set -D s3.region \(detail)")
        case "BadDigest", "IncompleteBody", "XAmzContentSHA256Mismatch": return .brief(self.summary)
        case "InvalidObjectState": return .permanent("the object is archived; restore it first \(detail)")
        default: break
        }
        switch status {
        case 200..<300: return .brief(self.summary)
        case 300..<400: return .permanent("the server redirects elsewhere; check s3.endpoint and s3.region \(detail)")
        case 401, 403:
            return ObjectFailure.denied.error("access is denied with the credentials from \(source) \(detail)")
        case 404 where self.code == "NoSuchKey": return ObjectFailure.missing.error("the object does not exist")
        case 412: return ObjectFailure.conflict.error(WriteCondition.conflictReason)
        case 501: return ObjectFailure.unsupported.error("the server does not support the request \(detail)")
        default:
            return .permanent(self.summary + (self.code.isEmpty ? "; check that this endpoint is an S3 server" : ""))
        }
    }
}
