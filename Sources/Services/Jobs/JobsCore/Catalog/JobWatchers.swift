internal import WireFormat

/// The workers that wait for the next checkpoint of the views that their streams read.
///
/// They are woken only by those views, because each would otherwise read the catalogs for every checkpoint of the cluster.
package struct JobWatchers: Sendable {
    /// What a worker knows about a job.
    struct Mark: Sendable {
        let job: UInt64
        let checkpoint: Int64
        let isTerminal: Bool
    }

    private struct Watcher {
        let marks: [Mark]
        let since: Duration
        let respond: @Sendable ([UInt8]) -> Void
    }

    /// The time after which a watcher is answered anyway, because its process may have ended.
    private static let waitLimit = Duration.seconds(30)
    private static let watcherLimit = 4 * JobCatalog.jobsLimit

    private var watchers: [Watcher] = []

    package init() {}

    package var isEmpty: Bool { self.watchers.isEmpty }

    package static func request(_ jobs: some Sequence<GenerationJob>) -> [UInt8] {
        var writer = ByteWriter()
        for job in jobs {
            writer.append(job.id)
            writer.append(UInt64(truncatingIfNeeded: job.checkpoint?.number ?? 0))
            writer.append(UInt8(job.state.isTerminal ? 1 : 0))
        }
        return writer.bytes
    }

    package mutating func add(
        _ request: ArraySlice<UInt8>,
        at now: Duration,
        respond: @escaping @Sendable ([UInt8]) -> Void
    ) {
        var (reader, marks) = (ByteReader(request), [Mark]())
        while marks.count < JobCatalog.jobsLimit, let job = reader.read(UInt64.self),
            let number = reader.read(UInt64.self),
            let flag = reader.read(UInt8.self)
        {
            marks.append(Mark(job: job, checkpoint: Int64(truncatingIfNeeded: number), isTerminal: flag == 1))
        }
        self.watchers.append(Watcher(marks: marks, since: now, respond: respond))
    }

    /// Removes the watchers whose jobs have advanced in this node's replica, and returns their callbacks.
    package mutating func takeDue(in catalog: JobCatalog?, at now: Duration) -> [@Sendable ([UInt8]) -> Void] {
        let excess = self.watchers.count - Self.watcherLimit
        var due: [@Sendable ([UInt8]) -> Void] = []
        self.watchers.removeAll { watcher in
            let hasChanged = watcher.marks.contains { mark in
                guard let job = catalog?[mark.job] else { return false }
                return job.checkpoints.first?.number ?? 0 > mark.checkpoint || job.state.isTerminal && !mark.isTerminal
            }
            guard hasChanged || due.count < excess || now - watcher.since >= Self.waitLimit else { return false }
            due.append(watcher.respond)
            return true
        }
        return due
    }
}
