/// The checkpoints of other views from which a checkpoint of a materialized view was computed.
///
/// Source: docs/decisions/0205-readers-use-a-common-version-of-related-views.md
package struct SourceVersion: Hashable, Sendable {
    /// One checkpoint of an ancestor.
    package struct Origin: Hashable, Sendable {
        /// The ``SourceVersion/time`` of that checkpoint.
        package var time: Int64

        /// A digest of the runs of each of its tables, of which only a capture has several.
        package var digests: [Int: Int64]

        /// The tables on which the rows depend.
        package var read: Set<Int>

        /// The time at which the generation of that checkpoint was created, which distinguishes it from its successors.
        package var generation: Int64?

        package init(time: Int64, digests: [Int: Int64], read: Set<Int>, generation: Int64? = nil) {
            (self.time, self.digests, self.read, self.generation) = (time, digests, read, generation)
        }

        /// Returns whether the tables that another checkpoint's reader uses are unchanged in this one.
        fileprivate func confirms(_ other: Origin) -> Bool {
            other.read.allSatisfy { self.digests[$0] == other.digests[$0] }
        }
    }

    /// A number that rises with each checkpoint of a job, and approximates the milliseconds since 1970 of its input.
    package var time: Int64

    /// The time before which no later version is expected.
    package var until: Int64

    /// The ancestors by their OIDs.
    package var origins: [Int: Origin]

    package init(time: Int64, until: Int64, origins: [Int: Origin] = [:]) {
        (self.time, self.until, self.origins) = (time, until, origins)
    }

    /// Combines the versions of a stream's inputs, without the ancestors about which they disagree.
    package init(combining versions: [SourceVersion]) {
        let time: Int64 = versions.map(\.time).max() ?? 0
        self.init(time: time, until: versions.map(\.until).filter { $0 > time }.min() ?? time)
        for (oid, entries) in Dictionary(grouping: versions.flatMap(\.origins), by: \.key) {
            let all: [Origin] = entries.map(\.value)
            guard var newest = all.max(by: { $0.time < $1.time }), all.allSatisfy(newest.confirms) else { continue }
            newest.read = Set(all.flatMap(\.read))
            self.origins[oid] = newest
        }
    }

    /// Returns whether this version has a change of a common ancestor that concerns the other one, which lacks it.
    package func isAhead(of other: SourceVersion) -> Bool {
        self.origins.contains { oid, own in
            other.origins[oid].map { own.time >= $0.time && !own.confirms($0) } ?? false
        }
    }

    /// Makes this version be behind all others, given a number that is unique, because the rows are not those of its origins.
    package mutating func disown(as digest: Int64) {
        self.origins = self.origins.mapValues {
            Origin(time: 0, digests: $0.digests.mapValues { _ in digest }, read: $0.read, generation: $0.generation)
        }
    }

    package func isRelated(to other: SourceVersion) -> Bool { self.origins.keys.contains { other.origins[$0] != nil } }

    /// Returns whether both depend on the same rows of the same ancestors.
    package func hasSameInput(as other: SourceVersion) -> Bool {
        self.origins.count == other.origins.count
            && self.origins.allSatisfy { oid, own in
                other.origins[oid].map { own.read == $0.read && own.confirms($0) } ?? false
            }
    }
}

/// The form in a manifest, which consists of named numbers.
extension SourceVersion {
    static let prefix = "(view)version:"

    /// The largest time that is accepted, which leaves room for arithmetic.
    private static let timeLimit: Int64 = 1 << 60

    init?(entries: [String: Int64]) {
        let clamped = { (time: Int64) in min(max(time, 0), Self.timeLimit) }
        guard let time = entries[Self.prefix + "time"] else { return nil }
        self.init(time: clamped(time), until: clamped(entries[Self.prefix + "until"] ?? time))
        for (name, value) in entries where name.hasPrefix(Self.prefix) {
            let words: [Substring] = name.dropFirst(Self.prefix.count).split(separator: ":")
            guard let oid = words.first.flatMap({ Int($0) }) else { continue }
            var origin: Origin = self.origins.removeValue(forKey: oid) ?? Origin(time: 0, digests: [:], read: [])
            if words.count == 1 { origin.time = clamped(value) }
            if words.count == 2, words[1] == "generation" { origin.generation = value }
            if words.count > 1, let table = Int(words[1]) {
                origin.digests[table] = value
                if words.count > 2 { origin.read.insert(table) }
            }
            self.origins[oid] = origin
        }
    }

    var entries: [String: Int64] {
        var entries: [String: Int64] = [Self.prefix + "time": self.time, Self.prefix + "until": self.until]
        for (oid, origin) in self.origins {
            entries["\(Self.prefix)\(oid)"] = origin.time
            entries["\(Self.prefix)\(oid):generation"] = origin.generation
            for (table, digest) in origin.digests {
                entries["\(Self.prefix)\(oid):\(table)\(origin.read.contains(table) ? ":read" : "")"] = digest
            }
        }
        return entries
    }
}
