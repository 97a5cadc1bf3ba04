internal import ConnectorKit

/// A search for the files that match a list of glob patterns.
///
/// A directory that a pattern names literally expands to its files and, unless `isRecursive` is false, to those of its
/// subdirectories. Hidden names and names that start with `_` are skipped. A directory that is matched only by a
/// wildcard is an error unless `isRecursive` decides. Symbolic links to files are followed. Links to directories are
/// followed only if a pattern names them, so that a cycle of links cannot cause an infinite loop.
///
/// Files are deduplicated by identity. A file that is found under several names, through symbolic links, indirect paths
/// or overlapping patterns, is read once, under the first name found. Hard links are treated as separate files.
struct FileFinder {
    struct File: Hashable, Sendable {
        let path: String
        let size: Int64
        var device: UInt64 = 0
        var inode: UInt64 = 0
        var modifiedNanoseconds: Int64 = 0
        var isPipe = false
        var hasHardLinks = false

        /// The value of ``Split/version`` for a remote object.
        var version: String?
    }

    /// The maximum number of files in one source.
    static let fileLimit = 4_000_000

    /// The maximum nesting depth of directories.
    static let depthLimit = 128

    let isRecursive: Bool?

    /// Whether the search stops at the first match for each pattern.
    private var isProbe = false

    /// Whether files may appear and disappear during the search.
    private var isFollowing = false
    private var tree: WatchedTree?

    /// The number of components of the current pattern from its first wildcard on.
    private var variableCount = 0

    /// Whether a pattern without wildcards may refer to a pipe.
    ///
    /// If false, such a pattern is an error.
    private var readsPipes = false
    private var files: [File] = []
    private var identities: Set<FileIdentity> = []
    private var skippedDirectories: [String] = []

    /// The number of files that the current pattern matched, including files found earlier.
    private var foundCount = 0

    /// The directories in which the current pattern found no files.
    private var emptyDirectories: [String] = []

    init(isRecursive: Bool?) {
        self.isRecursive = isRecursive
    }

    /// Returns the files that match the given patterns, sorted by path and without duplicates.
    ///
    /// Throws if a pattern matches nothing outside the empty result of a job, or if a path cannot be read.
    static func files(of patterns: [String], isRecursive: Bool?) throws(ConnectorError) -> [File] {
        try self.find(patterns, isRecursive: isRecursive).files
    }

    /// Returns the same files as ``files(of:isRecursive:)``, with warnings about partial input.
    static func find(
        _ patterns: [String],
        isRecursive: Bool?,
        readsPipes: Bool = false,
        allowsPartial: Bool = false
    ) throws(ConnectorError) -> (files: [File], remarks: [String]) {
        var finder = FileFinder(isRecursive: isRecursive)
        finder.readsPipes = readsPipes
        var skipped: [(pattern: String, directory: String)] = []
        for pattern in patterns {
            try finder.find(pattern, allowsPartial: allowsPartial)
            if isRecursive == nil { skipped += finder.skippedDirectories.map { (pattern, $0) } }
        }
        try finder.checkNothingIsOmitted(in: skipped)
        finder.files.sort { $0.path < $1.path }
        var unique: [File] = []
        unique.reserveCapacity(finder.files.count)
        for file in finder.files {
            // Swift treats canonically equivalent names as equal, but the file system treats them as different.
            if let last = unique.last?.path, last == file.path, last.utf8.elementsEqual(file.path.utf8) { continue }
            unique.append(file)
        }
        try Self.checkAreWhole(unique)
        let warnings = try IncompleteOutput.check(unique.lazy.map(\.path), allowsPartial: allowsPartial)
        return (unique, warnings)
    }

    /// Returns an explanation if any pattern matches no files, or nil if all patterns match.
    ///
    /// The search stops at each pattern's first file.
    static func missing(_ patterns: [String], isRecursive: Bool?) throws(ConnectorError) -> String? {
        var finder = FileFinder(isRecursive: isRecursive)
        finder.isProbe = true
        for pattern in patterns {
            if let reason = try finder.search(for: pattern) { return reason }
        }
        return nil
    }

    /// Returns one readable matching file, if any, for each of the first few patterns.
    static func samples(of patterns: [String], isRecursive: Bool?) -> [File] {
        var finder = FileFinder(isRecursive: isRecursive)
        finder.isProbe = true
        for pattern in patterns.prefix(self.sampleLimit) { _ = try? finder.search(for: pattern) }
        return finder.files
    }

    private static let sampleLimit = 8

