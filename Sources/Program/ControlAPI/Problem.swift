import APIClient
import ClusterService
import HTTPTypes
import Hummingbird
import NIOCore

/// An error response in the form of a problem document (RFC 9457).
struct Problem: Error {
    let status: HTTPResponse.Status

    /// A message that states what failed, why, and what to do.
    let detail: String
    let headers: HTTPFields

    init(_ status: HTTPResponse.Status, _ detail: String, headers: HTTPFields = [:]) {
        self.status = status
        self.detail = detail
        self.headers = headers
    }

    init(_ error: ClusterError) {
        let status: HTTPResponse.Status =
            switch error {
            case .unavailable, .node: .serviceUnavailable
            case .unknownOutcome: .gatewayTimeout
            case .overloaded: .tooManyRequests
            case .noSuchGroup: .notFound
            case .refused: .badRequest
            }
        self.init(status, "\(error)")
    }

    /// Throws if a string contains a NUL character, which JSON allows but paths do not.
    static func checkIsPath(_ text: String) throws(Problem) {
        guard text.utf8.contains(0) else { return }
        let shown = text.split(separator: "\0", omittingEmptySubsequences: false).joined(separator: #"\u0000"#)
        throw Problem(.badRequest, "cannot use '\(shown)' as a path: it contains a NUL character; remove it")
    }

    static let type = "application/problem+json"

    /// The encoded response body.
    var document: ByteBuffer {
        get throws {
            try .json(ProblemDocument(title: self.status.reasonPhrase, status: self.status.code, detail: self.detail))
        }
    }

    var response: Response {
        get throws {
            let headers: HTTPFields = [.contentType: Self.type]
            var response = Response(status: self.status, headers: headers, body: .init(byteBuffer: try self.document))
            for header in self.headers { response.headers.append(header) }
            return response
        }
    }
}

/// Middleware that converts every error, including those of the HTTP library, to a problem document.
struct ProblemMiddleware<Context: RequestContext>: RouterMiddleware {
    func handle(
        _ request: Request,
        context: Context,
        next: @concurrent (Request, Context) async throws -> Response
    ) async throws -> Response {
        do {
            return try await next(request, context)
        } catch let problem as Problem {
            var response = try problem.response
            // Redirect to the same path and query on the other node.
            if problem.status == .temporaryRedirect, let node = problem.headers[.location] {
                response.headers[.location] = node + request.uri.string
            }
            return response
        } catch let error as ClusterError {
            return try Problem(error).response
        } catch is NIOTooManyBytesError {
            return try Problem(
                .contentTooLarge,
                "cannot \(request.method) \(request.uri.path): the request body is too large"
            )
            .response
        } catch let error as HTTPError {
            let detail = error.body ?? "cannot \(request.method) \(request.uri.path): \(error.status.reasonPhrase)"
            return try Problem(error.status, detail).response
        }
    }
}

extension Request {
    /// Reads the whole body.
    ///
    /// - Throws: An error if the body is larger than `limit` bytes.
    func wholeBody(upTo limit: Int) async throws -> [UInt8] {
        guard let body = try await self.body(upTo: limit) else {
            throw Problem(
                .contentTooLarge,
                "cannot \(self.method) \(self.uri.path): the body exceeds the limit of \(limit) bytes"
            )
        }
        return body
    }

    /// Returns the body, or nil as soon as its announced or received length exceeds the limit.
    func body(upTo limit: Int) async throws -> [UInt8]? {
        if let length = self.headers[.contentLength], Int(length) ?? .max > limit { return nil }
        do {
            return Array(try await self.body.collect(upTo: limit).readableBytesView)
        } catch is NIOTooManyBytesError {
            return nil
        }
    }
}
