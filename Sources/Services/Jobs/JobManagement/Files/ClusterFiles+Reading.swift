package import ConnectorKit
internal import CoreTypes
package import JobExecution
internal import JobsCore
internal import Locks
internal import PathCalls
package import WorkerService

/// The placement of readers beside their files, and the reading of a file that is nevertheless elsewhere.
extension ClusterFiles: InputLocator {
    package func place(_ splits: [Split], workerCount: Int, readerCount: Int) -> InputPlacement? {
        let known = self.state.withLock { $0.sites }
        guard !known.isEmpty, let roster = try? self.roster() else { return nil }
        let eligible = Set(roster.members.filter(\.isEligible).map(\.id))
        var sites: [FileSite] = []
        var indices: [ObjectIdentifier: Int] = [:]
        var hasOthers = false
        for split in splits {
            guard let site = known[Array(split.resource.utf8)], !site.nodes.isDisjoint(with: eligible) else {
                hasOthers = true
                continue
            }
            guard indices[ObjectIdentifier(site)] == nil else { continue }
            indices[ObjectIdentifier(site)] = sites.count
            sites.append(site)
        }
        guard !sites.isEmpty else { return nil }
        let sets: [Set<ReplicaID>] =
            sites.map { $0.nodes.intersection(eligible) } + (hasOthers ? [Set(roster.present)] : [])
        let plan = SitePlan(
            sets,
            workerCount: workerCount,
            readerCount: min(workerCount, readerCount),
            before: self.before
        )
        var placement = InputPlacement(nodes: plan.nodes, allowed: plan.allowed)
        placement.places = { [indices] split in
            known[Array(split.resource.utf8)].flatMap { indices[ObjectIdentifier($0)] }.flatMap { plan.places[$0] }
        }
        placement.findReaders = { [sites] nodes in
            sites.reduce(into: Set(nodes)) { readers, site in
                guard let contents = site.contents else { return readers.formIntersection(site.nodes) }
                readers = self.listings.locality(of: site.samples, site.listing, among: readers.sorted()).agreeing(
                    with: contents
                )
            }
        }
        return placement
    }

    package func scanner(of input: FilePatterns) -> any SpreadScanner { SpreadInspection(input: input, files: self) }

    func holders(of resource: String) -> Set<ReplicaID>? {
        self.state.withLock { $0.sites[Array(resource.utf8)]?.nodes }
    }

    package func open(_ resource: String) throws(ConnectorError) -> (any RandomAccessFile)? {
        let named = NodePath(resource)
        let holders: Set<UInt32>? = named.map { [$0.node] } ?? self.holders(of: resource).map { Set($0.map(\.node)) }
        // A path is the same file on every node that has it.
        if holders == nil, PathCalls.access(resource, 0) == 0 { return nil }
        if try holders?.contains(self.ownNode()) == true { return nil }
        let path = named?.path ?? resource
        guard let (node, chunk) = try self.fetch(path, 0..<NodeFile.headBytes, from: holders) else {
            guard let holders else { return nil }
            throw NodeFile.gone(path, from: holders)
        }
        return NodeFile(path, on: node, among: holders, chunk, self)
    }

    /// Reads from any of the given nodes, or from any node at all, and waits if only an absent one can have the file.
    fileprivate func fetch(
        _ path: String,
        _ range: Range<Int64>,
        from holders: Set<UInt32>?,
        preferring preferred: UInt32? = nil
    ) throws(ConnectorError) -> (node: UInt32, chunk: FileChunk)? {
        let request = NodeRequest.file(.read(path, offset: range.lowerBound, count: range.count))
        let first = preferred ?? self.state.withLock { $0.lastHolder }
        while true {
            let roster = try self.roster()
            let nodes = roster.members.filter { holders?.contains($0.id.node) ?? $0.isEligible }.map(\.id)
            var (absent, older): ([UInt32], [UInt32]) = ([], [])
            for node in nodes.filter({ $0.node == first }) + nodes.filter({ $0.node != first }) {
                switch self.requests.ask(request, of: [node])[node] {
                case .bytes(let bytes):
                    guard let chunk = try? FileChunk(encoded: bytes) else { continue }
                    self.state.withLock { $0.lastHolder = node.node }
                    return (node.node, chunk)
                case .unseen(let reason): throw .reported(reason, by: node)
                case .missing: continue
                case nil: absent.append(node.node)
                default: older.append(node.node)
                }
            }
            guard older.isEmpty else {
                let message = "cannot read '\(path)' from another node until the upgrade of \(older.nodeList)"
                throw ConnectorError(.user, retry: .never, message)
            }
            if absent.isEmpty { return nil }
            if holders == nil, preferred == nil, try self.survey([path], roster).isEvidentlyShared { return nil }
            try self.wait("is waiting for \(absent.nodeList), because no node that is up has '\(path)'")
        }
    }
}

/// An input file on the disk of another node.
private final class NodeFile: RandomAccessFile {
    /// The size of the first request, which covers the detection of the format, and the least size of later ones.
    static let headBytes: Int64 = 64 << 10

    private let path: String
    private let node: UInt32
    private let holders: Set<UInt32>?
    private let head: FileChunk
    private let files: ClusterFiles
    private let cached: Mutex<(offset: Int64, bytes: [UInt8])>

    init(_ path: String, on node: UInt32, among holders: Set<UInt32>?, _ head: FileChunk, _ files: ClusterFiles) {
        self.path = path
        self.node = node
        self.holders = holders
        self.head = head
        self.files = files
        self.cached = Mutex((0, head.bytes))
    }

    static func gone(_ path: String, from nodes: Set<UInt32>) -> ConnectorError {
        let message =
            "cannot read '\(path)' on \(Array(nodes).nodeList): the file or the node was removed; run the job again"
        return ConnectorError(.external, retry: .never, message)
    }

    /// The size, which a file of the kernel reports as zero although it has content.
    var byteCount: Int64 { max(self.head.size, Int64(self.head.bytes.count)) }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) {
        var filled = 0
        while filled < buffer.count {
            let position = offset + Int64(filled)
            var block = self.cached.withLock { $0 }
            if position < block.offset || position >= block.offset + Int64(block.bytes.count) {
                let isSequential = position == block.offset + Int64(block.bytes.count)
                let wanted = isSequential ? NodeRequest.bytesLimit : min(buffer.count - filled, NodeRequest.bytesLimit)
                block = (position, try self.fetch(position..<position + max(Int64(wanted), Self.headBytes)))
                self.cached.withLock { $0 = block }
            }
            let part = block.bytes.dropFirst(Int(position - block.offset)).prefix(buffer.count - filled)
            unsafe part.withUnsafeBytes {
                unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[filled...]).copyMemory(from: $0)
            }
            filled += part.count
        }
    }

    private func fetch(_ range: Range<Int64>) throws(ConnectorError) -> [UInt8] {
        guard let (node, chunk) = try self.files.fetch(self.path, range, from: self.holders, preferring: self.node)
        else {
            throw Self.gone(self.path, from: [self.node])
        }
        let isRewritten =
            chunk.inode != self.head.inode
            || chunk.size == self.head.size && chunk.modifiedNanoseconds != self.head.modifiedNanoseconds
        guard !chunk.bytes.isEmpty, chunk.size >= self.head.size, node != self.node || !isRewritten else {
            let message =
                "cannot read '\(self.path)' on node \(node): it changed while it was being read; run the job again"
            throw ConnectorError(.external, retry: .never, message)
        }
        return chunk.bytes
    }
}