    /// Returns the matching files that currently exist.
    ///
    /// The result may be empty.
    static func present(
        _ patterns: [String],
        isRecursive: Bool?,
        in tree: WatchedTree? = nil
    ) throws(ConnectorError) -> [File] {
        var finder = FileFinder(isRecursive: isRecursive)
        (finder.isFollowing, finder.tree) = (true, tree)
        for pattern in patterns { _ = try finder.search(for: pattern) }
        return finder.files
    }

    /// Throws if a new stream that follows the patterns would omit existing input.
    static func checkFollowed(_ patterns: [String], isRecursive: Bool?, allowsPartial: Bool) throws(ConnectorError) {
        var finder = FileFinder(isRecursive: isRecursive)
        finder.isFollowing = true
        var skipped: [(pattern: String, directory: String)] = []
        for pattern in patterns {
            let start: Int = finder.files.count
            _ = try finder.search(for: pattern)
            if !allowsPartial { try TableLayout.check(finder.files[start...], of: pattern, allowsPartial: false) }
            if isRecursive == nil { skipped += finder.skippedDirectories.map { (pattern, $0) } }
        }
        try finder.checkNothingIsOmitted(in: skipped)
        if !allowsPartial { try IncompleteOutput.checkFinished(finder.files.lazy.map(\.path)) }
    }

    private var isDone: Bool { self.isProbe && self.foundCount > 0 }

    /// Checks that none of the files is a part file of an incomplete job output.
    private static func checkAreWhole(_ files: [File]) throws(ConnectorError) {
        var checked: String?
        var roots: Set<String> = []
        for file in files {
            let slash = file.path.lastIndex(of: "/")
            let name = slash.map { file.path[file.path.index(after: $0)...] } ?? file.path[...]
            guard name.hasPrefix(OutputDirectory.partPrefix) else { continue }
            let directory = slash.map { $0 == file.path.startIndex ? "/" : String(file.path[..<$0]) } ?? "."
            // Files in the same directory are adjacent in the list.
            guard directory != checked else { continue }
            checked = directory
            // The root of a partitioned output may be at any level of the file's partition folders.
            for path in OutputDirectory.possibleRoots(of: directory) where roots.insert(path).inserted {
                try OutputDirectory(path: path).checkIsNoOpenCommit()
            }
        }
    }

    private mutating func find(_ text: String, allowsPartial: Bool) throws(ConnectorError) {
        let start = self.files.count
        if let reason = try self.search(for: text) { throw ConnectorError(.user, retry: .never, reason) }
        try TableLayout.check(self.files[start...], of: text, allowsPartial: allowsPartial)
    }

    /// Finds the files that match one pattern.
    ///
    /// Returns an explanation if no files match, or nil otherwise.
    private mutating func search(for text: String) throws(ConnectorError) -> String? {
        self.foundCount = 0
        self.skippedDirectories = []
        self.emptyDirectories = []
        // A file name may contain literal wildcard characters, as in "a[1].txt".
        if try OutputDirectory.status(text) != nil {
            try self.add(Self.normalised(text), isNamed: true, depth: 0)
        } else {
            let pattern = GlobPattern(text)
            self.variableCount = pattern.components.drop { if case .literal = $0 { true } else { false } }.count
            try self.expand(pattern.components[...], below: pattern.isAbsolute ? "/" : "", depth: 0)
        }
        // The explanation lists a directory, which a repeated search must avoid.
        guard self.foundCount == 0, !self.isFollowing else { return nil }
        let roots = [text, GlobPattern(text).literalPrefix]
        return roots.contains(where: IncompleteOutput.isEmptyResult) ? nil : self.nothingFound(text)
    }

    /// Throws if a skipped directory has a file that no pattern has matched, as `**/*` does by itself.
    private func checkNothingIsOmitted(in skipped: [(pattern: String, directory: String)]) throws(ConnectorError) {
        guard !skipped.isEmpty else { return }
        let found = Set<String>(self.files.map(\.path))
        var checked: String?
        for (pattern, directory) in skipped.sorted(by: { $0.directory < $1.directory }) {
            if let checked, directory.hasPrefix(checked) { continue }
            var inner = FileFinder(isRecursive: true)
            inner.isFollowing = true
            try inner.addAll(in: directory, depth: 0)
            guard inner.files.allSatisfy({ found.contains($0.path) }) else {
                throw Self.undecided(pattern, matches: "the directory '\(directory)'")
            }
            checked = directory + "/"
        }
    }

    static func undecided(_ pattern: String, matches directories: String) -> ConnectorError {
        let message =
            "cannot read '\(pattern)': it also matches \(directories); set :recursive true (recursive in SQL) to read "
            + "the files inside, or :recursive false to skip them"
        return ConnectorError(.user, retry: .never, message)
    }

