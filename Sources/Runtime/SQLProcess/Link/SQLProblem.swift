internal import Columns
internal import QueryExecution
internal import WireFormat

/// The failure of a ``SQLCall``, which becomes a problem document (RFC 9457).
struct SQLProblem: Error {
    private let error: QueryError
    private let sqlState: String

    /// The characters of the SQL text that caused the error, counted from 0.
    var characters: Range<Int>?

    init(_ error: QueryError, sqlState: String? = nil) {
        (self.error, self.sqlState) = (error, sqlState ?? error.sqlState)
    }

    static func invalid(_ message: String) -> SQLProblem {
        SQLProblem(QueryError("invalid-request", message), sqlState: "08P01")
    }

    private var status: (code: Int, title: String) {
        switch self.sqlState {
        case "42501": (403, "Forbidden")
        case "08003": (404, "Not Found")
        case "55000", "55006": (409, "Conflict")
        case "53000", "53300": (429, "Too Many Requests")
        case "08006", "53100", "53200", "57P03": (503, "Service Unavailable")
        case "08007": (504, "Gateway Timeout")
        default:
            [.transient, .childLost].contains(self.error.cause) ? (503, "Service Unavailable") : (400, "Bad Request")
        }
    }

    var response: (fields: SQLReply, body: [UInt8]) {
        let document = JSONValue([
            "title": .string(self.status.title), "status": .count(self.status.code),
            "detail": .string(self.error.message), "hint": self.error.help.isEmpty ? nil : .string(self.error.help),
            "sqlstate": .string(self.sqlState), "code": .string(self.error.code),
            "position": self.characters.map { .count($0.lowerBound + 1) },
            "length": self.characters.map { .count($0.count) },
        ])
        let body = Array((document.text + "\n").utf8)
        return (
            SQLReply(status: self.status.code, contentType: "application/problem+json", byteCount: body.count), body
        )
    }
}
