package import CoreTypes

/// The sets of nodes ("sites") on which the runs of a job have found its files.
///
/// The job's catalog entry lists them among its outputs, so that a later run waits for a node that is down.
package struct InputSites: Hashable, Sendable {
    private var sites: Set<Set<UInt32>>

    private static let prefix: String = "weir-sites "

    /// The number of nodes in all sites above which no more are recorded, because the entry's size is limited.
    private static let nodeLimit: Int = 512

    package init(lines: [String], released: [[ReplicaID]] = []) {
        let texts = lines.filter { $0.hasPrefix(Self.prefix) }.flatMap { $0.split(separator: " ").dropFirst() }
        self.sites = Set(texts.map { Set($0.split(separator: ",").compactMap { UInt32($0) }) })
            .union(released.map { Set($0.map(\.node)) })
    }

    package init(of job: JobCatalog.Job) { self.init(lines: job.outputs, released: job.sites) }

    package var isEmpty: Bool { self.sites.isEmpty }

    /// Adds sites, and returns the line that records those that are new.
    package mutating func add(_ found: [Set<UInt32>]) -> String? {
        var texts: [String] = []
        for site in found.sorted(by: { $0.count < $1.count })
        where self.sites.reduce(site.count, { $0 + $1.count }) <= Self.nodeLimit && self.sites.insert(site).inserted {
            texts.append(site.sorted().map { "\($0)" }.joined(separator: ","))
        }
        return texts.isEmpty ? nil : Self.prefix + texts.joined(separator: " ")
    }

    /// Returns the nodes of the sites in which no node is present.
    package func unavailable(present: Set<UInt32>) -> Set<UInt32> {
        Set(self.sites.filter { $0.isDisjoint(with: present) }.joined())
    }
}
