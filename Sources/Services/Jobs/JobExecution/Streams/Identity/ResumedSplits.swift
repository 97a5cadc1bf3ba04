internal import ConnectorKit
internal import CoreTypes
internal import Storage
internal import WorkerService

/// The positions in a checkpoint, under the names that the sources of the resuming program give their splits.
struct ResumedSplits {
    private(set) var byName: [String: SplitProgress] = [:]

    init() {}

    /// Takes a checkpoint's splits; `renamed` maps the earlier names of sources to their current ones.
    init(of manifest: CheckpointManifest, renamed: [String: String]) {
        let sources: [String] = renamed.isEmpty ? [] : manifest.sourceInputs.keys.sorted { $0.count > $1.count }
        for split in manifest.splits {
            var name: String = split.name
            if let old = sources.first(where: { name.hasPrefix(Self.prefix(of: $0)) }), let new = renamed[old] {
                name = Self.prefix(of: new) + name.dropFirst(Self.prefix(of: old).count)
            }
            self.byName[name] = split.named(name)
        }
    }

    private static func prefix(of source: String) -> String { source.isEmpty ? "" : source + ":" }

    /// Gives each new split the position of the same partition or file, if no source has that under its old name.
    mutating func match(_ found: [FoundSplit], of sources: StreamSources) {
        let added: [FoundSplit] = found.filter { self.byName[$0.formerName ?? $0.name] == nil }
        guard !added.isEmpty else { return }
        let hasFiles: Bool = added.contains { $0.split != nil }
        var missing: [String: String] = [:]
        for name in Set(self.byName.keys).subtracting(found.map { $0.formerName ?? $0.name }).sorted() {
            for local in [name, String(name.drop { $0 != ":" }.dropFirst())] where !local.isEmpty {
                missing[local] = name
                if hasFiles { missing[Self.canonical(local)] = name }
            }
        }
        for split in added where !missing.isEmpty {
            // The splits of other sources, such as two Python classes, may have equal names by chance.
            guard split.split != nil || sources.parts[split.part].source.capabilities.log != nil else { continue }
            let key: String = split.split == nil ? split.localName : Self.canonical(split.localName)
            guard let old = missing[key].flatMap({ self.byName.removeValue(forKey: $0) }) else { continue }
            self.byName[split.name] = old.named(split.name)
        }
    }

    /// Returns the name `PATH@OFFSET` of a file's split with the canonical path.
    private static func canonical(_ name: String) -> String {
        name.lastIndex(of: "@").map { StreamCalls.canonical(String(name[..<$0])) + name[$0...] } ?? name
    }
}

extension SplitProgress {
    fileprivate func named(_ name: String) -> SplitProgress {
        var split = SplitProgress(
            name: name,
            position: self.position,
            latest: self.latest,
            isFinished: self.isFinished,
            recordTime: self.recordTime
        )
        split.gap = self.gap
        return split
    }
}
