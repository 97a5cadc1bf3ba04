internal import FoundationEssentials

/// A part of a file in a materialized view's checkpoint: `GET /v1/jobs/ID/blobs/FILE`.
package struct BlobDocument: Codable, Sendable {
    package static let bytesLimit = 1 << 20

    private let content: Data

    package init(_ bytes: [UInt8]) { self.content = Data(bytes) }

    package var bytes: [UInt8] { Array(self.content) }
}
