internal import FoundationEssentials
internal import Platform
internal import WireFormat

/// A message between a node and its SQL process, which consists of fields and an opaque body.
///
/// Both processes run the same executable, so the format has no version.
protocol LinkMessage: Codable, Sendable {}

extension LinkMessage {
    func encoded(with body: [UInt8] = []) -> [UInt8] {
        var writer = MessageWriter()
        writer.write(Array((try? JSONEncoder().encode(self)) ?? Data()))
        writer.write(body)
        return writer.bytes
    }

    static func decode(_ bytes: [UInt8]?) -> (fields: Self, body: [UInt8])? {
        var reader = MessageReader(bytes ?? [])
        guard let text = try? reader.readBytes(), let fields = try? JSONDecoder().decode(Self.self, from: Data(text)),
            let body = try? reader.readBytes()
        else { return nil }
        return (fields, body)
    }
}

/// The first request to a SQL process, whose body is the token file.
struct SetupMessage: LinkMessage {
    let node: Int
    let host: String?
    let port: Int
    let memoryBytes: Int64?
    let certificatePaths: [String]
    let hasTokens: Bool
    let localUsers: LocalUsers?
}

struct SetupReply: LinkMessage {
    var port = 0
    var problem: String?
}

/// A PostgreSQL cancel request for a connection to another node.
///
/// Nodes also send this message to each other, so its fields must not change.
struct CancelMessage: LinkMessage {
    let node: Int
    let processID: Int32
    let secret: Int32
}

/// The metrics of a SQL process, keyed by name.
struct CountersMessage: LinkMessage, Equatable {
    var values: [String: Int] = [:]
}

/// An HTTP request that a SQL process serves.
package struct SQLCall: LinkMessage {
    package enum Operation: String, Codable, Sendable {
        case execute, listCatalog, openSession, cancelSession, closeSession
    }

    /// The number by which the node reads and releases the response.
    var number = 0
    let operation: Operation
    let user: String
    let isAdmin: Bool
    package var session: String?

    /// The format of the result, unless the body specifies one.
    package var format: String?

    package init(_ operation: Operation, user: String?, isAdmin: Bool) {
        (self.operation, self.user, self.isAdmin) = (operation, user ?? "weir", isAdmin)
    }
}

/// The head of the response to a ``SQLCall``.
package struct SQLReply: LinkMessage {
    package var status = 200
    package var contentType = "application/json"
    package var byteCount = 0
    package var notices: [String] = []

    /// The commands that were started and may have changed something, for the audit log.
    package var changes: [String] = []
}

/// A position in the body of a response.
struct BodyPosition: LinkMessage {
    let call: Int
    var offset = 0
}
