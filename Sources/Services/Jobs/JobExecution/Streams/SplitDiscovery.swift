internal import ConnectorKit
internal import WorkerService

/// The periodic search for the new splits of a running stream, in which each source has its own interval.
struct SplitDiscovery {
    /// The interval from which a source is listed in the background, because it may wait for an external system.
    ///
    /// Sources with shorter intervals, such as followed files, are cheap to list and are listed directly.
    private static let backgroundMilliseconds: Int64 = 1_000

    private var listedAt: [Int: Int64] = [:]

    /// The start of each source's last completed listing.
    private var completedAt: [Int: Int64] = [:]
    private var calls: [Int: BackgroundCall<[FoundSplit]>] = [:]

    /// The latest listing of each source, which is kept to detect a name that two sources use.
    private var listings: [Int: [FoundSplit]] = [:]

    /// The last `staleAt` for which the followed files were asked for a complete scan.
    private var rescannedFor: Int64?

    /// Returns whether every streaming source has completed a listing that started after the given time.
    func hasListed(_ job: StreamJob, after time: Int64) -> Bool {
        job.endpoints.sources.parts.enumerated().allSatisfy { index, part in
            !(part.source is any StreamSource) || self.completedAt[index] ?? .min > time
        }
    }

    /// Starts the listings that are due, and returns the splits of those that have finished.
    ///
    /// Listings that started no later than `staleAt` are repeated immediately, and the next scan of followed files is
    /// complete.
    mutating func poll(_ job: StreamJob, now: Int64, staleAt: Int64? = nil) throws(ConnectorError) -> [FoundSplit] {
        let sources = job.endpoints.sources
        if staleAt != nil, exchange(&self.rescannedFor, with: staleAt) != staleAt {
            for part in sources.parts where part.source.capabilities.followsFiles {
                part.source.capabilities.pace?(0, false)
            }
        }
        var found: [Int: [FoundSplit]] = [:]
        for (index, part) in sources.parts.enumerated() {
            if let result = self.calls[index]?.result {
                (self.calls[index], self.completedAt[index]) = (nil, self.listedAt[index])
                found[index] = try result.get()
            }
            guard self.calls[index] == nil, let interval = (part.source as? any StreamSource)?.discoveryMilliseconds,
                now - self.listedAt[index, default: 0] >= interval
                    || self.listedAt[index, default: 0] <= staleAt ?? .min
            else { continue }
            self.listedAt[index] = now
            if interval < Self.backgroundMilliseconds {
                found[index] = try sources.findLaterSplits(of: index)
                self.completedAt[index] = now
            } else {
                self.calls[index] = BackgroundCall("weir-discover", wakeup: job.wakeup) { () throws(ConnectorError) in
                    try sources.findLaterSplits(of: index)
                }
            }
        }
        guard !found.isEmpty else { return [] }
        self.listings.merge(found) { $1 }
        try StreamSources.checkNames(self.listings.values.flatMap(\.self))
        return sources.parts.indices.flatMap { found[$0] ?? [] }
    }
}
