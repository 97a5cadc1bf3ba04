internal import ConnectorKit

/// The source for `distributed-files` with `:follow true`, whose files grow and appear while the stream runs.
///
/// Each file is a split. Positions are offsets in its content, after decompression and conversion to UTF-8, or
/// the row numbers of a typed file.
struct FollowingSource: StreamSource, CapableSource {
    private let patterns: [String]
    private let isRecursive: Bool?
    private let ends: RecordEnds
    private let readsFolders: Bool
    private let files: FollowedFiles
    private var nodes: ClusterFollowing?

    init(
        patterns: [String],
        isRecursive: Bool?,
        encoding: TextEncoding?,
        ends: RecordEnds,
        readsFolders: Bool = false,
        startsAtEnd: Bool = false,
        rotates: Bool? = nil,
        allowsPartial: Bool = false,
        typed: TypedFiles? = nil
    ) {
        (self.patterns, self.isRecursive) = (patterns, isRecursive)
        self.ends = ends
        self.readsFolders = readsFolders
        self.files = FollowedFiles(
            patterns: patterns,
            isRecursive: isRecursive,
            encoding: encoding,
            startsAtEnd: startsAtEnd,
            rotates: rotates,
            allowsPartial: allowsPartial,
            typed: typed
        )
    }

    /// Makes the source follow the files of all nodes.
    mutating func join(_ cluster: any FileCluster, _ settings: FollowSettings) {
        self.nodes = ClusterFollowing(settings, FollowRoute(cluster: cluster, files: self.files))
    }

    var summary: String { self.patterns.joined(separator: ", ") }

    var sourceCapabilities: SourceCapabilities {
        .init {
            ($0.followsFiles, $0.logWarnings, $0.reportReplacements) = (true, self.logWarnings, self.reportReplacements)
            $0.checkDiscovery = self.checkDiscovery
            $0.pace = { freshness, _ in
                guard freshness == 0 else { return }
                self.files.requestCompleteScan()
                self.nodes?.requestCompleteScan()
            }
        }
    }

    /// The interval of the discovery, which runs in the background from one second on, as requests to nodes must.
    var discoveryMilliseconds: Int64 { self.nodes?.isLocal == false ? 1_000 : 500 }

    func title(ofSplit name: String) -> String { FileBookmark.path(in: name) }

    func recall(_ splits: [StreamSplit]) {
        self.files.recall(splits, isRead: false)
        self.nodes?.recall(splits)
    }

    func logWarnings(to log: @escaping @Sendable (String) -> Void) {
        self.files.setLog(log, advice: ConnectorCaller.current?.warn)
    }

    func reportReplacements(to report: @escaping @Sendable (String) -> Void) { self.files.setReport(report) }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] {
        if self.files.isNew {
            let allowsPartial: Bool = self.files.allowsPartial
            try FileFinder.checkFollowed(self.patterns, isRecursive: self.isRecursive, allowsPartial: allowsPartial)
        }
        if let splits = try self.nodes?.discover(all: true) { return splits }
        for pattern in self.patterns { try Self.checkDirectory(of: pattern) }
        return try self.files.discover(all: true)
    }

    private func checkDiscovery() throws(ConnectorError) {
        try self.nodes?.check()
        // If directories appear before any file does, they are probably the input.
        guard self.isRecursive == nil, self.nodes?.isLocal != false, self.files.hasNoFile else { return }
        try FileFinder.checkFollowed(self.patterns, isRecursive: nil, allowsPartial: true)
    }

    /// Returns only newly discovered splits, because the full list may be very large.
    func discoverLaterSplits() throws(ConnectorError) -> [StreamSplit] {
        if let splits = try self.nodes?.discover(all: false) { return splits }
        return try self.files.discover(all: false)
    }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any StreamReader {
        let local = { FollowingReader(self.files, ends: self.ends, readsFolders: self.readsFolders) }
        guard let nodes, nodes.isLocal != true else { return local() }
        let spread = SpreadReader(nodes, readsFolders: self.readsFolders, wake: wake)
        return nodes.isLocal == false ? spread : UndecidedReader(local: local(), spread: spread)
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        throw self.isEndless
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw self.isEndless
    }

    /// Checks that the directory of a pattern exists.
    ///
    /// Files may appear later, but a missing directory is an error.
    static func checkDirectory(of text: String) throws(ConnectorError) {
        let pattern = GlobPattern(text)
        var directory = pattern.isAbsolute ? "/" : ""
        for component in pattern.components.dropLast() {
            guard case .literal(let name) = component else { break }
            directory = FileFinder.join(directory, name)
        }
        let shown = directory.isEmpty ? "." : directory
        guard (try? FileStatus.ifExists(shown))?.kind != .directory else { return }
        let message = "cannot follow '\(text)': there is no directory '\(shown)'; create it, or check the path"
        throw ConnectorError(.user, retry: .never, message)
    }
}

extension StreamSource {
    /// The error for a batch job that reads a followed source.
    var isEndless: ConnectorError {
        let message = "cannot follow '\(self.summary)' in a batch job; remove :follow, or use define-streaming-job"
        return ConnectorError(.user, retry: .never, message)
    }
}
