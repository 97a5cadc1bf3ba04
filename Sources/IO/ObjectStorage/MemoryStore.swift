package import ConnectorKit
internal import Locks

/// A store in memory for tests, which is also the store of every URL.
package final class MemoryStore: ImmediateStore, ObjectStores {
    /// The objects by the bytes of their keys, because strings that differ in their normalisation are equal.
    private let objects = Mutex<[[UInt8]: StoredObject]>([:])
    private let counts = Mutex((requests: 0, readBytes: 0))

    package init() {}

    package var requestCount: Int { self.counts.withLock { $0.requests } }
    package var readByteCount: Int { self.counts.withLock { $0.readBytes } }

    package func store(for url: ObjectURL) -> any ObjectStore { self }
    package func adding(_ settings: [String: String], defaults: [String: String]) -> any ObjectStores { self }
    package func name(of key: String) -> String { "memory://\(key)" }

    package func send(_ request: ServiceRequest) -> Pending<ServiceResponse> {
        .failure(ObjectFailure.unsupported.error("a store in memory cannot call web services"))
    }

    package func request<Value>(_ body: () throws(ConnectorError) -> Value) -> Pending<Value> {
        self.counts.withLock { $0.requests += 1 }
        return Pending(catching: body)
    }

    package func keys(prefix: String) -> [String] {
        self.objects.withLock { $0.filter { $0.key.starts(with: prefix.utf8) }.map(\.value.version.key) }
    }

    package func version(of key: String) -> ObjectVersion? { self.objects.withLock { $0[Array(key.utf8)]?.version } }

    package func bytes(of key: String, in range: Range<Int64>) -> ObjectBytes {
        if !key.contains(Self.hiddenMark) { self.counts.withLock { $0.readBytes += range.count } }
        let bytes = self.objects.withLock { $0[Array(key.utf8)]?.bytes } ?? []
        return ObjectBytes(bytes.dropFirst(Int(range.lowerBound)).prefix(range.count))
    }

    package func replace(
        _ key: String,
        marker: String?,
        if condition: WriteCondition,
        next: () throws(ConnectorError) -> [UInt8]?
    ) throws(ConnectorError) -> ObjectVersion? {
        var bytes: [UInt8] = []
        while let chunk = try next() { bytes += chunk }
        var version = ObjectVersion(key: key, byteCount: Int64(bytes.count), tag: ObjectUpload.randomText())
        version.marker = marker ?? version.tag
        return self.objects.withLock { objects in
            guard condition.holds(for: objects[Array(key.utf8)]?.version) else { return nil }
            objects[Array(key.utf8)] = StoredObject(version: version, bytes: bytes)
            return version
        }
    }

    package func delete(_ key: String) { self.objects.withLock { $0[Array(key.utf8)] = nil } }
}
