import ClusterMessages
import Environment
import FoundationEssentials

/// The file in the data directory that stores a node's identity.
///
/// It is written atomically.
struct IdentityFile: Sendable {
    static let name = "identity.json"
    private static let bytesLimit: Int64 = 4 << 20

    let disk: any Disk
    let directory: String

    private var path: String { "\(self.directory)/\(Self.name)" }

    /// Returns the stored identity, or nil if the file does not exist yet.
    func read() throws(ClusterError) -> Weir_Cluster_NodeIdentity? {
        let text: String
        do {
            guard try self.disk.list(self.directory).contains(Self.name) else { return nil }
            let file = try self.disk.openFile(self.path)
            let size = try file.size
            guard size <= Self.bytesLimit else { throw self.unreadable }
            text = try Self.text(of: file, count: Int(size))
        } catch let error as EnvironmentError {
            throw .node(error.description)
        } catch {
            throw self.unreadable
        }
        do {
            return try JSONDecoder().decode(StoredIdentity.self, from: Data(text.utf8)).message
        } catch {
            throw self.unreadable
        }
    }

    private var unreadable: ClusterError {
        .node(
            "cannot read this node's identity from '\(self.path)': the file is damaged; restore it from a backup, or "
                + "start with an empty --data directory to join as a new node"
        )
    }

    private static func text(of file: any DiskFile, count: Int) throws(EnvironmentError) -> String {
        var failure: EnvironmentError?
        let bytes = unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, found in
            do throws(EnvironmentError) {
                found = try unsafe file.read(at: 0, into: UnsafeMutableRawBufferPointer(buffer))
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
        return String(decoding: bytes, as: UTF8.self)
    }

    func write(_ identity: Weir_Cluster_NodeIdentity) throws(ClusterError) {
        do {
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            let bytes = Array(try encoder.encode(StoredIdentity(identity)))
            let draft = "\(self.path).new"
            if try self.disk.list(self.directory).contains("\(Self.name).new") { try self.disk.remove(draft) }
            let file = try self.disk.createFile(draft)
            try unsafe bytes.withUnsafeBytes { try unsafe file.append($0) }
            try file.synchronize()
            try self.disk.rename(draft, to: self.path)
            try self.disk.synchronizeDirectory(self.directory)
        } catch {
            throw .node("cannot save this node's identity: \(error)")
        }
    }
}

/// A node's identity in the proto3 JSON mapping of `NodeIdentity`.
///
/// A missing field has its default value.
private struct StoredIdentity: Codable {
    struct ID: Codable {
        let node: UInt32
        let incarnation: UInt32?

        init(_ id: Weir_Cluster_NodeID) { (self.node, self.incarnation) = (id.node, id.incarnation) }

        var message: Weir_Cluster_NodeID {
            .with { ($0.node, $0.incarnation) = (self.node, self.incarnation ?? 0) }
        }
    }

    struct Node: Codable {
        let id: ID
        let address: String?
    }

    private struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    let cluster: String?
    let id: ID?
    let nodes: [Node]?
    let birth: Data?
    let clusterName: String?
    let hasLeft: Bool?

    init(_ identity: Weir_Cluster_NodeIdentity) {
        self.cluster = identity.cluster
        self.id = identity.hasID ? ID(identity.id) : nil
        self.nodes = identity.nodes.map { Node(id: ID($0.id), address: $0.address) }
        self.birth = Data(identity.birth)
        self.clusterName = identity.clusterName.isEmpty ? nil : identity.clusterName
        self.hasLeft = identity.hasLeft ? true : nil
    }

    /// Decodes the identity.
    ///
    /// An unknown field is an error, because silently skipping a corrupted field name would make the node lose its
    /// identity.
    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        guard try decoder.container(keyedBy: Key.self).allKeys.count == fields.allKeys.count else {
            throw DecodingError.dataCorrupted(.init(codingPath: [], debugDescription: "unknown field"))
        }
        self.cluster = try fields.decodeIfPresent(String.self, forKey: .cluster)
        self.id = try fields.decodeIfPresent(ID.self, forKey: .id)
        self.nodes = try fields.decodeIfPresent([Node].self, forKey: .nodes)
        self.birth = try fields.decodeIfPresent(Data.self, forKey: .birth)
        self.clusterName = try fields.decodeIfPresent(String.self, forKey: .clusterName)
        self.hasLeft = try fields.decodeIfPresent(Bool.self, forKey: .hasLeft)
    }

    var message: Weir_Cluster_NodeIdentity {
        .with { identity in
            identity.cluster = self.cluster ?? ""
            if let id { identity.id = id.message }
            identity.nodes = (self.nodes ?? []).map { node in
                .with { ($0.id, $0.address) = (node.id.message, node.address ?? "") }
            }
            identity.birth = Array(self.birth ?? Data())
            identity.clusterName = self.clusterName ?? ""
            identity.hasLeft = self.hasLeft ?? false
        }
    }
}
