internal import Columns
internal import Compression
internal import ConnectorKit
internal import ObjectStorage
internal import PathCalls
internal import Platform
internal import RecordCodecs
internal import TableKit
internal import WireFormat

/// A table without a catalog, which is named by one metadata file or by its folder.
///
/// The versions in a folder are numbered, and a writer commits by creating the next one if it does not exist.
struct FolderCatalog: Catalog {
    /// The number of versions after the hint that are tried before the folder is listed.
    private static let probeLimit = 8

    /// The number of times that a table is loaded again because other writers have removed the version that was found.
    private static let reloadLimit = 32
    private static let suffixes = [".metadata.json", ".gz.metadata.json"]

    let path: String
    let files: TableFiles
    let allowsMove: Bool

    static func isFile(_ path: String) -> Bool {
        [".json", ".json.gz"].contains { path.prefix { $0 != "?" }.hasSuffix($0) }
    }

    private var folder: String { self.path + "/metadata/" }
    private var hint: String { self.folder + "version-hint.text" }

    private static func version(of path: String) -> Int? {
        guard let name = path.split(separator: "/").last, name.hasPrefix("v"), name.hasSuffix(Self.suffixes[0]) else {
            return nil
        }
        return Int32(name.dropFirst().prefix { $0 != "." }).map { Int($0) }
    }

    func load() throws(QueryError) -> LoadedTable? {
        guard !Self.isFile(self.path) else { return try self.load(self.path) }
        guard var path = try self.newest() else { return nil }
        guard try !self.files.url(of: self.path).isWeb else { return try self.load(path) }
        var isListed = false
        for _ in 0...Self.reloadLimit {
            let table = try self.load(path)
            if let table, isListed || !Self.deletesOldVersions(table.metadata.document) || Self.version(of: path) == nil
            {
                return table
            }
            // A slow writer may have moved the hint back to a version that another one has created again.
            let listed = try self.lastListed() ?? path
            if let table, listed == path { return table }
            (path, isListed) = (listed, true)
        }
        throw QueryError(
            "conflict",
            "its metadata file '\(path)' was removed before it could be read",
            cause: .transient
        )
    }

    private func load(_ path: String) throws(QueryError) -> LoadedTable? {
        guard let file = try self.files.get(path).value() else { return nil }
        let document: JSONValue
        do { document = try JSONValue(parsing: Self.decompressed(file.bytes)) } catch { throw .damaged(error.message) }
        let metadata = try TableMetadata(document)
        var files = self.files
        if self.allowsMove {
            let parts = path.split(separator: "/", omittingEmptySubsequences: false)
            files.move = (
                metadata.location,
                parts.count > 2 ? parts.dropLast(2).joined(separator: "/") : parts.count == 2 ? "." : ".."
            )
        }
        return LoadedTable(metadata: metadata, path: path, files: files)
    }

    private static func decompressed(_ bytes: [UInt8]) throws(QueryError) -> [UInt8] {
        guard bytes.starts(with: [0x1F, 0x8B]) else { return bytes }
        // The last four bytes of a gzip member hold its size.
        let size = bytes.suffix(4).reversed().reduce(0) { $0 << 8 | Int($1) }
        let (input, output) = (Buffer(copying: bytes), Buffer(byteCount: min(size, TableFiles.bytesLimit)))
        defer { extendLifetime((input, output)) }
        do {
            let count = unsafe try BlockDecompressor().decompress(
                .gzip,
                input.bytes.raw,
                into: .init(mutating: output.bytes.raw)
            )
            return output.bytes[0..<count].array
        } catch {
            throw QueryError("compression", "it cannot be decompressed: \(error)")
        }
    }

    private func file(_ stem: String) throws(QueryError) -> String? {
        for suffix in Self.suffixes where try self.files.exists(self.folder + stem + suffix) {
            return self.folder + stem + suffix
        }
        return nil
    }

