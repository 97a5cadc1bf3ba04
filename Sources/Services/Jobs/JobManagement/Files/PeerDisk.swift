internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobsCore
internal import Platform
internal import Storage

/// Read-only access to the stream state on another node's disk.
struct PeerDisk: ReadOnlyDisk {
    let peer: ReplicaID

    /// Returns whether a reply is still needed.
    let isWanted: @Sendable () -> Bool
    let send: @Sendable (_ requests: [[UInt8]], _ milliseconds: Int64) -> [Result<[UInt8], ClusterError>]

    /// The prefetched replies, by path.
    var heads: [String: NodeReply] = [:]

    /// The timeout of a request in milliseconds.
    private static let timeout = FailureTimeouts.scaled(5_000)
    private static let tries = 3

    /// The size below which a file is fetched with one request, as are most files of a small checkpoint.
    private static let smallFileBytes = 32 << 10

    /// Sends a request, with retries, and returns its reply.
    func ask(_ request: NodeRequest, _ attempt: String) throws(EnvironmentError) -> NodeReply {
        try self.ask([request], attempt)[0]
    }

    /// Sends several requests concurrently, with retries, and returns their replies.
    func ask(_ queries: [NodeRequest], _ attempt: String) throws(EnvironmentError) -> [NodeReply] {
        try self.replies(to: queries, attempt).map { reply throws(EnvironmentError) in try self.checked(reply, attempt)
        }
    }

    private func replies(to queries: [NodeRequest], _ attempt: String) throws(EnvironmentError) -> [NodeReply] {
        var replies: [Int: NodeReply] = [:]
        var problem = ""
        for _ in 0..<Self.tries where replies.count < queries.count {
            guard self.isWanted() else { throw self.failure(attempt, .other(code: 0), "this node is stopping") }
            let open = queries.indices.filter { replies[$0] == nil }
            let requests = open.map { queries[$0].bytes }
            let responses = self.send(requests, Self.timeout)
            for (index, reply) in zip(open, responses) {
                do { replies[index] = try NodeReply(reply.get()) } catch { problem = "\(error)" }
            }
        }
        let all = queries.indices.compactMap { replies[$0] }
        guard all.count == queries.count else { throw self.failure(attempt, .other(code: 0), problem) }
        return all
    }

    private func checked(_ reply: NodeReply, _ attempt: String) throws(EnvironmentError) -> NodeReply {
        switch reply {
        case .missing: throw self.failure(attempt, .notFound, "there is no such file")
        case .problem(let text): throw self.failure(attempt, .other(code: 0), text)
        default: return reply
        }
    }

    private func failure(_ attempt: String, _ reason: EnvironmentError.Reason, _ detail: String) -> EnvironmentError {
        EnvironmentError("\(attempt) on node \(self.peer)", reason: reason, detail: detail)
    }

    /// Returns a disk that has requested the beginnings of some files in one round trip.
    func prefetching(_ paths: [String]) throws(CheckpointError) -> Self {
        let requests = paths.map { NodeRequest.read($0, offset: 0, count: Self.smallFileBytes) }
        var disk = self
        do {
            disk.heads = Dictionary(zip(paths, try self.replies(to: requests, "open '\(paths[0])'"))) { $1 }
        } catch {
            throw .disk(error)
        }
        return disk
    }

    func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        let head: NodeReply =
            if let known = self.heads[path] { try self.checked(known, "open '\(path)'") } else {
                try self.ask(.read(path, offset: 0, count: Self.smallFileBytes), "open '\(path)'")
            }
        if case .bytes(let bytes) = head, bytes.count < Self.smallFileBytes {
            return SmallFile(path: path, bytes: bytes)
        }
        guard case .size(let size) = try self.ask(.size(path), "open '\(path)'") else {
            throw self.failure("open '\(path)'", .other(code: 0), "the node sent an unexpected response")
        }
        return PeerFile(disk: self, path: path, size: size)
    }

    func list(_ directory: String) throws(EnvironmentError) -> [String] {
        guard case .names(let names) = try self.ask(.list(directory), "list '\(directory)'") else {
            throw self.failure("list '\(directory)'", .other(code: 0), "the node sent an unexpected response")
        }
        return names
    }

    func refusal(_ attempt: String) -> EnvironmentError {
        self.failure(attempt, .notPermitted, "files on other nodes are read-only")
    }
}

extension PeerDisk {
    init(node: ClusterNode, peer: ReplicaID, isWanted: @escaping @Sendable () -> Bool = { true }) {
        self.init(peer: peer, isWanted: isWanted) { requests, milliseconds in
            if let error = SilentPeers.error(for: peer, of: node) { return requests.map { _ in .failure(error) } }
            return node.askAndWait(requests, of: peer, .jobs, milliseconds: milliseconds)
        }
    }
}

/// A copy of a small file on another node's disk.
private final class SmallFile: ReadOnlyFile {
    let path: String
    private let bytes: [UInt8]

    init(path: String, bytes: [UInt8]) { (self.path, self.bytes) = (path, bytes) }

    var size: Int64 { Int64(self.bytes.count) }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) -> Int {
        let part = self.bytes.dropFirst(Int(offset)).prefix(buffer.count)
        unsafe part.withUnsafeBytes { unsafe buffer.copyMemory(from: $0) }
        return part.count
    }
}

/// A file on another node's disk.
private final class PeerFile: ReadOnlyFile {
    private let disk: PeerDisk
    let path: String
    let size: Int64

    init(disk: PeerDisk, path: String, size: Int64) {
        self.disk = disk
        self.path = path
        self.size = size
    }

    /// The maximum number of concurrent chunk requests for one read.
    private static let requestsLimit = 4

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(EnvironmentError) -> Int {
        // A small file may have been replaced by a longer one since it was opened.
        let expected = max(1, Int(clamping: self.size - offset))
        let parts = stride(from: 0, to: min(expected, buffer.count), by: NodeRequest.bytesLimit)
            .map { $0..<min($0 + NodeRequest.bytesLimit, buffer.count) }
        var filled = 0
        for first in stride(from: 0, to: parts.count, by: Self.requestsLimit) {
            let group = parts[first..<min(first + Self.requestsLimit, parts.count)]
            let requests = group.map { part in
                NodeRequest.read(self.path, offset: offset + Int64(part.lowerBound), count: part.count)
            }
            for (part, reply) in zip(group, try self.disk.ask(requests, "read '\(self.path)'")) {
                guard case .bytes(let bytes) = reply, bytes.count <= part.count else {
                    let detail = "the node sent an unexpected response"
                    throw EnvironmentError("read '\(self.path)'", reason: .other(code: 0), detail: detail)
                }
                unsafe bytes.withUnsafeBytes { source in
                    unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[part]).copyMemory(from: source)
                }
                filled += bytes.count
                if bytes.count < part.count { return filled }
            }
        }
        return filled
    }
}
