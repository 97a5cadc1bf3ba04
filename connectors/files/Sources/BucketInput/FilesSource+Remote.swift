internal import Compression
internal import ConnectorKit
internal import CoreTypes
internal import ObjectStorage

extension FileFinder.File {
    /// The split that covers the whole file.
    var whole: Split {
        Split(id: SplitID(rawValue: 0), resource: self.path, start: 0, end: nil, weightBytes: self.size)
            .with(version: self.version)
    }
}

extension FilesSource {
    /// Opens a file of any node, or an object that is read sequentially up to `end`.
    func open(_ path: String, upTo end: Int64? = nil) throws(ConnectorError) -> OpenFile {
        guard let file = try self.remote?.open(path) else {
            if let file = try self.nodes?.cluster.open(path) { return OpenFile(file, name: path) }
            return try SplitOpening.open(self.path(of: path))
        }
        let limit = min(end ?? .max, file.byteCount) + ReadAhead.marginBytes
        return OpenFile(file.sequential(upTo: limit, readerCount: 1), name: path)
    }

    /// Returns the paths of the large files that can be divided into splits.
    func divisible(_ files: [FileFinder.File]) throws(ConnectorError) -> Set<[UInt8]> {
        var paths: Set<[UInt8]> = []
        // An object that is named as compressed is not fetched, because it is always correct to read a file whole.
        let candidates = files.filter { $0.version == nil || CompressionFormat(fileName: $0.path) == nil }
        try ReadAhead.visitHeads(candidates.map(\.whole), of: self) { split throws(ConnectorError) in
            if try SplitOpening.isPlain(self.open(split.resource)) { paths.insert(Array(split.resource.utf8)) }
        }
        return paths
    }
}

extension FilesConnector {
    /// Returns the remote part of a source's input, or nil if all of its paths are local.
    func remoteInput(of call: ConnectorSettings, allowsPartial: Bool) throws(ConnectorError) -> RemoteInput? {
        let urls = call.texts.compactMap { ObjectURL($0) }
        guard let first = urls.first else { return nil }
        guard let stores = self.stores else {
            throw call.error("cannot read '\(first)': it reads only local files here")
        }
        let follows = call.boolean("follow") == true
        if follows, let web = urls.first(where: \.isWeb) {
            throw call.error("cannot follow '\(web)', because a web server has no listing; remove :follow")
        }
        guard !follows || urls.count == call.texts.count else {
            throw call.error("one source cannot follow both local files and a bucket; use a union of two sources")
        }
        return RemoteInput(urls, isRecursive: call.boolean("recursive"), allowsPartial: allowsPartial, stores: stores)
    }
}