    /// Finds the current metadata file; the hint may be behind, because it is written after the commit.
    private func newest() throws(QueryError) -> String? {
        let hint = String(
            decoding: try self.files.get(self.hint).value()?.bytes.prefix(200).filter { $0 > 32 } ?? [],
            as: UTF8.self
        )
        if let number = Int32(hint), var newest = try self.file("v\(number)") {
            for step in 1...Self.probeLimit {
                guard let next = try self.file("v\(Int(number) + step)") else { return newest }
                newest = next
            }
        } else if !hint.isEmpty, let named = try self.file(hint.replacing(Self.suffixes[0], with: "")) {
            return named
        }
        let paths = try self.metadataPaths(startingWith: "")
        if let managed = paths.last(where: { Self.version(of: $0) == nil }) {
            let help = "set the option catalog, or name a metadata file such as '\(try self.files.url(of: managed))'"
            throw QueryError("missing-option", "only its catalog knows which metadata file is current", help: help)
        }
        return paths.max { Self.version(of: $0) ?? 0 < Self.version(of: $1) ?? 0 }
    }

    private func metadataPaths(startingWith start: String) throws(QueryError) -> [String] {
        let (store, prefix) = try self.files.locate(self.folder)
        let objects: [ObjectVersion]
        do { objects = try store.listAll(prefix: prefix + start, isRecursive: false).objects } catch {
            throw QueryError(error)
        }
        return objects.compactMap { $0.key.split(separator: "/").last }.filter { $0.hasSuffix(Self.suffixes[0]) }
            .map { self.folder + $0 }
    }

    /// Returns the highest version, which no writer removes.
    private func lastListed() throws(QueryError) -> String? {
        try self.metadataPaths(startingWith: "v").max { Self.version(of: $0) ?? 0 < Self.version(of: $1) ?? 0 }
    }

    /// Consults the hint too, because a listing can miss the versions that are committed while it runs.
    private func isNewest(_ version: Int) throws(QueryError) -> Bool {
        let paths = [try self.lastListed(), try self.newest()]
        return paths.compactMap { $0.flatMap(Self.version) }.max() == version
    }

    private func canonical(_ location: String) throws(QueryError) -> String {
        let url = try self.files.url(of: location)
        return url.scheme == .file ? PathCalls.real(url.key) ?? url.key : url.text.withoutFinalSlash
    }

    func checkWritable(_ table: LoadedTable?) throws(QueryError) {
        guard !Self.isFile(self.path), try !self.files.url(of: self.path).isWeb,
            table.map({ Self.version(of: $0.path) != nil }) != false
        else {
            throw QueryError("unsupported", "it can only be read at this path", help: "name the table in its catalog")
        }
        if let table, try self.canonical(table.metadata.location) != self.canonical(self.path) {
            throw QueryError(
                "unsupported",
                "it has been moved or copied from '\(table.metadata.location)'",
                help: "copy its rows to a new table"
            )
        }
    }

    /// Throws if the store would let two writers create the same version.
    private func checkConditions() throws(QueryError) {
        let probe = self.folder + ".weir-conditions"
        guard try self.files.put([10], at: probe, if: .absent), try self.files.put([10, 10], at: probe, if: .absent)
        else { return }
        throw QueryError("unsupported", "its store ignores conditional writes", help: "use a catalog")
    }