    private mutating func expand(
        _ components: ArraySlice<GlobPattern.Component>,
        below directory: String,
        depth: Int
    ) throws(ConnectorError) {
        guard depth <= Self.depthLimit else { throw Self.tooDeep(directory) }
        guard let component = components.first else { return }
        let rest = components.dropFirst()
        switch component {
        case .literal(let name):
            // A partial search returns to a directory below a wildcard only after an event.
            if components.count < self.variableCount { _ = self.tree?.visit(directory) }
            let path = Self.join(directory, name)
            if !rest.isEmpty {
                try self.expand(rest, below: path, depth: depth + 1)
            } else if try OutputDirectory.status(path) != nil {
                try self.add(path, isNamed: true, depth: depth)
            }
        case .wildcard(let tokens):
            for name in try self.names(directory, where: { GlobPattern.matches($0, tokens) }) where !self.isDone {
                let path = Self.join(directory, name)
                if rest.isEmpty {
                    try self.add(path, isNamed: false, depth: depth)
                } else {
                    try self.expand(rest, below: path, depth: depth + 1)
                }
            }
        case .anyDepth:
            try self.expandAnyDepth(components, below: directory, depth: depth)
        }
    }

    private mutating func expandAnyDepth(
        _ components: ArraySlice<GlobPattern.Component>,
        below directory: String,
        depth: Int
    ) throws(ConnectorError) {
        let rest = components.dropFirst()
        if !rest.isEmpty { try self.expand(rest, below: directory, depth: depth + 1) }
        for name in try self.names(directory, where: { !GlobPattern.isHidden($0) }) where !self.isDone {
            let path = Self.join(directory, name)
            let status = try OutputDirectory.status(path, followsLinks: false)
            if status?.kind == .directory {
                try self.expand(components, below: path, depth: depth + 1)
            } else if rest.isEmpty {
                try self.add(path, isNamed: false, depth: depth, status)
            }
        }
    }

    /// Throws a descriptive error if the file exists but cannot be read.
    static func checkReadable(_ path: String) throws(ConnectorError) {
        do {
            try FileStatus.checkReadable(path)
        } catch {
            guard error.isAbsence else { throw error.error("read '\(path)'") }
        }
    }

    /// Adds a file or directory.
    ///
    /// `known` is the status of the path itself, if it is already available.
    private mutating func add(
        _ path: String,
        isNamed: Bool,
        depth: Int,
        _ known: FileStatus? = nil
    ) throws(ConnectorError) {
        let status: FileStatus
        do {
            if let known, known.kind == .file { status = known } else { status = try FileStatus(of: path) }
            // In follow mode all files are scanned repeatedly, so an unreadable new file is detected when it is read.
            if status.kind == .file, !self.isFollowing { try FileStatus.checkReadable(path) }
        } catch {
            if self.isFollowing, error.isAbsence { return }
            throw error.error("read '\(path)'")
        }
        switch status.kind {
        case .file:
            // "." and "a.txt" name the same file.
            try self.add(status, as: path.hasPrefix("./") ? String(path.dropFirst(2)) : path)
        case .directory:
            guard isNamed || self.isRecursive == true else {
                self.skippedDirectories.append(path)
                return
            }
            let before = self.foundCount
            try self.addAll(in: path, depth: depth + 1)
            if self.foundCount == before { self.emptyDirectories.append(path) }
        case .pipe where isNamed:
            guard self.readsPipes else {
                let message =
                    "cannot read '\(path)': it is a pipe; pipes can be read only by `weir run` without --processes or "
                    + ":follow; remove those options, or write its content to a file first"
                throw ConnectorError(.user, retry: .never, message)
            }
            try self.add(status, as: path)
        case .symbolicLink, .pipe, .other:
            // Sockets and pipes inside a directory are skipped, but naming one explicitly is an error.
            guard isNamed else { return }
            let message = "cannot read '\(path)': it is neither a file nor a directory; specify a regular file"
            throw ConnectorError(.user, retry: .never, message)
        }
    }

    /// Adds a file unless it has already been found.
    private mutating func add(_ status: FileStatus, as name: String) throws(ConnectorError) {
        self.foundCount += 1
        if var identity = status.identity {
            if status.hasHardLinks { identity.path = OutputDirectory.realPath(name) }
            guard self.identities.insert(identity).inserted else { return }
        }
        guard self.files.count < Self.fileLimit else { throw Self.tooMany(name) }
        self.files.append(
            File(
                path: name,
                size: status.size,
                device: status.identity?.device ?? 0,
                inode: status.identity?.number ?? 0,
                modifiedNanoseconds: status.modifiedNanoseconds,
                isPipe: status.kind == .pipe,
                hasHardLinks: status.hasHardLinks
            )
        )
    }

