/// An error response (RFC 9457).
///
/// The title and the status are optional, because a proxy may respond instead of a node.
package struct ProblemDocument: Codable, Sendable {
    package let title: String?
    package let status: Int?
    package let detail: String

    package init(title: String?, status: Int?, detail: String) {
        self.title = title
        self.status = status
        self.detail = detail
    }
}