    func create(_ schema: TableSchema, _ spec: PartitionSpec, properties: [String: String]) throws(QueryError) {
        guard properties["format-version", default: "2"] == "2" else {
            throw .unsupported("creating a table of that format version without a catalog")
        }
        // This also creates a local folder, whose absolute path is needed below.
        try self.checkConditions()
        let (zero, location) = (JSONValue.integer(0), try self.canonical(self.path))
        let document = JSONValue([
            "format-version": .integer(2), "table-uuid": .string(.randomUUID()), "location": .string(location),
            "last-sequence-number": zero, "last-updated-ms": .integer(SystemWallClock().millisecondsSince1970),
            "last-column-id": .count(schema.fieldIDs.count), "current-schema-id": zero,
            "schemas": .array([schema.document]),
            "default-spec-id": zero, "partition-specs": .array([spec.document]),
            "last-partition-id": .count(PartitionSpec.firstFieldID + spec.fields.count - 1),
            "default-sort-order-id": zero,
            "sort-orders": .array([JSONValue(["order-id": zero, "fields": .array([])])]),
            "properties": JSONValue(properties: properties.filter { $0.key != "format-version" }),
            "current-snapshot-id": .integer(-1), "snapshots": .array([]),
        ])
        _ = try self.publish(document, version: 1)
    }

    func commit(_ update: TableUpdate, to table: LoadedTable) throws(QueryError) -> CommitOutcome {
        try self.checkWritable(table)
        try self.checkConditions()
        let version = Self.version(of: table.path) ?? 0
        let document = try update.applied(to: table.metadata, at: self.canonical(table.path))
        let outcome = try self.publish(document, version: version + 1)
        if case .committed = outcome, Self.deletesOldVersions(document) {
            self.removeVersions(loggedIn: table.metadata.document, before: version, notIn: document)
        }
        return outcome
    }

    private static func deletesOldVersions(_ document: JSONValue) -> Bool {
        guard case .string(let text)? = document["properties"]?["write.metadata.delete-after-commit.enabled"] else {
            return false
        }
        return text.lowercased() == "true"
    }

    private static func loggedVersions(_ document: JSONValue) -> Set<Int> {
        let entries = (try? document.list("metadata-log", or: [])) ?? []
        return Set(
            entries.compactMap { entry in
                if case .string(let path)? = entry["metadata-file"] { Self.version(of: path) } else { nil }
            }
        )
    }

    /// Removes the versions that a commit has dropped from the metadata log, oldest first.
    private func removeVersions(loggedIn old: JSONValue, before current: Int, notIn new: JSONValue) {
        for version in Self.loggedVersions(old).subtracting(Self.loggedVersions(new)).sorted() where version < current {
            // The commit has succeeded, and a file that remains is only an orphan.
            guard (try? self.remove(version: version)) != nil else { return }
        }
    }

    /// Removes a version that precedes the table's metadata log, because no later commit would remove it.
    ///
    /// A version that is still in the log may be a successful commit on which another writer has built.
    private func removeIfObsolete(version: Int) throws {
        guard let table = try self.load(), Self.deletesOldVersions(table.metadata.document),
            let current = Self.version(of: table.path), let oldest = Self.loggedVersions(table.metadata.document).min(),
            version < min(oldest, current)
        else { return }
        try self.remove(version: version)
    }

    /// Derives the path from the number, so that a log cannot name a file outside the table.
    private func remove(version: Int) throws {
        let (store, key) = try self.files.locate("\(self.folder)v\(version)\(Self.suffixes[0])")
        _ = try store.remove(key).wait()
    }

    private func publish(_ document: JSONValue, version: Int) throws(QueryError) -> CommitOutcome {
        // Another writer would give the same version a different file name.
        guard document["properties"]?["write.metadata.compression-codec"] ?? .string("none") == .string("none") else {
            throw .unsupported("writing compressed metadata without a catalog")
        }
        guard
            try self.files.put(
                Array(document.text.utf8),
                at: "\(self.folder)v\(version)\(Self.suffixes[0])",
                if: .absent
            )
        else { return .conflict }
        // A slow writer can create a version again after others have written and removed it.
        if version == 1 || Self.deletesOldVersions(document), (try? self.isNewest(version)) != true {
            try? self.removeIfObsolete(version: version)
            let message = "another writer has committed at the same time"
            return .unknown(QueryError("conflict", message, cause: .transient))
        }
        _ = try? self.files.put(Array(String(version).utf8), at: self.hint)
        return .committed
    }
}
