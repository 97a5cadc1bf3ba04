internal import ConnectorKit

/// The directories of a followed source, whose listings are kept current with ``DirectoryEvents``.
///
/// A complete search watches every directory that ``FileFinder`` visits. A partial search shows the finder only the
/// entries that lead to a given or changed path, or to a symbolic link, whose target can change without an event.
final class WatchedTree {
    private struct Directory {
        let identity: FileIdentity?
        var names: [String]
    }

    /// The maximum number of directories, because all programs of a user share a limited number of watches.
    private static let directoryLimit = 16_384

    private let events: DirectoryEvents

    /// The directories, named as in ``PathParts``; one watch can have several names.
    private var directories: [String: Directory] = [:]
    private var watches: [Int32: [String]] = [:]
    private var links: Set<String> = []
    private var changed: Set<String> = []

    /// The entries that the current search examines in each directory, or nil if it is complete.
    private var selection: [String: Set<String>]?

    /// Whether the listings may be wrong until the next complete search.
    private var isStale = true

    /// The reason why a directory could not be watched, which makes the tree unusable.
    private(set) var failure: WatchFailure?

    init(_ events: DirectoryEvents) { self.events = events }

    func searchAll(_ patterns: [String], isRecursive: Bool?) throws(ConnectorError) -> [FileFinder.File] {
        _ = self.events.take()
        let previous = exchange(&self.watches, with: [:])
        defer { for watch in previous.keys where self.watches[watch] == nil { self.events.remove(watch) } }
        (self.directories, self.links, self.changed) = ([:], [], [])
        (self.selection, self.isStale) = (nil, true)
        let files = try FileFinder.present(patterns, isRecursive: isRecursive, in: self)
        self.isStale = false
        return files
    }

    /// Returns the matching files among the given and the changed paths, or nil if a complete search is needed.
    func search(
        _ patterns: [String],
        isRecursive: Bool?,
        among paths: Set<String>
    ) -> (files: [FileFinder.File], changed: Set<String>)? {
        self.applyEvents()
        guard !self.isStale else { return nil }
        var selection: [String: Set<String>] = [:]
        for path in [paths, self.changed, self.links].joined() {
            var parts = PathParts(path)
            while selection[parts.directory, default: []].insert(parts.name).inserted, !parts.directory.isEmpty {
                parts = PathParts(String(decoding: parts.directory.utf8.dropLast(), as: UTF8.self))
            }
        }
        self.selection = selection
        // The complete search reports an error.
        guard let files = try? FileFinder.present(patterns, isRecursive: isRecursive, in: self), !self.isStale
        else { return nil }
        return (files, exchange(&self.changed, with: []))
    }

    /// Returns whether the next change of a file will cause an event.
    func reportsChanges(of file: FileFinder.File) -> Bool {
        !file.hasHardLinks && !self.links.contains(file.path)
            && self.directories[PathParts(file.path).directory]?.identity?.device == file.device
    }

    /// Returns the present entries of a directory, or nil if it has to be listed.
    func names(in directory: String) -> [String]? {
        self.applyEvents()
        return self.isStale ? nil : self.directories[directory]?.names
    }

    /// Returns the entries that the current search examines in a directory, or nil if it has to be listed.
    func visit(_ directory: String) -> [String]? {
        guard self.failure == nil else { return nil }
        let (path, prefix) = (directory.isEmpty ? "." : directory, FileFinder.join(directory, ""))
        let key = prefix.hasPrefix("./") ? String(prefix.dropFirst(2)) : prefix
        let status = (try? FileStatus(of: path)).flatMap { $0.kind == .directory ? $0 : nil }
        let known = self.directories[key]
        if let selection {
            if known?.identity != status?.identity { self.isStale = true }
            let names = known?.names ?? []
            return (selection[key] ?? []).sorted().flatMap { name in names.suffix(notBelow: name).prefix { $0 == name }
            }
        }
        guard let status else { return nil }
        if let known, known.identity == status.identity { return known.names }
        do throws(WatchFailure) {
            guard known == nil else { throw .transient }
            return try self.add(path, as: key, identity: status.identity)
        } catch {
            self.failure = error
            return nil
        }
    }

    /// Watches a directory, and returns its entries.
    private func add(_ path: String, as key: String, identity: FileIdentity?) throws(WatchFailure) -> [String] {
        guard self.directories.count < Self.directoryLimit else { throw .directories(limit: Self.directoryLimit) }
        // The watch precedes the listing, so that no change falls between the two.
        let watch = try self.events.watch(path)
        guard let listing = try? DirectoryListing(of: path) else { throw .transient }
        guard listing.nonUTF8Names.isEmpty else { throw .invalidName(directory: path) }
        self.directories[key] = Directory(identity: identity, names: listing.names)
        self.watches[watch, default: []].append(key)
        self.links.formUnion(listing.possibleLinks.map { key + $0 })
        return listing.names
    }

    private func applyEvents() {
        guard !self.isStale, let events = self.events.take() else { return self.isStale = true }
        for event in events {
            for directory in self.watches[event.watch] ?? [] {
                guard let name = event.name.flatMap({ String(validating: $0, as: UTF8.self) }),
                    (try? self.update(name, in: directory)) != nil
                else { return self.isStale = true }
            }
        }
    }

    /// Records the present state of an entry, which makes the kind and the order of its events irrelevant.
    private func update(_ name: String, in directory: String) throws(SystemFailure) {
        let path = directory + name
        let status = try FileStatus.ifExists(path, followsLinks: false)
        self.changed.insert(path)
        // A write causes an event only for the name that it uses, and another name may belong to a dormant file.
        if status?.hasHardLinks == true { self.isStale = true }
        if status?.kind == .symbolicLink { self.links.insert(path) }
        self.directories[directory]?.names.setMembership(of: name, to: status != nil)
    }
}

extension [String] {
    /// Returns the elements of a sorted array that are not less than a string.
    func suffix(notBelow bound: String) -> ArraySlice<String> {
        var (low, high) = (0, self.count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle] < bound { low = middle + 1 } else { high = middle }
        }
        return self[low...]
    }

    fileprivate mutating func setMembership(of name: String, to isMember: Bool) {
        let equal = self.suffix(notBelow: name).prefix { $0 == name }.indices
        // Swift treats canonically equivalent names as equal, but the file system treats them as different.
        let index = equal.first { self[$0].utf8.elementsEqual(name.utf8) }
        if let index, !isMember { self.remove(at: index) }
        if index == nil, isMember { self.insert(name, at: equal.upperBound) }
    }
}
