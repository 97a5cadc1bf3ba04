internal import ConnectorKit
internal import Locks
internal import ObjectStorage

/// The objects in buckets and on web servers that the patterns of a source match.
///
/// Isolation: any thread.
final class RemoteInput: Sendable {
    /// A pattern and its name in splits and messages, which has no secret.
    typealias Pattern = (name: String, url: ObjectURL)

    let patterns: [Pattern]
    let stores: any ObjectStores
    private let isRecursive: Bool?
    private let allowsPartial: Bool
    private let files = ObjectFiles()

    /// The version of each resource, by the bytes of its name.
    private let versions = Mutex<[[UInt8]: String]>([:])

    init(_ urls: [ObjectURL], isRecursive: Bool?, allowsPartial: Bool = false, stores: any ObjectStores) {
        self.allowsPartial = allowsPartial
        var (patterns, seen, counts) = ([Pattern](), Set<[UInt8]>(), [String: Int]())
        for url in urls where seen.insert(Array(url.text.utf8)).inserted {
            // Web addresses may differ only in their queries.
            let count = counts["\(url)", default: 0] + 1
            counts["\(url)"] = count
            patterns.append((url.isWeb && count > 1 ? "\(url)#\(count)" : "\(url)", url))
        }
        (self.patterns, self.isRecursive, self.stores) = (patterns, isRecursive, stores)
    }

    /// Lists the matching objects in the order of their names, and passes each pattern without any to `unmatched`.
    func list(
        noting note: (String) -> Void = { _ in },
        unmatched: (_ reason: String) throws(ConnectorError) -> Void = { _ in }
    ) throws(ConnectorError) -> [FileFinder.File] {
        let heads = try self.patterns.map { pattern throws(ConnectorError) in
            Self.namesObject(pattern.url) ? try self.stores.store(for: pattern.url).head(pattern.url.key) : nil
        }
        var (files, seen) = ([FileFinder.File](), Set<[UInt8]>())
        for ((name, url), head) in zip(self.patterns, heads) {
            var hasFolders = false
            let objects = try self.objects(of: url, head: head, hasFolders: &hasFolders, noting: note)
            if objects.isEmpty {
                if self.isEmptyResult(url) { continue }
                let advice = ", only folders; use '\(name)/*' for the files in them, or set :recursive true"
                try unmatched("no file matches '\(name)'" + (hasFolders ? advice : "; check the path"))
            } else if hasFolders, self.isRecursive == nil {
                throw FileFinder.undecided(name, matches: "folders")
            }
            for object in objects {
                let path = url.isWeb ? name : "\(url.with(key: object.key))"
                guard seen.insert(Array(path.utf8)).inserted else { continue }
                var file = FileFinder.File(path: path, size: object.byteCount)
                file.version = object.splitVersion
                file.modifiedNanoseconds = object.modifiedMillisecondsSince1970 &* 1_000_000
                files.append(file)
            }
        }
        self.versions.withLock { for file in files { $0[Array(file.path.utf8)] = file.version } }
        return files.sorted { $0.path < $1.path }
    }

    /// Returns whether a pattern is in the output of a job that has committed no files.
    private func isEmptyResult(_ url: ObjectURL) -> Bool {
        guard !url.isWeb, let store = try? self.stores.store(for: url) else { return false }
        let prefix = KeyPattern(url.key, isRecursive: nil).prefix
        let folder = prefix == url.key ? url.folderPrefix : BucketName.split(prefix).folder
        return (try? store.manifest(of: folder))?.manifest?.files.isEmpty == true
    }

    private static func namesObject(_ url: ObjectURL) -> Bool {
        url.isWeb || url.key != url.folderPrefix && KeyPattern(url.key, isRecursive: nil).prefix == url.key
    }

    private func objects(
        of url: ObjectURL,
        head: Pending<ObjectVersion?>?,
        hasFolders: inout Bool,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [ObjectVersion] {
        var named: [ObjectVersion] = []
        var denial: ConnectorError?
        do { if let object = try head?.wait() { named = [object] } } catch {
            // A policy may permit `data/*` but not `data`.
            guard error.objectFailure == .denied, !url.isWeb else { throw error }
            denial = error
        }
        // Some tools mark a folder with an empty object of the same name.
        guard !url.isWeb, named.allSatisfy({ $0.byteCount == 0 }) else { return named }
        let store = try self.stores.store(for: url)
        let isFolder = KeyPattern(url.key, isRecursive: nil).prefix == url.key
        let whole = isFolder && self.isRecursive != false ? url.folderPrefix : nil
        let found: [ObjectVersion]
        do {
            found = try CommittedObjects.select(in: store, wholeFolder: whole, noting: note) {
                () throws(ConnectorError) in
                try self.matches(of: url, in: store, isFolder: isFolder, hasFolders: &hasFolders)
            }
        } catch {
            guard error.objectFailure == .denied, !named.isEmpty else { throw error }
            return named
        }
        if found.isEmpty, let denial { throw denial }
        return found.isEmpty ? named : found
    }

    private func matches(
        of url: ObjectURL,
        in store: any ObjectStore,
        isFolder: Bool,
        hasFolders: inout Bool
    ) throws(ConnectorError) -> [ObjectVersion] {
        let folder = url.folderPrefix
        let pattern =
            isFolder
            ? KeyPattern(folder: folder, isRecursive: self.isRecursive)
            : KeyPattern(url.key, isRecursive: self.isRecursive)
        let page = try store.listAll(prefix: pattern.prefix, isRecursive: pattern.isDeep, limit: FileFinder.fileLimit)
        if !isFolder {
            // A key may contain literal wildcard characters, as in "a[1].txt".
            if page.folders.contains(folder) || page.objects.contains(where: { $0.key.utf8.starts(with: folder.utf8) })
            {
                return try self.matches(of: url, in: store, isFolder: true, hasFolders: &hasFolders)
            }
            if !url.key.contains("*"), let exact = page.objects.first(where: { $0.key == url.key }) { return [exact] }
        }
        hasFolders = page.folders.contains { pattern.match($0 + "file") == .skippedFolder }
        var markers = Set(page.folders)
        if page.objects.contains(where: { $0.byteCount == 0 }) {
            markers.formUnion(page.objects.lazy.map { BucketName.split($0.key).folder })
        }
        let objects = page.objects.filter { object in
            let match = pattern.match(object.key)
            if match == .skippedFolder { hasFolders = true }
            return match == .file && (object.byteCount > 0 || !markers.contains(object.key + "/"))
        }
        if isFolder || !self.allowsPartial { try TableLayout.check(objects, from: page, of: pattern.prefix, in: store) }
        return objects
    }

    /// Opens the listed version of a resource, or returns nil if it is a local file.
    func open(_ resource: String) throws(ConnectorError) -> (any RemoteFile)? {
        guard var url = ObjectURL(resource) else { return nil }
        if url.isWeb { url = self.patterns.first { $0.name == resource }?.url ?? url }
        let (name, assigned) = (Array(resource.utf8), ReadAhead.current?.version(of: resource))
        let known = self.versions.withLock { versions in
            if let assigned { versions[name] = assigned }
            return versions[name]
        }
        if known == nil { _ = try self.list() }
        guard let version = known ?? self.versions.withLock({ $0[name] }),
            let object = ObjectVersion(key: url.key, splitVersion: version)
        else { throw ConnectorError.changed(resource, "was removed") }
        return self.files.open(object, in: try self.stores.store(for: url))
    }
}
