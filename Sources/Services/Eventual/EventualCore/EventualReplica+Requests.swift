internal import Engine
internal import FluentSyntax

/// Operations on keys that this node does not own.
///
/// The node first fetches the key's state from an owner and merges it into its cache, and then performs the operation
/// locally. If no owner replies, a read fails, and a write is applied to the cache and handed off later.
extension EventualReplica {
    struct Request: Sendable {
        let number: UInt64
        let collection: Int
        let operation: Operation

        /// The key, or nil for a scan.
        let key: HashedKey?

        /// The buckets that a scan has not yet received.
        var missing: Set<Int> = []
        var attemptCount = 0
        var retryAt: Int64
        var timeoutAt: Int64
    }

    /// The maximum number of pending requests.
    ///
    /// Beyond this limit, a new request completes immediately as if no owner had replied.
    private static var requestsLimit: Int { 4_096 }
    private static var retryMilliseconds: Int64 { 200 }

    mutating func begin(_ number: UInt64, _ operation: Operation, in collection: Int) {
        let key: HashedKey? =
            switch operation {
            case .read(let key), .write(let key, _, _): HashedKey(key)
            case .scan, .export: nil
            }
        var request = Request(
            number: number,
            collection: collection,
            operation: operation,
            key: key,
            retryAt: self.moment.now,
            timeoutAt: self.moment.now + Self.silenceMilliseconds
        )
        if key == nil { request.missing = Set(0..<HashedKey.bucketCount) }
        self.requests.append(request)
        if self.requests.count > Self.requestsLimit { self.finish(number, isCurrent: false) }
    }

    mutating func advanceRequests() {
        var finished: [(number: UInt64, isCurrent: Bool)] = []
        for index in self.requests.indices where self.requests[index].retryAt <= self.moment.now {
            self.requests[index].retryAt = self.moment.now + Self.retryMilliseconds
            self.requests[index].attemptCount += 1
            let request = self.requests[index]
            let result = request.key.map { self.fetch($0, for: request) } ?? self.pullBuckets(forRequestAt: index)
            switch result {
            case .current: finished.append((request.number, true))
            case .waiting where self.moment.now < request.timeoutAt: break
            case .waiting, .unreachable: finished.append((request.number, false))
            }
        }
        for (number, isCurrent) in finished { self.finish(number, isCurrent: isCurrent) }
    }

    private enum Progress { case current, waiting, unreachable }

    /// Chooses a reachable owner, rotating through the owners on each retry.
    private func owner(of bucket: Int, in collection: Int, attempt: Int) -> UInt32? {
        let replication = self.collections[collection].declaration.replication
        let owners = self.placement.owners(of: bucket, replication: replication).filter { self.isReachable($0) }
        return owners.isEmpty ? nil : owners[(attempt - 1) % owners.count]
    }

    /// The status to report for a request that has no reachable owner.
    ///
    /// On its first start, a node keeps waiting until it knows the cluster members.
    private var progressWithoutOwner: Progress { self.placement.members.replicas.isEmpty ? .waiting : .unreachable }

    private mutating func fetch(_ key: HashedKey, for request: Request) -> Progress {
        guard !self.isOwner(self.node, of: key.bucket, in: request.collection) else { return .current }
        guard let node = self.owner(of: key.bucket, in: request.collection, attempt: request.attemptCount) else {
            return self.progressWithoutOwner
        }
        let known = self.collections[request.collection].shard(key.bucket).cells(of: key).map(\.dot)
        self.send(.fetch(key, known: known, request: request.number), of: request.collection, to: node)
        return .waiting
    }

    private mutating func pullBuckets(forRequestAt index: Int) -> Progress {
        let (collection, attempt) = (self.requests[index].collection, self.requests[index].attemptCount)
        for bucket in self.requests[index].missing.sorted() {
            guard !self.isOwner(self.node, of: bucket, in: collection) else {
                self.requests[index].missing.remove(bucket)
                continue
            }
            guard let node = self.owner(of: bucket, in: collection, attempt: attempt) else {
                return self.progressWithoutOwner
            }
            self.peers[node]?.want(ShardID(collection: collection, bucket: bucket))
        }
        return self.requests[index].missing.isEmpty ? .current : .waiting
    }

    mutating func fetched(_ number: UInt64) {
        guard self.requests.contains(where: { $0.number == number && $0.key != nil }) else { return }
        self.finish(number, isCurrent: true)
    }

    mutating func pulled(_ id: ShardID, from node: UInt32) {
        guard self.isOwner(node, of: id.bucket, in: id.collection) else { return }
        for index in self.requests.indices where self.requests[index].collection == id.collection {
            guard self.requests[index].missing.remove(id.bucket) != nil else { continue }
            self.requests[index].timeoutAt = self.moment.now + Self.silenceMilliseconds
            if self.requests[index].missing.isEmpty { self.requests[index].retryAt = self.moment.now }
        }
    }

    mutating func endRequests() {
        for request in exchange(&self.requests, with: []) { self.perform(request, isCurrent: false) }
    }

    /// Completes a request.
    ///
    /// Earlier requests for the same key are completed first, so that a program's writes stay in order.
    private mutating func finish(_ number: UInt64, isCurrent: Bool) {
        guard let index = self.requests.firstIndex(where: { $0.number == number }) else { return }
        let request = self.requests.remove(at: index)
        let isEarlier = { (other: Request) in
            other.key != nil && other.key == request.key && other.collection == request.collection
        }
        let earlier = self.requests[..<index].filter(isEarlier)
        if !earlier.isEmpty {
            self.requests.replaceSubrange(..<index, with: self.requests[..<index].filter { !isEarlier($0) })
        }
        for request in earlier + [request] { self.perform(request, isCurrent: isCurrent) }
    }

    private mutating func perform(_ request: Request, isCurrent: Bool) {
        let result: Result<[EventualRow], EvaluationError.Code>
        do { result = .success(try self.rows(for: request, isCurrent: isCurrent)) } catch { result = .failure(error) }
        self.output.replies.append((request.number, result))
    }

    private mutating func rows(for request: Request, isCurrent: Bool) throws(EvaluationError.Code) -> [EventualRow] {
        let (collection, now) = (request.collection, self.moment.now)
        switch request.operation {
        case .write(let key, let change, let isChecked):
            try self.apply(change, to: HashedKey(key), in: collection, isChecked: isChecked, at: self.moment)
            return []
        case .read(let key) where isCurrent:
            return [EventualRow(key: key, value: self.value(of: HashedKey(key), in: collection) { now })]
        case .scan(let prefix) where isCurrent: return self.rows(of: collection, prefix: prefix, now: now)
        case .export where isCurrent: return self.rows(of: collection, prefix: [], now: now, withExpiry: true)
        case .read, .scan, .export:
            let name = self.collections[collection].declaration.name
            let subject = request.key == nil ? "some of its keys" : "this key"
            throw .unavailable(
                "cannot read \(name): no node that stores \(subject) is reachable; retry later, or increase its "
                    + ":replication"
            )
        }
    }
}