    private mutating func addAll(in directory: String, depth: Int) throws(ConnectorError) {
        guard depth <= Self.depthLimit else { throw Self.tooDeep(directory) }
        for name in try self.names(directory, where: { !GlobPattern.isHidden($0) }) where !self.isDone {
            let path = Self.join(directory, name)
            let status = try OutputDirectory.status(path, followsLinks: false)
            switch status?.kind {
            case .directory where self.isRecursive != false: try self.addAll(in: path, depth: depth + 1)
            case .file: try self.add(path, isNamed: false, depth: depth, status)
            case .symbolicLink: try self.addLinked(path, depth: depth)
            case .directory, .pipe, .other, nil: continue
            }
        }
    }

    /// Adds the target of a link if it is a file.
    ///
    /// A dangling link is reported as an error.
    private mutating func addLinked(_ path: String, depth: Int) throws(ConnectorError) {
        if try OutputDirectory.status(path)?.kind == .directory { return }
        try self.add(path, isNamed: false, depth: depth)
    }
}

// MARK: - Paths

extension FileFinder {
    static func join(_ directory: String, _ name: String) -> String {
        if directory.isEmpty { return name }
        return directory.hasSuffix("/") ? directory + name : directory + "/" + name
    }

    /// Removes empty and `.` components from a path, so that equivalent paths compare equal.
    static func normalised(_ path: String) -> String {
        let names = path.split(separator: "/").filter { $0 != "." }.joined(separator: "/")
        if path.hasPrefix("/") { return "/" + names }
        return names.isEmpty ? "." : names
    }

    /// Returns the names in a directory that satisfy `isWanted`.
    private func names(
        _ directory: String,
        where isWanted: (String) -> Bool
    ) throws(ConnectorError) -> [String] {
        if let names = self.tree?.visit(directory) { return names.filter(isWanted) }
        let listing: DirectoryListing?
        do {
            listing = try DirectoryListing.ifExists(directory.isEmpty ? "." : directory)
        } catch {
            throw error.error("list '\(directory)'")
        }
        guard let listing else { return [] }
        let names = listing.names.filter(isWanted)
        if let name = names.first(where: { listing.nonUTF8Names.contains($0) }) {
            let path = Self.join(directory, name)
            let message =
                "cannot read '\(path)': its name is not valid UTF-8; rename it, or use a pattern that excludes it"
            throw ConnectorError(.user, retry: .never, message)
        }
        return names
    }

    private static func tooDeep(_ path: String) -> ConnectorError {
        let message =
            "cannot list '\(path)': directories are nested more than \(self.depthLimit) levels deep; specify a "
            + "subdirectory instead"
        return ConnectorError(.user, retry: .never, message)
    }

    private static func tooMany(_ path: String) -> ConnectorError {
        let message = "cannot read '\(path)': the source has more than \(self.fileLimit) files; use several jobs"
        return ConnectorError(.user, retry: .never, message)
    }

    private func nothingFound(_ pattern: String) -> String {
        if let directory = self.emptyDirectories.first {
            let which = directory == Self.normalised(pattern) ? "" : ", which '\(pattern)' matches,"
            let below = self.isRecursive == false ? " of its own, and :recursive false excludes its subdirectories" : ""
            return
                "cannot read '\(directory)': the directory\(which) contains no files\(below); names that start with . "
                + "or _ are ignored; add files, or specify another directory"
        } else if let directory = self.skippedDirectories.first {
            return "no file matches '\(pattern)', only directories (such as '\(directory)'); use '\(pattern)/*' for "
                + "the files in them, or set :recursive true"
        }
        return "no file matches '\(pattern)': \(Self.nearest(to: pattern)); check the path"
    }

    /// Describes the deepest existing directory of a pattern, for an error message.
    private static func nearest(to text: String) -> String {
        let pattern = GlobPattern(text)
        var directory = pattern.isAbsolute ? "/" : ""
        for component in pattern.components.dropLast() {
            guard case .literal(let name) = component else { break }
            let next = self.join(directory, name)
            // An inaccessible path is treated as missing.
            guard (try? FileStatus(of: next))?.kind == .directory else {
                return
                    "'\(next)' is not a directory; the nearest existing one is '\(directory.isEmpty ? "." : directory)'"
            }
            directory = next
        }
        let shown = directory.isEmpty ? "." : directory
        if let names = try? DirectoryListing.ifExists(shown)?.names, names.isEmpty {
            return "the directory '\(shown)' is empty"
        }
        return "the directory '\(shown)' has no matching entry"
    }
}
