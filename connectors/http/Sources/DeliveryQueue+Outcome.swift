internal import HTTPCore

extension DeliveryQueue.Outcome {
    private static let excerptLength = 200

    /// The minimum length of a request value that is redacted from error messages.
    ///
    /// Shorter values would match ordinary words.
    private static let secretLengthMinimum = 4

    /// Classifies the result of a request.
    init(_ result: Result<OutboundResponse, OutboundError>, of request: OutboundRequest, millisecondsSince1970: Int64) {
        switch result {
        case .failure(let error):
            self = error.isTransient ? .transient("\(error)", retryAfterMilliseconds: nil) : .permanent("\(error)")
        case .success(let response) where response.isSuccess: self = .accepted
        case .success(let response):
            let text = "\(response.origin) responded with status \(response.status)"
            switch response.status {
            case 408, 425, 429, 500, 502...504, 506...599:
                let delay = response.retryAfterMilliseconds(millisecondsSince1970: millisecondsSince1970)
                self = .transient(text, retryAfterMilliseconds: delay)
            // The bodies of these responses often quote the credentials or the URL.
            case 300...399:
                self = .permanent(
                    "\(text); only 307 and 308 redirects preserve the request body, so specify the final URL"
                )
            case 401, 403, 407: self = .permanent("\(text); check the credentials in :headers or in the URL")
            case 404, 405, 410: self = .permanent("\(text); check the URL and :method")
            case 413: self = .permanent("\(text); lower :batch-bytes or :batch-records")
            default:
                let excerpt = Self.excerpt(of: response.body, masking: request)
                self = .permanent("\(text)\(excerpt); check the records, :format and :framing")
            }
        }
    }

    /// Returns a single-line excerpt of a response body, with the request's header values and URL components redacted.
    private static func excerpt(of body: [UInt8], masking request: OutboundRequest) -> String {
        let sent = request.sentHeaders.filter { $0.name == "authorization" || request.headers.contains($0) }
        var secrets = sent.flatMap { $0.value.split { " ;,".contains($0) } }.map { Array($0.utf8) }
        secrets += request.url.target.split { "/?&=".contains($0) }
            .flatMap { [Array($0.utf8), URLEncoding.decode(ArraySlice($0.utf8))] }
        secrets += (request.url.credentials ?? []).split(separator: UInt8(ascii: ":")).map { Array($0) }
        secrets = secrets.filter { $0.count >= self.secretLengthMinimum }.sorted { $0.count > $1.count }
        var shown: [UInt8] = []
        var rest = body[...]
        while let byte = rest.first, shown.count < self.excerptLength {
            let secret = secrets.first { rest.starts(with: $0) }
            shown += secret == nil ? [byte < 0x20 || byte == 0x7F ? UInt8(ascii: " ") : byte] : Array("****".utf8)
            rest = rest.dropFirst(secret?.count ?? 1)
        }
        return shown.isEmpty ? "" : " (\(String(decoding: shown, as: UTF8.self))\(rest.isEmpty ? "" : "…"))"
    }
}
