/// An outbound HTTP request, together with its timeout, size and redirect limits.
package struct OutboundRequest: Hashable, Sendable {
    package private(set) var method: String
    package var url: OutboundURL
    package var headers: [OutboundHeader] = []
    package var body: [UInt8]?

    /// The W3C trace context, which is sent unless `headers` already contains `traceparent`.
    package var traceparent: String?

    /// The timeout of the whole call, including the wait for a connection and all redirects.
    package var timeoutMilliseconds: Int64 = 30_000
    package var responseBytesLimit = 16 << 20

    /// The time without any progress of the connection after which the call times out, or nil if there is none.
    package var stallMilliseconds: Int64?

    /// Whether the status alone decides the call, so that a body that is too large, slow or incomplete is truncated.
    package var truncatesResponse = false

    /// The maximum number of redirects to follow.
    ///
    /// If it is 0, a redirect is returned as the response.
    package var redirectLimit = 5

    /// Whether to return a redirect response, instead of following it, if following it would change the method to
    /// `GET`.
    package var preservesMethod = false

    /// Whether the response body is decoded according to its content type before it is returned to the program.
    package var decodesResponse = true

    package static let bodyBytesLimit = 64 << 20
    package static let headerBytesLimit = 64 << 10

    /// The headers that are forwarded on a cross-origin redirect.
    ///
    /// Any other header, such as `x-api-key`, may contain a credential.
    private static let crossOriginHeaders: Set<String> = [
        "accept", "accept-language", "content-type", "range", "traceparent", "user-agent",
    ]

    package init(method: String, url: OutboundURL) {
        self.method = method.uppercased()
        self.url = url
    }

    /// Validates the method and the sizes of the URL, headers and body.
    package func validate() throws(InvalidRequest) {
        guard OutboundHeader.isToken(self.method), self.method != "CONNECT" else {
            throw InvalidRequest("the method must be a word such as GET, POST, PUT, PATCH or DELETE")
        }
        guard self.url.target.utf8.count <= OutboundURL.bytesLimit else {
            throw InvalidRequest("the URL is longer than \(OutboundURL.bytesLimit) bytes")
        }
        guard self.headers.reduce(0, { $0 + $1.name.utf8.count + $1.value.utf8.count }) <= Self.headerBytesLimit else {
            throw InvalidRequest("the headers are larger than \(Self.headerBytesLimit >> 10) KiB")
        }
        guard self.body?.count ?? 0 <= Self.bodyBytesLimit else {
            throw InvalidRequest("the body is larger than \(Self.bodyBytesLimit >> 20) MiB")
        }
        if let traceparent { _ = try OutboundHeader("traceparent", traceparent) }
    }

    /// Whether sending the request twice has the same effect as sending it once (RFC 9110, section 9.2.2).
    package var isIdempotent: Bool { ["GET", "HEAD", "OPTIONS", "PUT", "DELETE"].contains(self.method) }

    /// The headers to send: the caller's headers plus the client's defaults.
    package var sentHeaders: [OutboundHeader] {
        let hasContent = self.body != nil || ["POST", "PUT", "PATCH"].contains(self.method)
        let defaults: [(String, String?)] = [
            ("host", self.url.origin.authority),
            ("user-agent", "weir"),
            ("accept", "*/*"),
            ("accept-encoding", "identity"),
            ("authorization", self.url.basicAuthorization),
            ("traceparent", self.traceparent),
            ("content-length", hasContent ? String(self.body?.count ?? 0) : nil),
        ]
        let added = defaults.compactMap { name, value in
            self.headers[name: name] == nil ? value.map { OutboundHeader(unchecked: name, $0) } : nil
        }
        return added + self.headers
    }

    /// Returns the next request if the response is a redirect to follow, or nil if the response is final.
    ///
    /// `count` is the number of redirects that the call has already followed.
    package func redirected(
        by response: OutboundResponse,
        after count: Int
    ) throws(OutboundError.Reason) -> OutboundRequest? {
        guard self.redirectLimit > 0, [301, 302, 303, 307, 308].contains(response.status),
            let location = response.headers[name: "location"]
        else { return nil }
        var next = self
        let isRead = self.method == "GET" || self.method == "HEAD"
        if response.status == 303 ? !isRead : response.status < 303 && self.method == "POST" {
            if self.preservesMethod { return nil }
            next.method = "GET"
            next.body = nil
            next.headers.removeAll { $0.name.hasPrefix("content-") }
        }
        guard count < self.redirectLimit else { throw .tooManyRedirects(self.redirectLimit) }
        do { next.url = try self.url.resolving(location) } catch { throw .invalidRedirect(error.description) }
        guard next.url.origin.isSecure || !self.url.origin.isSecure else {
            throw .invalidRedirect("it would downgrade from HTTPS to HTTP")
        }
        if next.url.origin != self.url.origin { next.headers.removeAll { !Self.crossOriginHeaders.contains($0.name) } }
        return next
    }
}
