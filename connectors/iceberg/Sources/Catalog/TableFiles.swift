internal import Columns
internal import ConnectorKit
internal import ObjectStorage
internal import TableKit

/// Access to the files of a table, by the locations that its metadata records.
struct TableFiles: Sendable {
    /// The maximum size of a file of metadata, beyond which it is refused.
    static let bytesLimit = 256 << 20

    /// The number and the total size of the manifests that are fetched ahead of the one that is being decoded.
    private static let readAhead = (count: 32, bytes: 32 << 20)

    var stores: any ObjectStores

    /// The stores for the locations to which the catalog has assigned credentials, longest prefix first.
    var scopedStores: [(prefix: String, stores: any ObjectStores)] = []

    /// Whether the catalog supplied settings of the stores, which each process must obtain for itself.
    var hasCatalogSettings = false

    /// The recorded and the actual location of a table that has been moved.
    var move: (from: String, to: String)?

    /// Removes the prefixes by which two spellings of a local path differ.
    private static func plain(_ path: String) -> String {
        String(path.dropFirst(["file://", "file:", "./"].first { path.hasPrefix($0) }?.count ?? 0))
    }

    func url(of location: String) throws(QueryError) -> ObjectURL {
        var path = location
        if let move = self.move, case (let old, let own) = (Self.plain(move.from), Self.plain(path)),
            own.hasPrefix(old + "/")
        {
            path = move.to + own.dropFirst(old.count)
        }
        if let url = ObjectURL(path) { return url }
        if path.hasPrefix("file:") { path = Self.plain(path) }
        guard !path.contains("://") else {
            throw .unsupported("locations that start with '\(path.prefix { $0 != "/" })'")
        }
        guard !path.isEmpty, !path.utf8.contains(0) else { throw .damaged("a location is invalid") }
        return ObjectURL(localPath: path)
    }

    func locate(_ location: String) throws(QueryError) -> (store: any ObjectStore, key: String) {
        let url = try self.url(of: location)
        let stores = self.scopedStores.first { location.hasPrefix($0.prefix) }?.stores ?? self.stores
        do { return (try stores.store(for: url), url.key) } catch { throw QueryError(error) }
    }

    func get(_ location: String) throws(QueryError) -> Pending<StoredObject?> {
        let (store, key) = try self.locate(location)
        return store.get(key, bytesLimit: Self.bytesLimit)
    }

    func exists(_ location: String) throws(QueryError) -> Bool {
        let (store, key) = try self.locate(location)
        return try store.head(key).value() != nil
    }

    /// Writes a file, and returns false if the condition does not hold.
    @discardableResult func put(
        _ bytes: [UInt8],
        at location: String,
        if condition: WriteCondition = .always
    ) throws(QueryError) -> Bool {
        let (store, key) = try self.locate(location)
        guard condition == .always || store.hasAtomicConditions else {
            throw QueryError("unsupported", "fsspec has no conditional writes", help: "use a catalog")
        }
        do { _ = try store.put(key, bytes, if: condition).wait() } catch {
            guard error.objectFailure == .conflict, condition != .always else { throw QueryError(error) }
            return false
        }
        return true
    }

    /// Fetches files concurrently, and calls `body` with the index and the content of each in order.
    func read(
        _ locations: [String],
        sizes: [Int]? = nil,
        _ body: (Int, [UInt8]) throws(QueryError) -> Void
    ) throws(QueryError) {
        var running: [(file: Pending<StoredObject?>, size: Int)] = []
        for index in locations.indices {
            while case let next = index + running.count, next < locations.count, running.count < Self.readAhead.count,
                running.reduce(0, { $0 + $1.size }) < Self.readAhead.bytes
            {
                running.append((try self.get(locations[next]), min(max(sizes?[next] ?? 0, 0), Self.bytesLimit)))
            }
            let name = try self.url(of: locations[index])
            guard let file = try running.removeFirst().file.value() else {
                let help =
                    "its snapshot may have expired"
                    + (self.move == nil ? "; if the table was moved, set allow_moved_paths" : "")
                throw QueryError("missing-file", "the file '\(name)' does not exist", help: help)
            }
            try explaining("in '\(name)'") { () throws(QueryError) in try body(index, file.bytes) }
        }
    }
}

extension Pending {
    func value() throws(QueryError) -> Value {
        do { return try self.wait() } catch { throw QueryError(error) }
    }
}
